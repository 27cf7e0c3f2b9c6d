import assert from "node:assert/strict";
import { test } from "node:test";
import { fencingAnnotation } from "#kube/contracts/fencing.ts";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { pods } from "#kube/kinds/resources.ts";
import type { Pod } from "../types.ts";
import { PodHandover } from "./handover.ts";

const owners = {
  "db-0": "StatefulSet",
  "spared-0": "StatefulSet",
  "static-0": "Node",
  "bare-0": "",
  web: "ReplicaSet",
};
const names = Object.keys(owners);

/** Fails unless the handover of all pods ends within 16 s. A pod's UID is its name. */
async function shutDown({
  hasFencing = true,
  taintedAfterMs = 0,
  hasStopped = true,
  canUnmount = true,
  api = new TestApi(),
}) {
  const { client } = api;
  const clock = new SimulatedClock();
  const taintedAtMs = clock.monotonicMs() + taintedAfterMs;
  const all: Pod[] = [];
  for (const [name, kind] of Object.entries(owners)) {
    const ownerReferences = kind ? [{ apiVersion: "v1", kind, name, uid: name, controller: true }] : [];
    const metadata = { name, uid: name, namespace: "default", ownerReferences };
    all.push(
      api.put<Pod>("pods", {
        metadata,
        spec: { nodeName: "n1", containers: [], terminationGracePeriodSeconds: 30 },
      }),
    );
  }
  const unmounted: string[] = [];
  const taint = { key: "node.kubernetes.io/not-ready", effect: "NoSchedule" };
  const handover = new PodHandover({
    client,
    clock,
    logger: silentLogger,
    recorder: createEventRecorder({ client, clock, logger: silentLogger, component: "kubelet" }),
    node: () => ({
      metadata: { name: "n1", uid: "1", annotations: hasFencing ? { [fencingAnnotation]: "spared-0" } : {} },
      spec: { taints: clock.monotonicMs() >= taintedAtMs ? [taint] : [] },
    }),
    releaseVolumes: async (uid) => (canUnmount ? void unmounted.push(uid) : new Promise(() => {})),
    hasStopped: () => hasStopped,
  });
  let hasEnded = false;
  void handover
    .prepare(all)
    .then(() => Promise.all(all.map((pod) => handover.handOver(pod))))
    .then(() => (hasEnded = true));
  await clock.runUntil(clock.monotonicMs() + 16_000, () => 0);
  assert.ok(hasEnded);
  const kept = (await client.list<Pod>(pods)).items.filter(({ metadata }) => !metadata.deletionTimestamp);
  return { deleted: names.filter((name) => !kept.some(({ metadata }) => metadata.name === name)), unmounted };
}

test("all pods unmount, and those that fencing covers and a controller replaces are deleted", async () => {
  assert.deepEqual(await shutDown({ taintedAfterMs: 2000 }), { deleted: ["db-0"], unmounted: names });
});

test("a pod's name is freed only once the pod is terminating, has no process and has unmounted", async (t) => {
  for (const [state, expected] of [
    [{}, [undefined, 0]],
    [{ hasStopped: false }, [undefined]],
    [{ canUnmount: false }, [undefined]],
  ] as const) {
    const api = new TestApi();
    const { mock } = t.mock.method(api.client, "delete");
    await shutDown({ ...state, api });
    assert.deepEqual(
      mock.calls.map((call) => call.arguments[3]?.gracePeriodSeconds),
      expected,
    );
  }
});

test("without fencing, nothing is handed over", async () => {
  assert.deepEqual(await shutDown({ hasFencing: false }), { deleted: [], unmounted: [] });
});

test("a pod stays if its replacement could be scheduled on the same node", async () => {
  assert.deepEqual(await shutDown({ taintedAfterMs: Infinity }), { deleted: [], unmounted: names });
});

test("an API server that hangs does not block the shutdown", async () => {
  const api = new TestApi();
  api.client.delete = () => new Promise<never>(() => {});
  assert.deepEqual(await shutDown({ api }), { deleted: [], unmounted: names });
});
