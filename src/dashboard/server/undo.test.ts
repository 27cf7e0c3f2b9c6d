import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { Change } from "#ops/undo/plan/timeline.ts";
import { undo } from "./undo.ts";

const metadata = { name: "data", namespace: "default", uid: "data" };

/** Returns a function that sends the request for a history with one change, at revision 1. */
function undoOf(api: TestApi, type: Change["type"], past: KubeObject, revision?: number) {
  const change = { revision: 1, timeMs: 1, type, identity: past, before: () => structuredClone(past) };
  const journal = {
    start: { revision: 0, timeMs: 0 },
    end: change,
    changes: [change],
    gaps: [],
    sizeBytes: 0,
  };
  const environment = { clock: systemClock, timeoutMs: 1, readNewChanges: async () => [] };
  return (planId?: string) =>
    undo(
      { client: api.client, journal, definitions: [] },
      { type: past.kind!, namespace: "default", name: "data", revision, planId },
      environment,
    );
}

test("nothing is written without the confirmation of the current plan", async () => {
  const api = new TestApi();
  const secret = (value: string) => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata,
    type: "Opaque",
    data: { key: btoa(value) },
  });
  api.put("secrets", secret("second"));
  const rollBack = undoOf(api, "changed", secret("first"), 0);
  const { plan, result } = await rollBack();
  assert.deepEqual([plan.command, result], ["sudo trivet rollback secret/data -n default --to 0", undefined]);

  // The plan reads the same, because it hides the values.
  api.put("secrets", secret("third"));
  const stale = await rollBack(plan.id);
  assert.deepEqual([stale.plan.steps, stale.result], [plan.steps, undefined]);
  assert.deepEqual(api.get("secrets", "default/data")!["data"], secret("third").data);

  assert.equal((await rollBack(stale.plan.id)).result?.summary, "1 object rolled back");
  assert.deepEqual(api.get("secrets", "default/data")!["data"], secret("first").data);
});

test("a mounted PVC keeps its volume, and the plan and the error say how to continue", async () => {
  const api = new TestApi();
  const [accessModes, storage] = [["ReadWriteOnce"], { storage: "1Gi" }];
  const spec = { accessModes, resources: { requests: storage }, volumeName: "disk" };
  const claim = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec };
  const terminating = {
    deletionTimestamp: "2026-01-01T00:00:00Z",
    finalizers: ["kubernetes.io/pvc-protection"],
  };
  api.put("persistentvolumeclaims", { ...claim, metadata: { ...metadata, ...terminating } });
  api.put("persistentvolumes", {
    metadata: { name: "disk" },
    spec: {
      accessModes,
      capacity: storage,
      hostPath: { path: "/disk", type: "" },
      volumeMode: "Filesystem",
      claimRef: metadata,
      persistentVolumeReclaimPolicy: "Delete",
    },
  });
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
  api.put("pods", { metadata: { name: "db", namespace: "default" }, spec: { nodeName: "n1", volumes } });
  const undelete = undoOf(api, "deleted", claim);
  const { plan } = await undelete();
  assert.match(plan.steps[0]!.notes.join(), /run "kubectl -n default delete pod db"/);
  await assert.rejects(undelete(plan.id), /is still being deleted .*then confirm again/);
  assert.partialDeepStrictEqual(api.get("persistentvolumes", "disk"), {
    spec: { persistentVolumeReclaimPolicy: "Retain" },
  });

  api.remove("pods", "default/db");
  api.remove("persistentvolumeclaims", "default/data");
  assert.equal((await undelete(plan.id)).result?.summary, "1 object restored");
  assert.partialDeepStrictEqual(api.get("persistentvolumeclaims", "default/data"), { spec });
});
