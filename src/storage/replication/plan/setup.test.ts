import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "#lib/testing/until.test-support.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import { ReplicationTestCluster } from "../cluster.test-support.ts";
import { replicatedVolumeCrd } from "./crd.ts";

test("the CRD of an earlier release gets the new fields, and that of a later release stays", async (t) => {
  const cluster = await ReplicationTestCluster.of(t, 2);
  await cluster.provision("first");
  const name = keyOf(replicatedVolumeCrd());
  const path = "/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/conditions";
  const hasField = async () =>
    JSON.stringify((await cluster.find(customResourceDefinitions, name))?.["spec"]).includes('"conditions":');
  const installRelease = (annotations: object) =>
    cluster.client.patch(customResourceDefinitions, undefined, name, "json", [
      { op: "remove", path },
      { op: "add", path: "/metadata/annotations", value: annotations },
    ]);

  await installRelease({});
  await cluster.provision("second");
  await until(hasField, "the new field");

  await installRelease({ "storage.trivet.dev/schema-revision": "1000" });
  await cluster.provision("third");
  assert.equal(await hasField(), false);
});
