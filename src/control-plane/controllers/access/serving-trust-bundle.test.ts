import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { servingBundlePrefix, servingSignerName } from "#kube/contracts/serving-trust-bundle.ts";
import { clusterTrustBundles, nodes } from "#kube/kinds/resources.ts";
import type { NodeSystemInfo } from "#kube/kinds/types/core-v1.d.ts";
import { World } from "../transcript.test-support.ts";
import { servingTrustBundleController } from "./serving-trust-bundle.ts";

const digestOf = (text: string): string => createHash("sha256").update(text).digest("hex");
const nameOf = (text: string): string => servingBundlePrefix + digestOf(text).slice(0, 24);

function publisher() {
  const world = new World();
  world.respond = (action) => (action.type === "digest" ? digestOf(action.text) : undefined);
  const run = (rootCa: string): string[] =>
    world
      .run(servingTrustBundleController({ rootCa: () => rootCa }), "bundle")
      .flatMap(
        (line) =>
          /^(create|update|delete) ClusterTrustBundle \S+/
            .exec(line)?.[0]
            .replace(" ClusterTrustBundle", "") ?? [],
      );
  return { world, run };
}

test("keeps exactly one bundle for the API server's signer, and creates it before it deletes another", () => {
  const { world, run } = publisher();
  const put = (name: string, signerName: string) =>
    world.put(clusterTrustBundles, { metadata: { name }, spec: { signerName, trustBundle: "foreign" } });
  put("pki.test:web:v1", "pki.test/web");
  assert.deepEqual(run("old"), [`create ${nameOf("old")}`]);
  assert.deepEqual(run("old"), []);
  put(nameOf("old"), servingSignerName);
  put(`${servingBundlePrefix}mine`, servingSignerName);
  assert.deepEqual(run("old"), [`update ${nameOf("old")}`, `delete ${servingBundlePrefix}mine`]);
  assert.deepEqual(run("old and new"), [`create ${nameOf("old and new")}`, `delete ${nameOf("old")}`]);
  assert.deepEqual(
    world
      .list(clusterTrustBundles)
      .map(({ spec }) => spec.trustBundle)
      .sort(),
    ["foreign", "old and new"],
  );
});

test("is triggered by a key rotation", () => {
  const [listeners, keys]: [(() => void)[], string[]] = [[], []];
  const onChange = (listener: () => void) => {
    listeners.push(listener);
    return () => undefined;
  };
  const rotation = { isOutdated: () => false, withholds: () => false, onChange };
  const controller = servingTrustBundleController({ rootCa: () => "", rotation });
  controller.subscribe!((key) => keys.push(key), new World());
  for (const listener of listeners) listener();
  assert.deepEqual(keys, controller.initialKeys);
});

test("waits until the last node of an earlier release is upgraded or removed", () => {
  const { world, run } = publisher();
  const old = world.put(nodes, {
    metadata: { name: "n" },
    status: { nodeInfo: { kubeletVersion: "v1.36.0+trivet.0.4.0" } as NodeSystemInfo },
  });
  assert.deepEqual(run("ca"), []);
  const trigger = servingTrustBundleController({ rootCa: () => "" }).triggers.find(
    ({ resource }) => resource === nodes,
  )!;
  assert.deepEqual([trigger.when!(old, old), trigger.when!(undefined, old)], [false, true]);
  world.remove(nodes, "n");
  assert.deepEqual(run("ca"), [`create ${nameOf("ca")}`]);
});
