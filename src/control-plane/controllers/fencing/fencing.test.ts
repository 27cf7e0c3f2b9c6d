import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import {
  fencingTaint,
  fencingTimes,
  readFencingPromise,
  withFencingPromise,
} from "#kube/contracts/fencing.ts";
import type { FencingPromise } from "#kube/contracts/fencing.ts";
import { leases, nodes, pods } from "#kube/kinds/resources.ts";
import type { Taint } from "#kube/kinds/types/core-v1.d.ts";
import { podGarbageCollector } from "../nodes/pod-gc.ts";
import { disableFencing, clusterWithFencing, putPod, putReplicatedVolume } from "./cluster.test-support.ts";
import { fencingController } from "./fencing.ts";

const { fencedMs } = fencingTimes;
const namespace = "kube-node-lease";
const unreachable: Taint = { key: "node.kubernetes.io/unreachable", effect: "NoSchedule" };
const untouched = { state: "promised", taints: [], pods: ["db-0", "kept-0", "web"] };
const fenced = { state: "fenced", taints: [fencingTaint.value], pods: ["kept-0", "web"] };

/** Sets up node n1 with the given taints and a promise that covers db-0. */
function setUp(taints: Taint[] = [unreachable], isMissingSinceOutage = false, ready = "Unknown") {
  const world = clusterWithFencing();
  world.put(nodes, {
    metadata: { name: "n1" },
    spec: { taints },
    status: { conditions: [{ type: "Ready", status: ready }] },
  });
  putPod(world, "db-0", "StatefulSet");
  putPod(world, "kept-0", "StatefulSet");
  putPod(world, "web", "ReplicaSet");
  const signals = { isMissingSinceOutage: () => isMissingSinceOutage, onChange: () => () => undefined };
  let controller = fencingController(signals);
  const changeLeader = () => void (controller = fencingController(signals));
  const write = (name: string, state: FencingPromise["state"] = "promised") => {
    const lease = { metadata: { name, namespace }, spec: { renewTime: "2026-01-01T00:00:00.000000Z" } };
    world.put(leases, withFencingPromise(lease, { state, count: world.nowMs, spared: ["kept-0"] }));
    world.run(controller, name);
  };
  const after = (ms: number) => {
    world.nowMs += ms;
    world.run(controller, "n1");
    const all = world.get(nodes, undefined, "n1")?.spec.taints ?? [];
    return {
      state: readFencingPromise(world.get(leases, namespace, "n1")!)?.state,
      taints: all.filter(({ key }) => key === fencingTaint.key).map(({ value }) => value),
      pods: world.list(pods).map(({ metadata }) => metadata.name),
    };
  };
  write("n1");
  return { world, write, after, changeLeader };
}

test("fences a node when its promise expires, regardless of the wall clock, and unfences it when it is clean", () => {
  const { world, after, write } = setUp();
  world.wallClockErrorMs = 3_600_000;
  assert.deepEqual(after(fencedMs - 1), untouched);
  assert.deepEqual(after(1), fenced);
  write("n1", "clean");
  assert.deepEqual(after(0), { ...untouched, pods: fenced.pods });
});

test("a renewal or a leader change restarts the timeout", () => {
  const { after, write, changeLeader } = setUp();
  after(fencedMs - 1);
  write("n1");
  after(fencedMs - 1);
  changeLeader();
  after(0);
  assert.deepEqual(after(fencedMs - 1), untouched);
  assert.deepEqual(after(1), fenced);
});

test("marks the Lease before any other change, and a new leader resumes from there", () => {
  const { world, after, changeLeader } = setUp();
  const rejectActionsOn = (resource: unknown) => {
    world.reject = (action) =>
      "resource" in action && action.resource === resource
        ? new StatusError("Conflict", "too late")
        : undefined;
  };
  rejectActionsOn(leases);
  assert.deepEqual(after(fencedMs), untouched);
  rejectActionsOn(nodes);
  assert.deepEqual(after(0), { ...untouched, state: "fenced" });
  rejectActionsOn(undefined);
  changeLeader();
  assert.deepEqual(after(0), fenced);
});

test("ignores a promise that a renewal of the Lease copied unchanged", () => {
  const { world, after } = setUp();
  world.put(leases, {
    ...world.get(leases, namespace, "n1")!,
    spec: { renewTime: "2026-01-01T00:00:04.000000Z" },
  });
  after(0);
  assert.deepEqual(after(10 * fencedMs), { ...untouched, state: undefined });
});

test("does not fence a node after fencing is disabled", () => {
  const { world, after } = setUp();
  disableFencing(world);
  assert.deepEqual(after(fencedMs), untouched);
});

test("waits five minutes for a node after a site-wide outage", () => {
  const { after } = setUp([unreachable], true);
  assert.deepEqual(after(299_999), untouched);
  assert.deepEqual(after(1), fenced);
});

test("waits only for the promise after a site-wide outage, if a ready node has a current copy of a pod's volume", () => {
  for (const [current, expected] of [
    [["n1"], untouched],
    [["n1", "n2"], fenced],
    [["n2"], fenced],
  ] as const) {
    const { world, after } = setUp([unreachable], true);
    putPod(world, "db-0", "StatefulSet", {
      volumes: [putReplicatedVolume(world, "data", "fenced", [...current])],
    });
    assert.deepEqual([after(fencedMs - 1), after(1)], [untouched, expected]);
  }
});

test("does not fence a node that has just reported but still has its taint and a stale promise", () => {
  for (const ready of ["True", "False"])
    assert.deepEqual(setUp([unreachable], false, ready).after(fencedMs), untouched);
});

test("keeps an out-of-service taint that an administrator added", () => {
  const { after, write } = setUp([unreachable, { ...fencingTaint, value: "nodeshutdown" }]);
  after(fencedMs);
  write("n1", "clean");
  assert.deepEqual(after(0).taints, ["nodeshutdown"]);
});

test("pod GC keeps a spared pod", () => {
  const { world, after } = setUp();
  const kept = world.get(pods, "default", "kept-0")!;
  world.put(pods, { ...kept, metadata: { ...kept.metadata, deletionTimestamp: "2026-01-01T00:00:00Z" } });
  after(fencedMs);
  world.run(podGarbageCollector(), "default/kept-0");
  assert.deepEqual(after(0), fenced);
});
