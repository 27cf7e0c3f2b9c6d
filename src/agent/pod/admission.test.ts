import assert from "node:assert/strict";
import { test } from "node:test";
import { podOf } from "../plan/pod-fixture.test-support.ts";
import type { Node } from "../types.ts";
import { Admission } from "./admission.ts";

const known = { metadata: {}, status: { allocatable: { pods: "1" } } };
const labelled = { ...known, metadata: { labels: { disk: "ssd" } } };
const pod = (uid: string) => podOf({ nodeSelector: { disk: "ssd" } }, { uid });

function admissionOf(readNode: () => Promise<Node>): Admission {
  return new Admission({
    hasAppArmor: false,
    knownNode: () => known,
    readNode,
    preempt: () => undefined,
    onChange() {},
  });
}

test("no pod is refused by an old view of the Node, and of two that come at once the first gets the place", async () => {
  const admission = admissionOf(() => Promise.resolve(labelled));
  const [first, second] = await Promise.all([admission.admit(pod("a")), admission.admit(pod("b"))]);
  assert.deepEqual([first, second?.reason], [undefined, "OutOfpods"]);
  admission.release("a");
  assert.equal(await admission.admit(pod("c")), undefined);
});

test("while the Node can't be read there is no verdict", async () => {
  await assert.rejects(admissionOf(() => Promise.reject(new Error("away"))).admit(pod("a")), /away/);
});
