import assert from "node:assert/strict";
import { test } from "node:test";
import { persistentVolumeClaims, pods } from "#kube/kinds/resources.ts";
import type { Action, View } from "../controller.ts";
import { World } from "../transcript.test-support.ts";
import { claimProtectionController } from "./volume-protection.ts";

test("a terminating PVC is kept for a pod that is not yet cached", () => {
  const world = new World();
  const metadata = { name: "data", namespace: "default", deletionTimestamp: "2026-01-01T00:00:00Z" };
  world.put(persistentVolumeClaims, {
    metadata: { ...metadata, finalizers: ["kubernetes.io/pvc-protection"] },
  });
  const actionAfterListing = (claimName: string): string => {
    const plan = claimProtectionController.plan(world, "default/data", world.nowMs, 0);
    assert.equal((plan.next().value as Action).type, "list");
    const spec = { nodeName: "node-1", volumes: [{ name: "v", persistentVolumeClaim: { claimName } }] };
    return (plan.next([{ metadata: { name: "user" }, spec }]).value as Action).type;
  };
  assert.equal(actionAfterListing("data"), "requeueAfter");
  assert.equal(actionAfterListing("other"), "patch");
});

test("the condition Unused is computed without reading the pods of other PVCs", () => {
  const world = new World();
  const metadata = { name: "data", namespace: "default", finalizers: ["kubernetes.io/pvc-protection"] };
  world.put(persistentVolumeClaims, { metadata, status: { phase: "Bound" } });
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  world.put(pods, { metadata: { name: "user", namespace: "default" }, spec: { containers: [], volumes } });
  const view: View = {
    resources: () => world.resources(),
    get: (...args) => world.get(...args),
    byIndex: (...args) => world.byIndex(...args),
    list: ({ plural }) => assert.fail(`listed all ${plural}`),
  };
  assert.partialDeepStrictEqual(claimProtectionController.plan(view, "default/data", 0, 0).next().value, {
    object: { status: { conditions: [{ type: "Unused", status: "False" }] } },
  });
});
