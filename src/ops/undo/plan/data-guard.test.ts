/**
 * Tests the guard's rules for third-party drivers and operators. src/sim/volumes tests it with Trivet's controllers.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { KubeObject, ObjectMeta } from "#kube/kinds/object.ts";
import { DataGraph, policyKeyOf, withSpec } from "./data-graph.ts";
import { guardRestore, guardStep } from "./data-guard.ts";
import type { Step } from "./step.ts";
import { Timeline } from "./timeline.ts";

function object(
  apiVersion: string,
  kind: string,
  name: string,
  spec: object = {},
  more: ObjectMeta = {},
): KubeObject {
  const scope = ["Namespace", "PersistentVolume"].includes(kind) ? {} : { namespace: "shop" };
  return { apiVersion, kind, metadata: { name, uid: name, ...scope, ...more }, spec };
}

const database = object("example.com/v1", "Database", "main", { instances: 3 });
const ownerReferences = [{ apiVersion: "example.com/v1", kind: "Database", name: "main", uid: "main" }];
const claim = object("v1", "PersistentVolumeClaim", "data-db-1", { volumeName: "disk" }, { ownerReferences });
const volume = object("v1", "PersistentVolume", "disk", {
  persistentVolumeReclaimPolicy: "Delete",
  claimRef: { uid: "data-db-1" },
});
const set = object("apps/v1", "StatefulSet", "db", {
  replicas: 2,
  persistentVolumeClaimRetentionPolicy: { whenScaled: "Delete" },
  volumeClaimTemplates: [{ metadata: { name: "data" } }],
});
const all = [database, claim, volume];

/** Returns the guarded action, followed by the names of the retained holders. */
function guarded(step: Omit<Step, "notes">, live = all, warnings: string[] = []): string {
  const cluster = { timeline: new Timeline([], live), graph: new DataGraph(live), warnings };
  const { action, retain } = guardStep(cluster, { ...step, notes: [] });
  return [action, ...retain.map(({ metadata }) => metadata.name)].join(" ");
}

test("an operator's volumes are retained before its spec changes, even if the user cannot list them", () => {
  const step = { action: "update", live: database, object: withSpec(database, { instances: 1 }) } as const;
  assert.equal(guarded(step), "update disk");
  assert.equal(guarded(step, [database, claim]), "update disk");
  assert.equal(guarded({ ...step, object: database }), "update");
});

test("an object is deleted only if that is known to delete no data", () => {
  const finalized = object("example.com/v1", "Pool", "pool", {}, { finalizers: ["example.com/wipe"] });
  const plain = object("v1", "ConfigMap", "plain");
  for (const action of ["delete", "replace"] as const) {
    for (const live of [database, finalized]) assert.equal(guarded({ action, object: live, live }), "leave");
    assert.equal(guarded({ action, object: plain, live: plain }), action);
    assert.equal(guarded({ action, object: plain, live: plain }, all, ["unlisted"]), "leave");
  }
});

test("a restored StatefulSet or HPA does not delete data by scaling down", () => {
  const scaler = object("autoscaling/v2", "HorizontalPodAutoscaler", "scaler", {
    scaleTargetRef: { apiVersion: "apps/v1", kind: "StatefulSet", name: "db" },
  });
  assert.equal(guarded({ action: "create", object: set }), "create");
  assert.equal(guarded({ action: "create", object: withSpec(set, { replicas: 1 }) }), "create disk");
  assert.equal(guarded({ action: "create", object: scaler }, [...all, set]), "create disk");
});

test("a StatefulSet keeps its ordinals and its PVC retention policy", () => {
  for (const change of [
    { ordinals: { start: 1 } },
    { persistentVolumeClaimRetentionPolicy: { whenScaled: "Retain" } },
  ])
    assert.equal(guarded({ action: "update", live: withSpec(set, change), object: set }), "leave");
});

test("a restore retains a volume if its deletion was in progress, or a policy may have changed since", () => {
  const restored = (objects: KubeObject[], current = objects) =>
    guardRestore(new DataGraph(objects), new Set(current.map(policyKeyOf)));
  const terminating = object("v1", "Namespace", "shop", {}, { deletionTimestamp: "2026-01-01T00:00:00Z" });
  assert.deepEqual(restored([...all, set]), []);
  for (const current of [
    [],
    [set, withSpec(volume, { persistentVolumeReclaimPolicy: "Retain" })],
    [volume, withSpec(set, { persistentVolumeClaimRetentionPolicy: { whenScaled: "Retain" } })],
  ])
    assert.deepEqual(restored([...all, set], current), [volume]);
  for (const objects of [
    [volume],
    [claim, volume],
    [...all, terminating],
    [...all, withSpec(set, { replicas: 1 })],
  ])
    assert.deepEqual(restored(objects), [volume]);
});
