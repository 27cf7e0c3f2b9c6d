import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { driverName } from "#storage/local/plan/calls.ts";
import type { VolumeInfo } from "#storage/local/plan/calls.ts";
import { trashAnnotationsOf } from "#storage/local/plan/trash.ts";
import { primaryAnnotation } from "#kube/kinds/storage/replicated-volume.ts";
import type { Node, PersistentVolume, PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import type { Manifest } from "./manifest.ts";
import { localParametersOf } from "./parameters.ts";
import { planRestore } from "./restore-plan.ts";
import type { RestorePlan, RestoreView } from "./restore-plan.ts";
import { parseRestoreRequest } from "./restore-request.ts";
import type { RestoreFlags } from "./restore-request.ts";
import { restoredVolume } from "./restored-objects.ts";
import { selectVolumes } from "./selection.ts";

const node = (name: string, status = "True", spec = {}): Node => ({
  metadata: { uid: "1", name },
  spec,
  status: { conditions: [{ type: "Ready", status }] },
});
const claim = (name: string): PersistentVolumeClaim => ({
  metadata: { namespace: "shop", name, uid: name },
  spec: { volumeName: `pv-${name}`, storageClassName: "local" },
  status: { phase: "Bound" },
});
const volume = (name: string, on: string, driver = driverName): PersistentVolume => ({
  metadata: { uid: "1", name: `pv-${name}` },
  spec: {
    claimRef: { uid: name },
    capacity: { storage: "100" },
    csi: { driver, volumeHandle: `${on}/${name}` },
  },
  status: { phase: "Bound" },
});

const original = {
  claims: ["a", "b", "c"].map(claim),
  volumes: [volume("a", "old1"), volume("b", "old1"), volume("c", "old2")],
  nodes: [node("old1"), node("old2")],
  pods: [],
};
const data = { snapshot: "01234567", file: "", dataBytes: 10, addedBytes: 10, isPointInTime: true };
const manifest: Manifest = {
  volumes: selectVolumes(original).sources.map((each) => ({ ...each.description, ...data })),
  omitted: [],
};
const local = { metadata: { name: "local", uid: "1" }, provisioner: driverName };

/** Plans for an empty cluster, unless `view` adds objects. */
function plan(flags: RestoreFlags, view: Partial<RestoreView> = {}, from = manifest): RestorePlan {
  const nodes = [node("cordoned", "True", { unschedulable: true }), node("new1"), node("new2")];
  const capacities = nodes.map((each) => ({ node: keyOf(each), className: "local", freeBytes: 1000 }));
  const empty = { claims: [], volumes: [], pods: [], dataStates: new Map() };
  return planRestore(
    from,
    { ...empty, nodes, capacities, classes: [local], ...view },
    parseRestoreRequest(flags),
  );
}
const placements = ({ steps }: RestorePlan): string =>
  steps.map((each) => `${each.target}@${keyOf(each.node)}`).join(" ");

test("a backup reads a volume on its primary, and distinguishes failures from unsupported volumes", () => {
  const moved = volume("a", "old2");
  moved.metadata.annotations = { [primaryAnnotation]: "old1" };
  const volumes = [moved, volume("b", "old1", "nfs.csi.k8s.io"), volume("c", "old2")];
  const { sources, omitted } = selectVolumes({
    ...original,
    volumes,
    nodes: [node("old1"), node("old2", "Unknown")],
  });
  assert.deepEqual(
    sources.map((each) => keyOf(each.node)),
    ["old1"],
  );
  assert.deepEqual(omitted, [
    { name: "shop/b", reason: "Trivet does not manage this volume (nfs.csi.k8s.io)", isFailure: false },
    { name: "shop/c", reason: 'node "old2" is not ready', isFailure: true },
  ]);
});

test("a backup reads the PVC's own volume, even if another one refers to the PVC", () => {
  const surplus = volume("surplus", "old2");
  surplus.spec.claimRef = { uid: "a" };
  assert.equal(selectVolumes({ ...original, volumes: [...original.volumes, surplus] }).sources[0]?.id, "a");
});

test("the volumes of a lost node stay together, also when a restore is continued", () => {
  assert.equal(placements(plan({ all: true })), "shop/a@new1 shop/b@new1 shop/c@new2");
  assert.equal(
    placements(plan({ all: true, node: "old1=new2,cordoned" })),
    "shop/a@new2 shop/b@new2 shop/c@cordoned",
  );
  assert.equal(
    placements(plan({ namespace: "shop" }, { claims: [claim("a")], volumes: [volume("a", "new2")] })),
    "shop/b@new2 shop/c@new1",
  );
});

/** Each volume of the backup takes 100 bytes. */
function withFreeBytes(free: Record<string, number>): Partial<RestoreView> {
  const capacities = Object.entries(free).map(([name, freeBytes]) => ({
    node: name,
    className: "local",
    freeBytes,
  }));
  return { nodes: Object.keys(free).map((name) => node(name)), capacities };
}

test("volumes leave a node that lacks space together, and part only if no node holds them all", () => {
  const moved = plan({ all: true }, withFreeBytes({ old1: 199, old2: 100, new1: 200 }));
  assert.equal(placements(moved), "shop/a@new1 shop/b@new1 shop/c@old2");
  assert.match(moved.notes.join(), /shop\/a: goes to node "new1", because "old1" lacks space/);
  const parted = plan({ all: true }, withFreeBytes({ old1: 199, new1: 199 }));
  assert.equal(placements(parted), "shop/a@old1 shop/b@new1");
  assert.match(parted.problems.join(), /^shop\/c: no schedulable node has 1Mi free in StorageClass "local"/);
  const requested = plan({ all: true, node: "old1" }, withFreeBytes({ old1: 199, new1: 1000 }));
  assert.equal(placements(requested), "shop/a@old1");
  assert.match(requested.problems.join(), /^shop\/b: node "old1" does not have 1Mi free/);
});

test("no plan overfills a node, or omits a volume that still fits", async () => {
  const bytes = fc.integer({ min: 0, max: 350 });
  const free = fc.record({ old1: bytes, old2: bytes, new1: bytes }, { requiredKeys: [] });
  const requested = fc.constantFrom({}, { node: "new1" }, { node: "old1=old2" });
  await fc.assert(
    fc.property(free, requested, (before, flags) => {
      const { steps, problems } = plan({ all: true, ...flags }, withFreeBytes(before));
      const after = Object.entries(before).map(
        ([name, freeBytes]) => freeBytes - 100 * steps.filter((each) => keyOf(each.node) === name).length,
      );
      assert.ok(Math.min(...after) >= 0);
      assert.equal(steps.length + problems.length, manifest.volumes.length);
      if (problems.length > 0 && !("node" in flags)) assert.ok(Math.max(...after) < 100);
    }),
    { numRuns: 300 },
  );
});

test("classes compete for space only in the same directory, and a replicated volume needs it as an image", () => {
  const claims = [claim("a"), claim("b")];
  claims[1]!.spec.storageClassName = "other";
  const placed = (parameters: Record<string, string>, imageBytes = 150): string => {
    const classes = [local, { ...local, metadata: { name: "other", uid: "2" }, parameters }];
    const capacities = classes.map((each) => ({
      node: "new1",
      className: keyOf(each),
      freeBytes: 150,
      imageBytes,
    }));
    return placements(plan({ all: true }, { claims, classes, capacities }));
  };
  assert.equal(placed({}), "shop/a@new1");
  assert.equal(placed({ directory: "/mnt/disk" }), "shop/a@new1 shop/b@new1");
  assert.equal(placed({ directory: "/mnt/disk", replicas: "2" }, 99), "shop/a@new1");
});

test("a PVC is restored unasked only if its data is known to be missing", () => {
  const restoredStates = (replace: boolean) =>
    ["ok", "missing", "moved", "unreadable", "unknown"].filter((state) => {
      const view = {
        claims: original.claims,
        volumes: original.volumes,
        dataStates: new Map([["pv-a", state]]),
      };
      return plan({ pvc: "shop/a", replace }, view).steps.length > 0;
    });
  assert.deepEqual(restoredStates(false), ["missing"]);
  assert.deepEqual(restoredStates(true), ["ok", "missing", "moved", "unreadable"]);
  assert.equal(placements(plan({ pvc: "shop/a" }, { claims: original.claims })), "shop/a@new1");
});

test("a replicated volume is restored as a local image with a new id and a primary", () => {
  const replicated = { ...local, parameters: { replicas: "2" } };
  const [step] = plan({ pvc: "shop/a" }, { classes: [replicated] }).steps;
  const { metadata, spec } = restoredVolume(step!, claim("a"), "fresh", {
    sizeBytes: 100,
  } as VolumeInfo) as PersistentVolume;
  assert.deepEqual(localParametersOf(replicated, step!.shouldReplicate), { enforcement: "image" });
  assert.deepEqual(
    [metadata.name, spec.csi?.volumeHandle, metadata.annotations?.[primaryAnnotation]],
    ["pv-a", "new1/fresh", "new1"],
  );
});

test("a converted volume stays replicated, unless a class is requested", () => {
  const converted = volume("a", "new1");
  converted.metadata.annotations = { [primaryAnnotation]: "new1" };
  const view = { claims: [claim("a")], volumes: [converted] };
  const flags = { pvc: "shop/a", replace: true };
  const classes = [
    local,
    { ...local, metadata: { name: "replicated", uid: "2" }, parameters: { replicas: "2" } },
  ];
  assert.match(plan(flags, view).problems.join(), /trivet enable replicated-storage/);
  assert.equal(plan(flags, { ...view, classes }).steps[0]?.shouldReplicate, true);
  const [step] = plan({ ...flags, storageClass: "local" }, view).steps;
  assert.equal(step?.shouldReplicate, false);
  const { metadata } = restoredVolume(step, claim("a"), "fresh", { sizeBytes: 100 } as VolumeInfo);
  assert.equal(metadata.annotations?.[primaryAnnotation], undefined);
});

test("a volume is enlarged if its files need that", () => {
  const sizeFor = (minVolumeBytes: number) =>
    plan({ pvc: "shop/a" }, {}, { volumes: [{ ...manifest.volumes[0]!, minVolumeBytes }], omitted: [] })
      .steps[0]?.sizeBytes;
  assert.deepEqual([50, 500, 5000].map(sizeFor), [100, 500, undefined]);
});

test("a PVC does not get the policy Delete back, because it may have been retained after the backup", () => {
  const from = { volumes: [{ ...manifest.volumes[0]!, reclaimPolicy: "Delete" }], omitted: [] };
  const policyFor = (flags: RestoreFlags) => {
    const [step] = plan({ pvc: "shop/a", ...flags }, {}, from).steps;
    const restored = restoredVolume(step!, claim("a"), "fresh", { sizeBytes: 100 } as VolumeInfo);
    return (restored as PersistentVolume).spec.persistentVolumeReclaimPolicy;
  };
  assert.deepEqual([{}, { as: "shop/copy" }].map(policyFor), ["Retain", "Delete"]);
});

test("mistaken flags restore nothing", () => {
  for (const flags of [
    {},
    { all: true, pvc: "a/b" },
    { pvc: "a" },
    { all: true, as: "a/b" },
    { all: true, node: "a=" },
    { pvc: "a/b", size: "big" },
  ])
    assert.throws(() => parseRestoreRequest(flags), RangeError);
  for (const [flags, problem] of [
    [{ namespace: "sho" }, /no volumes in namespace sho/],
    [{ pvc: "shop/z" }, /no PVC shop\/z/],
    [{ all: true, node: "typo" }, /"typo" is not a ready node/],
    [{ all: true, node: "typo=new1" }, /no volume from node "typo"/],
    [{ all: true, storageClass: "typo" }, /no StorageClass "typo"/],
  ] as const) {
    assert.deepEqual(plan(flags).steps, []);
    assert.match(plan(flags).problems[0] ?? "", problem);
  }
});

test("a volume that was converted from any type of class is restored as a preallocated image", () => {
  for (const [key, value] of Object.entries({ volumeGroup: "disks", overcommit: "2", enforcement: "quota" }))
    assert.deepEqual(localParametersOf({ ...local, parameters: { [key]: value } }, true), {
      enforcement: "image",
    });
});

test("a volume is restored within its class's allowedTopologies, unless a node is requested", () => {
  const nodes = [
    node("new1"),
    { ...node("new2"), metadata: { name: "new2", uid: "2", labels: { disk: "ssd" } } },
  ];
  const allowedTopologies = [{ matchLabelExpressions: [{ key: "disk", values: ["ssd"] }] }];
  const view = { nodes, classes: [{ ...local, allowedTopologies }] };
  assert.equal(placements(plan({ pvc: "shop/a" }, view)), "shop/a@new2");
  assert.equal(placements(plan({ pvc: "shop/a", node: "new1" }, view)), "shop/a@new1");
});

test("an expansion that never succeeded does not enlarge a restored volume", () => {
  const stuck = claim("a");
  stuck.spec.resources = { requests: { storage: "900Ti" } };
  stuck.status.capacity = { storage: "100" };
  assert.equal(selectVolumes({ ...original, claims: [stuck] }).sources[0]?.description.request, "100");
  assert.equal(plan({ pvc: "shop/a" }, { claims: [stuck] }).steps[0]?.sizeBytes, 100);
});

test("backups and the trash skip a pod's ephemeral volume, but no other PVC that the pod owns", () => {
  const skips = (name: string, controller: boolean): boolean[] => {
    const owned = claim(name);
    owned.metadata.ownerReferences = [{ apiVersion: "v1", kind: "Pod", name: "db", uid: "db", controller }];
    const { omitted } = selectVolumes({ ...original, claims: [owned], volumes: [volume(name, "old1")] });
    return [omitted.length > 0, Object.keys(trashAnnotationsOf(owned)).length > 0];
  };
  assert.deepEqual(skips("db-scratch", true), [true, true]);
  assert.deepEqual([...skips("db-data", false), ...skips("data-db", true)], [false, false, false, false]);
});
