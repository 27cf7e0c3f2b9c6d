/** Tests the binding of PVCs and PVs, and the events of ephemeral volumes, through the objects that result. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import { nodes, persistentVolumeClaims, persistentVolumes, pods } from "#kube/kinds/resources.ts";
import type { PersistentVolume, PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import { World } from "../transcript.test-support.ts";
import { desiredAttachmentsOf } from "./desired-attachments.ts";
import { ephemeralVolumeController } from "./ephemeral-volume.ts";
import { volumeBinderController } from "./volume-binder.ts";

interface Parts {
  metadata?: object;
  spec?: object;
  status?: object;
}

const claimRef = { namespace: "default", name: "data", uid: "data" };
const accessModes = ["ReadWriteOnce"];
const completed = { annotations: { "pv.kubernetes.io/bind-completed": "yes" } };
const terminating = { deletionTimestamp: "2026-01-01T00:00:00Z" };

class Fixture extends World {
  constructor(volume: Parts, claim: Parts = {}) {
    super();
    this.put(persistentVolumes, {
      metadata: { name: "disk", ...volume.metadata },
      spec: {
        accessModes,
        capacity: { storage: "2Gi" },
        persistentVolumeReclaimPolicy: "Retain",
        ...volume.spec,
      },
      status: { phase: "Available", ...volume.status },
    });
    this.put(persistentVolumeClaims, {
      metadata: { ...claimRef, ...claim.metadata },
      spec: { accessModes, resources: { requests: { storage: "1Gi" } }, ...claim.spec },
      status: { phase: "Pending", ...claim.status },
    });
  }

  get volume(): PersistentVolume {
    return this.list(persistentVolumes)[0]!;
  }

  get claim(): PersistentVolumeClaim {
    return this.list(persistentVolumeClaims)[0]!;
  }

  sync(key = "default/data"): string {
    return this.run(volumeBinderController, key).join("\n");
  }
}

test("an unsuitable PV is not chosen, and a PVC that names it is told why", () => {
  for (const [volume, problem] of [
    [{ metadata: terminating }, 'the volume is marked for deletion "disk"'],
    [{ spec: { capacity: { storage: "1Mi" }, storageClassName: "other" } }, "requested PV is too small"],
    [{ spec: { storageClassName: "other" } }, "storageClassName does not match"],
    [{ spec: { volumeAttributesClassName: "gold" } }, "volumeAttributesClassName does not match"],
    [{ spec: { volumeMode: "Block" } }, "incompatible volumeMode"],
    [{ spec: { accessModes: ["ReadOnlyMany"] } }, "incompatible accessMode"],
  ] as const) {
    assert.match(new Fixture(volume).sync(), /^event Normal FailedBinding[^\n]*$/);
    assert.equal(
      new Fixture(volume, { spec: { volumeName: "disk" } }).sync(),
      `event Warning VolumeMismatch: Cannot bind to requested volume "disk": ${problem}`,
    );
  }
});

test("a PV must be available and match the selector, unless it is reserved for the PVC or named by it", () => {
  const phase = (volume: Parts, spec: object = {}): string | undefined => {
    const world = new Fixture(volume, { spec });
    world.sync();
    return world.claim.status.phase;
  };
  const selector = { matchLabels: { tier: "fast" } };
  assert.equal(phase({ status: { phase: "Pending" } }), "Pending");
  assert.equal(phase({ spec: { claimRef: { ...claimRef, uid: "earlier" } } }), "Pending");
  assert.equal(phase({}, { selector }), "Pending");
  assert.equal(phase({ metadata: { labels: selector.matchLabels } }, { selector }), "Bound");
  assert.equal(phase({ spec: { claimRef } }, { selector }), "Bound");
  assert.equal(phase({}, { selector, volumeName: "disk" }), "Bound");
  assert.equal(phase({ spec: { claimRef, capacity: { storage: "1Mi" } } }, { volumeName: "disk" }), "Bound");
});

test("a PVC does not take the named PV from another PVC", () => {
  const world = new Fixture(
    { spec: { claimRef: { ...claimRef, name: "other" } } },
    { spec: { volumeName: "disk" } },
  );
  assert.equal(
    world.sync(),
    'event Warning FailedBinding: volume "disk" already bound to a different claim.',
  );
});

test("a binding resumes after any of its writes fails", () => {
  for (const failing of [1, 2, 3, 4]) {
    const world = new Fixture({});
    let writes = 0;
    world.reject = ({ type }) =>
      type === "update" && ++writes === failing ? new StatusError("Conflict", "stale") : undefined;
    assert.match(world.sync(), /retry: stale/);
    assert.deepEqual([world.volume.status.phase, world.claim.status.phase, writes], ["Bound", "Bound", 5]);
  }
});

test("a lost PVC is bound again when its PV returns", () => {
  const world = new Fixture(
    {},
    { metadata: completed, spec: { volumeName: "disk" }, status: { phase: "Lost" } },
  );
  world.sync();
  assert.deepEqual([world.claim.status.phase, world.volume.spec.claimRef?.uid], ["Bound", "data"]);
});

test("a PV whose PVC chose another is freed, stays reserved or is released", () => {
  const outcome = (annotations: object, spec: object = {}): unknown[] => {
    const world = new Fixture(
      { metadata: { annotations }, spec: { claimRef, ...spec }, status: { phase: "Bound" } },
      { spec: { volumeName: "other" } },
    );
    world.sync("disk");
    return [world.volume.status.phase, world.volume.spec.claimRef];
  };
  assert.deepEqual(outcome({ "pv.kubernetes.io/bound-by-controller": "yes" }), ["Available", undefined]);
  assert.deepEqual(outcome({}), ["Available", { namespace: "default", name: "data" }]);
  assert.deepEqual(
    outcome(
      { "pv.kubernetes.io/provisioned-by": "example.com/disks" },
      { persistentVolumeReclaimPolicy: "Delete" },
    ),
    ["Released", claimRef],
  );
});

test("a PV is not released while only the cache lacks its PVC", () => {
  const world = new Fixture({ spec: { claimRef }, status: { phase: "Bound" } });
  const { claim } = world;
  world.remove(persistentVolumeClaims, "default/data");
  world.reject = ({ type }) => {
    if (type === "get") world.put(persistentVolumeClaims, claim);
  };
  assert.deepEqual(world.runOnce(volumeBinderController, "disk"), ["requeue after 1000 ms"]);
});

test("a lost PVC has no current attributes class", () => {
  const status = { phase: "Bound", currentVolumeAttributesClassName: "gold" };
  const world = new Fixture({}, { metadata: completed, spec: { volumeName: "gone" }, status });
  world.sync();
  assert.deepEqual(world.claim.status, { phase: "Lost" });
});

test("a PV whose file system has yet to grow gives a new PVC its earlier capacity", () => {
  const capacity = (value: string): string | undefined => {
    const world = new Fixture({
      metadata: { annotations: { "volume.alpha.kubernetes.io/pre-resize-capacity": value } },
    });
    world.sync();
    return world.claim.status.capacity?.["storage"];
  };
  assert.deepEqual([capacity("1Gi"), capacity("large")], ["1Gi", "2Gi"]);
});

test("a PV that was provisioned with the wrong volume mode is reported on both objects", () => {
  assert.deepEqual(new Fixture({ spec: { claimRef, volumeMode: "Block" } }).sync("disk").split("\n"), [
    'event Warning VolumeMismatch: Cannot bind PersistentVolume to requested PersistentVolumeClaim "data" due to incompatible volumeMode.',
    'event Warning VolumeMismatch: Cannot bind PersistentVolume "disk" to requested PersistentVolumeClaim due to incompatible volumeMode.',
  ]);
});

test("a failed PV is reclaimed once its policy can be carried out", () => {
  const spec = {
    claimRef: { ...claimRef, uid: "earlier" },
    hostPath: { path: "/tmp/a" },
    persistentVolumeReclaimPolicy: "Delete",
  };
  assert.equal(
    new Fixture({ spec, status: { phase: "Failed" } }).sync("disk"),
    "delete PersistentVolume disk",
  );
});

test("a new unscheduled pod wakes its PVC, whose event then names it", () => {
  const world = new Fixture({});
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  const pod = world.put(pods, {
    metadata: { namespace: "default", name: "p" },
    spec: { containers: [], volumes },
  });
  const keys = volumeBinderController.triggers
    .filter((each) => each.resource === pods && each.when?.(pod, undefined) !== false)
    .flatMap((each) => [...each.keys(pod, world)]);
  assert.deepEqual(keys, ["default/data"]);
});

test("a pod is told why its ephemeral volume has no PVC", () => {
  const world = new Fixture({}, { metadata: { name: "p-v" } });
  const volumes = [{ name: "v", ephemeral: { volumeClaimTemplate: { spec: {} } } }];
  world.put(pods, { metadata: { namespace: "default", name: "p" }, spec: { containers: [], volumes } });
  const event = (): string | undefined => world.runOnce(ephemeralVolumeController, "default/p")[0];
  const prefix = "event Warning FailedBinding: ephemeral volume v:";
  assert.equal(event(), `${prefix} PVC default/p-v was not created for pod default/p (pod is not owner)`);
  world.remove(persistentVolumeClaims, "default/p-v");
  world.reject = ({ type }) => (type === "create" ? new StatusError("Forbidden", "denied") : undefined);
  assert.equal(event(), `${prefix} create PVC p-v: denied`);
});

test("a volume stays attached while the binder restores a claimRef that was removed", () => {
  const attached = (volume: object, metadata: object): number => {
    const csi = { driver: "d", volumeHandle: "h" };
    const world = new Fixture({ spec: { csi, ...volume } }, { metadata, spec: { volumeName: "disk" } });
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    const spec = { nodeName: "n", containers: [], volumes };
    world.put(pods, { metadata: { namespace: "default", name: "p" }, spec });
    return desiredAttachmentsOf(world, "n").size;
  };
  assert.equal(attached({}, completed), 1);
  assert.equal(attached({}, {}), 0);
  assert.equal(attached({ claimRef: { ...claimRef, uid: "other" } }, completed), 0);
});

test("a terminating pod needs its volume only while a container runs or the node uses the volume", () => {
  const attached = (state: object | undefined, volumesInUse: string[] = []): number => {
    const csi = { driver: "d", volumeHandle: "h" };
    const world = new Fixture({ spec: { csi, claimRef } }, { spec: { volumeName: "disk" } });
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    const status: object = { containerStatuses: state ? [{ state }] : [] };
    const metadata = { namespace: "default", name: "p", ...terminating };
    world.put(pods, { metadata, spec: { nodeName: "n", containers: [], volumes }, status });
    world.put(nodes, { metadata: { name: "n" }, status: { volumesInUse } });
    return desiredAttachmentsOf(world, "n").size;
  };
  assert.deepEqual(
    [undefined, { waiting: {} }, { running: {} }].map((state) => attached(state)),
    [0, 0, 1],
  );
  assert.equal(attached(undefined, ["kubernetes.io/csi/d^h"]), 1);
});
