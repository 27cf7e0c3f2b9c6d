import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { controllerRevisions, persistentVolumeClaims, pods, statefulSets } from "#kube/kinds/resources.ts";
import type { StatefulSet } from "#kube/kinds/resources.ts";
import { controllerReference } from "../owner.ts";
import { statefulSetController } from "./stateful-set.ts";
import { World } from "../transcript.test-support.ts";

test("creates each pod only after the previous pod is ready", () => {
  const world = new World();
  world.put(statefulSets, {
    metadata: { name: "db", namespace: "default" },
    spec: {
      replicas: 2,
      serviceName: "db",
      selector: { matchLabels: { app: "db" } },
      template: { metadata: { labels: { app: "db" } }, spec: { containers: [] } },
      updateStrategy: { type: "RollingUpdate", rollingUpdate: { partition: 0 } },
      podManagementPolicy: "OrderedReady",
    },
  });
  const created = (): string[] =>
    world.run(statefulSetController, "default/db").filter((line) => line.startsWith("create Pod"));
  assert.deepEqual(created(), ["create Pod db-0"]);
  const first = world.get(pods, "default", "db-0")!;
  const conditions = [{ type: "Ready", status: "True", lastTransitionTime: new Date(0).toISOString() }];
  world.put(pods, { ...first, status: { phase: "Running", conditions } });
  assert.deepEqual(created(), ["create Pod db-1"]);
});

test("a forged ControllerRevision cannot place a pod in another namespace", () => {
  const world = new World();
  const labels = { app: "db" };
  const elsewhere = { namespace: "kube-system" };
  const template = { metadata: { ...elsewhere, labels }, spec: { containers: [], hostPID: true } };
  world.put(controllerRevisions, {
    metadata: { name: "db-forged", namespace: "default", labels },
    data: { metadata: elsewhere, spec: { template } },
    revision: 1,
  });
  // Pods below the partition are created from the current revision.
  world.put(statefulSets, {
    metadata: { name: "db", namespace: "default" },
    spec: {
      replicas: 1,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [] } },
      updateStrategy: { type: "RollingUpdate", rollingUpdate: { partition: 1 } },
    },
    status: { replicas: 0, currentRevision: "db-forged" },
  });
  world.runOnce(statefulSetController, "default/db");
  assert.deepEqual(
    world.list(pods).map(({ metadata, spec }) => [metadata.namespace, spec.hostPID]),
    [["default", true]],
  );
});

const volumeClaimTemplates = [{ metadata: { name: "data" }, spec: {} }];
const foreignOwner = { apiVersion: "example.com/v1", kind: "Backup", name: "b", uid: "b" };

function template(image: string): StatefulSet["spec"]["template"] {
  return { metadata: { labels: { app: "db" } }, spec: { containers: [{ name: "c", image }] } };
}

function putSet(spec: Partial<StatefulSet["spec"]>): World {
  const world = new World();
  world.put(statefulSets, {
    metadata: { name: "db", namespace: "default" },
    spec: {
      replicas: 1,
      selector: { matchLabels: { app: "db" } },
      template: template("a"),
      updateStrategy: { type: "RollingUpdate", rollingUpdate: { partition: 0 } },
      ...spec,
    },
  });
  return world;
}

/** Returns a StatefulSet whose pods all exist and have long been ready. */
function running(spec: Partial<StatefulSet["spec"]>): World {
  const world = putSet(spec);
  for (let round = 0; round <= (spec.replicas ?? 1); round++) {
    run(world);
    for (const { metadata } of world.list(pods))
      setPod(world, metadata.name, "Running", "2025-01-01T00:00:00Z");
  }
  return world;
}

function setPod(world: World, name: string, phase: string, readySince?: string): void {
  const conditions =
    readySince === undefined ? [] : [{ type: "Ready", status: "True", lastTransitionTime: readySince }];
  world.put(pods, { ...world.get(pods, "default", name)!, status: { phase, conditions } });
}

function stored(world: World): StatefulSet {
  return world.get(statefulSets, "default", "db")!;
}

function change(world: World, spec: Partial<StatefulSet["spec"]>): void {
  world.put(statefulSets, { ...stored(world), spec: { ...stored(world).spec, ...spec } });
}

function run(world: World): string[] {
  return world.run(statefulSetController, "default/db");
}

function podSteps(lines: readonly string[]): string[] {
  return lines.filter((line) => /^(create|delete) Pod /.test(line));
}

test("a finished pod is replaced, below the partition from the old revision", () => {
  const world = running({ replicas: 2 });
  change(world, {
    template: template("b"),
    updateStrategy: { type: "RollingUpdate", rollingUpdate: { partition: 2 } },
  });
  setPod(world, "db-0", "Succeeded");
  assert.deepEqual(podSteps(run(world)), ["delete Pod db-0", "create Pod db-0"]);
  assert.equal(world.get(pods, "default", "db-0")!.spec.containers[0]!.image, "a");
});

test("an ordered scale-down waits for the remaining pods, and for the lowest of several unavailable surplus pods", () => {
  for (const unavailable of [["db-0"], ["db-1", "db-2"]]) {
    const world = running({ replicas: 3 });
    for (const name of unavailable) setPod(world, name, "Running");
    change(world, { replicas: 1 });
    assert.deepEqual(podSteps(run(world)), []);
  }
});

test("moving the start ordinal creates the new pod before it deletes the old one", () => {
  const world = running({});
  change(world, { ordinals: { start: 1 } });
  assert.deepEqual(podSteps(run(world)), ["create Pod db-1"]);
  setPod(world, "db-1", "Running", "2025-01-01T00:00:00Z");
  assert.deepEqual(podSteps(run(world)), ["delete Pod db-0"]);
});

test("a surplus pod is not deleted until it owns the PVC that is to be deleted with it", () => {
  const persistentVolumeClaimRetentionPolicy = { whenScaled: "Delete", whenDeleted: "Delete" };
  const world = running({ volumeClaimTemplates, persistentVolumeClaimRetentionPolicy });
  const owners = (): string[] =>
    world.list(persistentVolumeClaims)[0]!.metadata.ownerReferences!.map(({ kind }) => kind);
  assert.deepEqual(owners(), ["StatefulSet"]);
  change(world, { replicas: 0 });
  world.reject = (action) =>
    "resource" in action && action.resource.kind === "PersistentVolumeClaim"
      ? new StatusError("Forbidden", "no")
      : undefined;
  assert.deepEqual(podSteps(run(world)), []);
  world.reject = () => undefined;
  assert.deepEqual(podSteps(run(world)), ["delete Pod db-0"]);
  assert.deepEqual(owners(), ["Pod"]);
});

test("no pod is created while its PVC is being deleted", () => {
  const world = putSet({ volumeClaimTemplates });
  const metadata = { name: "data-db-0", namespace: "default", deletionTimestamp: "2026-01-01T00:00:00Z" };
  world.put(persistentVolumeClaims, { metadata });
  const lines = run(world);
  assert.deepEqual(podSteps(lines), []);
  assert.ok(
    lines.includes(
      "event Warning FailedCreate: Create Pod db-0 in StatefulSet db failed error: pvc data-db-0 is being deleted",
    ),
  );
});

test("the history limit does not count revisions in use", () => {
  const world = running({ revisionHistoryLimit: 1, updateStrategy: { type: "OnDelete" } });
  for (const image of ["b", "c", "d"]) {
    change(world, { template: template(image) });
    run(world);
  }
  assert.deepEqual(
    world.list(controllerRevisions).map(({ revision }) => revision),
    [1, 3, 4],
  );
});

test("with Parallel, a PVC that still belongs to a deleted pod holds back only that pod", () => {
  const persistentVolumeClaimRetentionPolicy = { whenScaled: "Delete", whenDeleted: "Retain" };
  const world = putSet({
    replicas: 2,
    podManagementPolicy: "Parallel",
    volumeClaimTemplates,
    persistentVolumeClaimRetentionPolicy,
  });
  const ownerReferences = [{ apiVersion: "v1", kind: "Pod", name: "db-0", uid: "earlier", controller: true }];
  world.put(persistentVolumeClaims, {
    metadata: { name: "data-db-0", namespace: "default", ownerReferences },
  });
  assert.deepEqual(podSteps(run(world)), ["create Pod db-1"]);
});

test("a scale-down does not wait for minReadySeconds of the only unavailable pod", () => {
  const world = running({ replicas: 2, minReadySeconds: 60 });
  setPod(world, "db-1", "Running", "2026-01-01T00:00:00Z");
  change(world, { replicas: 1 });
  assert.deepEqual(podSteps(run(world)), ["delete Pod db-1"]);
});

test("deleting a pod that is already gone succeeds", () => {
  const world = running({});
  change(world, { replicas: 0 });
  world.reject = ({ type }) => (type === "delete" ? new StatusError("NotFound", "gone") : undefined);
  assert.deepEqual(
    world.runOnce(statefulSetController, "default/db").filter((line) => /^(event|retry)/.test(line)),
    ["event Normal SuccessfulDelete: Delete Pod db-0 in StatefulSet db successful"],
  );
});

test("a PVC gets the metadata of its template, including finalizers and owners", () => {
  const metadata = {
    annotations: { a: "b" },
    finalizers: ["example.com/keep"],
    ownerReferences: [foreignOwner],
  };
  const world = putSet({
    volumeClaimTemplates: [{ metadata: { ...metadata, name: "data", namespace: "other" }, spec: {} }],
  });
  run(world);
  assert.partialDeepStrictEqual(world.list(persistentVolumeClaims), [
    { metadata: { ...metadata, name: "data-db-0", namespace: "default" } },
  ]);
});

test("a PVC whose controller overrides the retention policy is reported", () => {
  const world = putSet({
    volumeClaimTemplates,
    persistentVolumeClaimRetentionPolicy: { whenScaled: "Retain", whenDeleted: "Delete" },
  });
  const ownerReferences = [{ ...foreignOwner, controller: true }];
  world.put(persistentVolumeClaims, {
    metadata: { name: "data-db-0", namespace: "default", ownerReferences },
  });
  const message =
    "PersistentVolumeClaim data-db-0 has a conflicting OwnerReference that acts as a manging controller, the retention policy is ignored for this claim";
  assert.ok(run(world).includes(`event Warning ConflictingController: ${message}`));
});

test("the order of a PVC's owners causes no write", () => {
  const world = running({
    volumeClaimTemplates,
    persistentVolumeClaimRetentionPolicy: { whenScaled: "Retain", whenDeleted: "Delete" },
  });
  const [claim] = world.list(persistentVolumeClaims);
  const ownerReferences = [...claim!.metadata.ownerReferences!, foreignOwner];
  world.put(persistentVolumeClaims, { ...claim!, metadata: { ...claim!.metadata, ownerReferences } });
  assert.deepEqual(run(world), []);
});

test("a PVC's owners are replaced only if the PVC has not changed since it was read", () => {
  const world = running({ volumeClaimTemplates });
  const { resourceVersion } = world.list(persistentVolumeClaims)[0]!.metadata;
  change(world, { persistentVolumeClaimRetentionPolicy: { whenScaled: "Retain", whenDeleted: "Delete" } });
  const bodies: unknown[] = [];
  world.reject = (action) => {
    if (action.type === "patch") bodies.push(action.patch);
    if (action.type === "update" && action.subresource === undefined) bodies.push(action.object);
    return undefined;
  };
  run(world);
  assert.partialDeepStrictEqual(bodies, [{ metadata: { resourceVersion } }]);
});

test("a pod whose numeric suffix is too large for an ordinal is not deleted", () => {
  const world = running({});
  const ownerReferences = [controllerReference(statefulSets, stored(world))];
  world.put(pods, {
    metadata: { name: "db-20260101120000", namespace: "default", labels: { app: "db" }, ownerReferences },
  });
  assert.deepEqual(podSteps(run(world)), []);
});

test("a terminating StatefulSet reports that its last pod is gone", () => {
  const world = running({});
  const set = stored(world);
  world.put(statefulSets, {
    ...set,
    metadata: { ...set.metadata, deletionTimestamp: "2026-01-01T00:00:00Z" },
  });
  world.remove(pods, "default/db-0");
  assert.deepEqual(podSteps(run(world)), []);
  assert.equal(stored(world).status.replicas, 0);
});

test("a PVC gets its owner even if its pod cannot be created", () => {
  const persistentVolumeClaimRetentionPolicy = { whenScaled: "Delete", whenDeleted: "Delete" };
  const world = putSet({ volumeClaimTemplates, persistentVolumeClaimRetentionPolicy });
  world.reject = (action) =>
    action.type === "create" && action.object.kind === "Pod"
      ? new StatusError("Forbidden", "refused")
      : undefined;
  assert.match(world.runOnce(statefulSetController, "default/db").join("\n"), /retry: refused/);
  assert.deepEqual(world.list(persistentVolumeClaims)[0]!.metadata.ownerReferences, [
    controllerReference(statefulSets, stored(world)),
  ]);
});

test("the PVC of another owner's pod with the same name does not get the set as its owner", () => {
  const persistentVolumeClaimRetentionPolicy = { whenScaled: "Retain", whenDeleted: "Delete" };
  const world = putSet({ volumeClaimTemplates, persistentVolumeClaimRetentionPolicy });
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data-db-0" } }];
  world.put(persistentVolumeClaims, { metadata: { name: "data-db-0", namespace: "default" } });
  world.put(pods, {
    metadata: { name: "db-0", namespace: "default", labels: { app: "other" } },
    spec: { containers: [], volumes },
  });
  world.reject = (action) =>
    action.type === "create" && action.object.kind === "Pod"
      ? new StatusError("AlreadyExists", "exists")
      : undefined;
  assert.match(world.runOnce(statefulSetController, "default/db").join("\n"), /retry: exists/);
  assert.equal(world.list(persistentVolumeClaims)[0]!.metadata.ownerReferences, undefined);
});

/** Returns the ordinals that one sync deletes after the template of a Parallel set has changed. */
function deletedInParallel(replicas: number, rollingUpdate: object, unready: number[]): number[] {
  const world = running({ replicas, podManagementPolicy: "Parallel" });
  for (const ordinal of unready) setPod(world, `db-${ordinal}`, "Running");
  change(world, { template: template("b"), updateStrategy: { type: "RollingUpdate", rollingUpdate } });
  return podSteps(world.runOnce(statefulSetController, "default/db")).map((line) =>
    Number(line.split("-")[1]),
  );
}

test("with Parallel, outdated pods that are unavailable go first, and use up the budget", () => {
  assert.deepEqual(deletedInParallel(4, { maxUnavailable: 1 }, [0, 2]), [2, 0]);
  assert.deepEqual(deletedInParallel(5, { maxUnavailable: 2 }, [1]), [1, 4]);
  assert.deepEqual(deletedInParallel(3, { maxUnavailable: 1, partition: 1 }, [0]), []);
});

test("with Parallel, an updated pod that is unavailable stops the rollout", () => {
  const updateStrategy = { type: "RollingUpdate", rollingUpdate: { maxUnavailable: 1 } };
  const world = running({ replicas: 3, podManagementPolicy: "Parallel", updateStrategy });
  change(world, { template: template("b") });
  assert.deepEqual(podSteps(run(world)), ["delete Pod db-2", "create Pod db-2"]);
  change(world, { template: template("c") });
  assert.deepEqual(podSteps(run(world)), ["delete Pod db-2", "create Pod db-2"]);
});

test("a set that predates the default of maxUnavailable keeps its unready pods until their turn", () => {
  assert.deepEqual(deletedInParallel(4, {}, [0, 2]), [3]);
});

test("a rollout that an earlier release began keeps its unready pods, until the template changes again", () => {
  const world = running({ replicas: 3, podManagementPolicy: "Parallel" });
  for (const name of ["db-0", "db-2"]) setPod(world, name, "Running");
  change(world, { template: template("b"), updateStrategy: { type: "OnDelete" } });
  run(world);
  for (const revision of world.list(controllerRevisions))
    world.put(controllerRevisions, { ...revision, metadata: { ...revision.metadata, annotations: {} } });
  const rollingUpdate = { partition: 0, maxUnavailable: 2 };
  change(world, { updateStrategy: { type: "RollingUpdate", rollingUpdate } });
  assert.deepEqual(podSteps(run(world)), []);
  change(world, { template: template("c") });
  const steps = podSteps(world.runOnce(statefulSetController, "default/db"));
  assert.deepEqual(steps, ["delete Pod db-2", "delete Pod db-0"]);
});

test("with Parallel, an outdated pod that fails during a rollout is replaced", () => {
  const updateStrategy = { type: "RollingUpdate", rollingUpdate: { partition: 0, maxUnavailable: 1 } };
  const world = running({ replicas: 3, podManagementPolicy: "Parallel", updateStrategy });
  change(world, { template: template("b") });
  run(world);
  setPod(world, "db-0", "Running");
  assert.deepEqual(podSteps(run(world)), ["delete Pod db-0", "create Pod db-0"]);
});

test("an update never deletes an available pod beyond maxUnavailable", async () => {
  const all = [0, 1, 2, 3];
  const budgets = fc.record({ maxUnavailable: fc.integer({ min: 1, max: 4 }), partition: fc.nat(4) });
  const property = fc.property(budgets, fc.subarray(all), (rollingUpdate, unready) => {
    const deleted = deletedInParallel(all.length, rollingUpdate, unready);
    assert.ok(
      new Set([...unready, ...deleted]).size <= Math.max(rollingUpdate.maxUnavailable, unready.length),
    );
    assert.ok(deleted.every((ordinal) => ordinal >= rollingUpdate.partition));
  });
  await fc.assert(property, { numRuns: 50 });
});

test("with OnDelete, the new revision becomes current once all pods have it and are ready", () => {
  const world = running({ replicas: 2, updateStrategy: { type: "OnDelete" } });
  change(world, { template: template("b") });
  const isCurrentAfterReplacing = (name: string): boolean => {
    world.remove(pods, `default/${name}`);
    run(world);
    setPod(world, name, "Running", "2025-01-01T00:00:00Z");
    run(world);
    return stored(world).status.currentRevision === stored(world).status.updateRevision;
  };
  assert.deepEqual(["db-0", "db-1"].map(isCurrentAfterReplacing), [false, true]);
  assert.equal(stored(world).status.currentReplicas, 2);
});
