import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { parse, stringify } from "yaml";
import { formatKubeconfig } from "#kube/client/kubeconfig-text.ts";
import { withLabContext, withoutLabContexts } from "./lab-contexts.ts";

const kubeconfigOf = (name: string, server = "https://lab.test") =>
  formatKubeconfig({ name, user: name, server, ca: "authority", cert: "certificate", key: "private key" });
const own = kubeconfigOf("trivet-laboratory", "https://own.test");
const originals = [
  undefined,
  own,
  stringify(parse(own), { indentSeq: false }),
  `${JSON.stringify(parse(own), null, 2)}\n`,
];

test("adding and removing labs in any order restores the user's file exactly", async () => {
  const names = ["trivet-lab", "trivet-lab-a", "trivet-lab-a-b"];
  const steps = fc.array(fc.tuple(fc.constantFrom(...names), fc.boolean()));
  await fc.assert(
    fc.property(fc.constantFrom(...originals), steps, async (original, sequence) => {
      let text = original;
      const labs = new Set<string>();
      for (const [name, isAdded] of sequence) {
        text = await (isAdded
          ? withLabContext(text, name, kubeconfigOf("n1"))
          : withoutLabContexts(text, name));
        labs[isAdded ? "add" : "delete"](name);
        const config = parse(text ?? "{}") as Record<string, { name: string }[] | undefined>;
        for (const section of ["clusters", "contexts", "users"])
          assert.deepEqual(
            (config[section] ?? []).map((each) => each.name).filter((each) => names.includes(each)),
            [...labs],
          );
      }
      assert.equal(await withoutLabContexts(text), original);
    }),
  );
});

test("a refresh replaces the server, and keeps the namespace that the user has set", async () => {
  const first = await withLabContext(undefined, "trivet-lab", kubeconfigOf("n1"));
  const edited = first.replace(/^( +)user: trivet-lab\n/m, "$&$1namespace: web\n");
  assert.partialDeepStrictEqual(
    parse(await withLabContext(edited, "trivet-lab", kubeconfigOf("n1", "https://new.test"))),
    {
      "current-context": "trivet-lab",
      clusters: [{ cluster: { server: "https://new.test" } }],
      contexts: [{ context: { namespace: "web" } }],
    },
  );
});

test("a file that is not a kubeconfig is refused", async () => {
  for (const text of ["a: [", "text", "clusters: 1"])
    await assert.rejects(withLabContext(text, "trivet-lab", kubeconfigOf("n1")), /not a valid kubeconfig/);
});
