import assert from "node:assert/strict";
import { test } from "node:test";
import type { ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { initialStatus } from "../protocol/verification.ts";
import { VolumeHandover } from "./handover.ts";

/** Starts the shutdown of a node. "a" is the primary and has mounted the volume, and "b" is current too. */
function shutDown(nodeName: "a" | "b", { isShared = false } = {}) {
  const clock = new SimulatedClock();
  const status: ReplicationStatus = {
    ...initialStatus("a"),
    phase: "Degraded",
    current: ["a", "b"],
    copies: [{ node: "a", state: "Primary", epoch: 0, inUse: true }],
  };
  const unmount = (): void => void (status.copies[0]!.inUse = false);
  const exporter = {
    hasClients: isShared,
    isMountedHere: isShared,
    retire: async () => (isShared ? unmount() : undefined),
  };
  const copy = { isShuttingDown: false, isConnected: true, exporter };
  const handover = new VolumeHandover({
    nodeName,
    copies: new Map([["volume", copy]]),
    reconciler: { enqueue() {}, statusOf: () => status },
    clock,
    logger: silentLogger,
  });
  let hasEnded = false;
  void handover
    .retireSecondaries()
    .then(() => handover.finish())
    .then(() => (hasEnded = true));
  const endsWithin = (ms: number) => clock.runUntil(clock.monotonicMs() + ms, () => 0).then(() => hasEnded);
  return { status, copy, unmount, endsWithin };
}

test("a secondary stays until the primary has committed its retirement, which may need its vote", async () => {
  const { status, copy, endsWithin } = shutDown("b");
  assert.ok(copy.isShuttingDown);
  copy.isConnected = false;
  assert.ok(!(await endsWithin(5000)));
  status.current = ["a"];
  assert.ok(await endsWithin(100));
});

test("a secondary lets its primary resume I/O before the shutdown continues", async () => {
  const { status, endsWithin } = shutDown("b");
  Object.assign(status, { epoch: 1, current: ["a"] });
  assert.ok(!(await endsWithin(2000)));
  status.copies[0]!.epoch = 1;
  assert.ok(await endsWithin(100));
});

test("a primary stays until it has reported the unmount, and its peer has caught up", async () => {
  const { status, unmount, endsWithin } = shutDown("a");
  assert.ok(!(await endsWithin(2000)));
  status.current = ["a"];
  unmount();
  assert.ok(!(await endsWithin(2000)));
  status.current = ["a", "b"];
  assert.ok(await endsWithin(100));
});

test("a primary stays until it has made a differing copy stale", async () => {
  const { status, unmount, endsWithin } = shutDown("a");
  status.conditions = [{ type: "CopiesMatch", status: "False" }];
  unmount();
  assert.ok(!(await endsWithin(10_000)));
  status.current = ["a"];
  assert.ok(await endsWithin(100));
});

test("an NFS server stops after its own node has unmounted the volume", async () => {
  const { copy, endsWithin } = shutDown("a", { isShared: true });
  assert.ok(!(await endsWithin(2000)));
  copy.exporter.isMountedHere = false;
  assert.ok(await endsWithin(100));
});

test("an NFS server without a successor outlasts the grace period of its clients", async () => {
  const { status, copy, endsWithin } = shutDown("a", { isShared: true });
  status.phase = "Unavailable";
  copy.exporter.isMountedHere = false;
  assert.ok(!(await endsWithin(35_000)));
  copy.exporter.hasClients = false;
  assert.ok(await endsWithin(100));
});

test("a shutdown ends although no other node responds", async () => {
  assert.ok(await shutDown("a").endsWithin(21_000));
  assert.ok(await shutDown("b").endsWithin(26_000));
  assert.ok(await shutDown("a", { isShared: true }).endsWithin(46_000));
});
