/** Tests the exact scores for free storage. The scenarios in testdata show only which node wins. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { asStored, kindOf } from "#control-plane/controllers/scenario.test-support.ts";
import { World } from "#control-plane/controllers/transcript.test-support.ts";
import { SchedulerCache } from "#control-plane/manager/scheduler-cache.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { nodes, persistentVolumeClaims, pods } from "#kube/kinds/resources.ts";
import { schedule } from "./schedule.ts";
import { freeStorageScore } from "./volume-filters.ts";

/** Scores nodes a and b for a pod that uses every PVC, and names the winner. */
function scores(objects: KubeObject[]) {
  const world = new World();
  const driver = { kind: "CSIDriver", metadata: { name: "disks" }, spec: { storageCapacity: true } };
  const classes = ["fast", "slow"].map((name) => ({
    kind: "StorageClass",
    metadata: { name },
    provisioner: "disks",
    volumeBindingMode: "WaitForFirstConsumer",
  }));
  for (const object of [driver, ...classes, ...objects])
    world.put(kindOf(object.kind!).resource, asStored(object, world.nowMs));
  for (const name of ["a", "b"]) {
    world.put(nodes, {
      metadata: { name, labels: { node: name } },
      status: { allocatable: { pods: "1" } },
    });
  }
  const volumes = world
    .list(persistentVolumeClaims)
    .map(({ metadata: { name } }) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const pod = world.put(pods, {
    metadata: { namespace: "default", name: "p" },
    spec: { containers: [{ name: "c", image: "i" }], volumes },
  });
  const snapshot = new SchedulerCache(world).snapshot(pod);
  const decision = schedule(pod, snapshot, () => 0);
  return [
    freeStorageScore.score(pod, snapshot.nodes, snapshot),
    decision.type === "bind" && decision.nodeName,
  ];
}

function claim(name: string, storageClassName = "fast"): KubeObject {
  const spec = { storageClassName, resources: { requests: { storage: "10Gi" } } };
  return { kind: "PersistentVolumeClaim", metadata: { name }, spec };
}

function pool(node: string, capacity: string | undefined, more: object = {}): KubeObject {
  const metadata = { name: `${node}-${capacity}` };
  return {
    kind: "CSIStorageCapacity",
    metadata,
    storageClassName: "fast",
    nodeTopology: { matchLabels: { node } },
    capacity,
    ...more,
  };
}

function volume(node: string, storage: string): KubeObject {
  const nodeSelectorTerms = [{ matchExpressions: [{ key: "node", operator: "In", values: [node] }] }];
  const spec = {
    storageClassName: "fast",
    capacity: { storage },
    nodeAffinity: { required: { nodeSelectorTerms } },
  };
  return {
    kind: "PersistentVolume",
    metadata: { name: `${node}-${storage}` },
    spec,
    status: { phase: "Available" },
  };
}

test("new volumes prefer the node on which they leave the most capacity", () => {
  const pools = () => [pool("a", "20Gi"), pool("b", "15Gi"), pool("b", "100Gi")];
  assert.deepEqual(scores([...pools(), claim("x")]), [[50, 90], "b"]);
  assert.deepEqual(scores([...pools(), claim("x"), claim("y")]), [[0, 80], "b"]);
  assert.deepEqual(scores(pools()), [undefined, "a"]);
  const slow = ["a", "b"].map((node) => pool(node, "40Gi", { storageClassName: "slow" }));
  assert.deepEqual(scores([...pools(), ...slow, claim("x"), claim("y", "slow")]), [[63, 83], "b"]);
});

test("the smallest fitting volume of each node counts, instead of its capacity", () => {
  const volumes = [volume("a", "10Gi"), volume("a", "80Gi"), volume("b", "40Gi")];
  assert.deepEqual(scores([...volumes, pool("a", "100Gi"), claim("x")]), [[0, 75], "b"]);
});

test("a node that reports only a maximum volume size fits, and scores nothing", () => {
  assert.deepEqual(scores([pool("b", undefined, { maximumVolumeSize: "50Gi" }), claim("x")]), [[0, 0], "b"]);
});
