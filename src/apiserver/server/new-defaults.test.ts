/** Tests updates of objects that were stored before one of their fields had a default. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { allKinds } from "#kube/kinds/all.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { jsonClient, testServer } from "./server.test-support.ts";

const labels = { a: "b" };
const template = { metadata: { labels }, spec: { containers: [{ name: "c", image: "i" }] } };
const newFields = /,"(maxUnavailable":1|preventPodSchedulingIfMissing":false)/;

test("a new default is neither a change of the spec nor a field of the next writer", async (context) => {
  const prepareCreate = (object: KubeObject): void => {
    object.metadata.generation = 1;
    object["spec"] = JSON.parse(JSON.stringify(object["spec"]).replace(newFields, ""));
    object.metadata.managedFields = JSON.parse(
      JSON.stringify(object.metadata.managedFields).replace(
        /"f:(maxUnavailable|preventPodSchedulingIfMissing)":\{\},/,
        "",
      ),
    );
  };
  const api = testServer({
    kinds: allKinds.map((kind) => (kind.withNewDefaults ? { ...kind, prepareCreate } : kind)),
  });
  context.after(() => api.close());
  await api.ready();
  const send = jsonClient(api);
  const sets = "/apis/apps/v1/namespaces/default/statefulsets";
  const drivers = "/apis/storage.k8s.io/v1/csidrivers";
  await send("POST", sets, {
    metadata: { name: "a" },
    spec: { selector: { matchLabels: labels }, template },
  });
  await send("POST", drivers, { metadata: { name: "a" }, spec: {} });
  // The controller takes a set without the field for one that an upgrade must not disturb.
  await send("PATCH", `${sets}/a/status`, { status: { replicas: 1 } });

  for (const [path, spec] of [
    [`${sets}/a`, { updateStrategy: { rollingUpdate: { maxUnavailable: 2 } } }],
    [`${drivers}/a`, { preventPodSchedulingIfMissing: true }],
  ] as const) {
    assert.doesNotMatch(JSON.stringify((await send("GET", path)).body.spec), newFields);
    const { body } = await send("PATCH", `${path}?fieldManager=labeler`, { metadata: { labels } });
    assert.match(JSON.stringify(body.spec), newFields);
    assert.equal(body.metadata.generation, 1);
    const owned = body.metadata.managedFields.find(
      ({ manager }: { manager: string }) => manager === "labeler",
    );
    assert.deepEqual(Object.keys(owned.fieldsV1), ["f:metadata"]);
    assert.partialDeepStrictEqual((await send("PATCH", path, { spec })).body, {
      metadata: { generation: 2 },
      spec,
    });
  }
});
