import assert from "node:assert/strict";
import { test } from "node:test";
import { persistentVolumeClaims, persistentVolumes } from "../kubernetes.ts";
import type { PersistentVolumeClaim } from "../kubernetes.ts";
import { World } from "../transcript.test-suite.ts";
import { volumeBinderController } from "./volume-binder.ts";

const metadata = { namespace: "default", name: "data", uid: "one" };
const waiting = { metadata, spec: {}, status: {} } as PersistentVolumeClaim;

for (const [what, claim] of Object.entries({
  "is deleted": undefined,
  "is made anew": { ...waiting, metadata: { ...metadata, uid: "two" } },
  "finds another": { ...waiting, spec: { volumeName: "other" } },
}))
  test(`a volume is released when the claim that it was made for ${what} before they are bound`, () => {
    const world = new World();
    world.put(persistentVolumes, {
      metadata: { name: "made", annotations: { "pv.kubernetes.io/provisioned-by": "example.com" } },
      spec: { claimRef: metadata, persistentVolumeReclaimPolicy: "Delete" },
      status: { phase: "Pending" },
    });
    if (claim) world.put(persistentVolumeClaims, claim);
    for (const trigger of volumeBinderController.triggers)
      if (trigger.resource === persistentVolumeClaims && trigger.when?.(claim, waiting) !== false)
        for (const key of trigger.keys(waiting, world)) world.runOnce(volumeBinderController, key);
    assert.equal(world.get(persistentVolumes, undefined, "made")?.status.phase, "Released");
  });
