import assert from "node:assert/strict";
import { test } from "node:test";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { LatencyTracker } from "./latency.ts";

/** Returns the tracker of member 1 after it has probed member 2, whose responses take these times. */
async function afterProbing(
  respond: () => Uint8Array,
  delaysMs: number[],
  voters = [1, 2],
): Promise<LatencyTracker> {
  const clock = new SimulatedClock();
  const call = (): Promise<Uint8Array> => clock.sleep(delaysMs.shift() ?? 0).then(respond);
  const tracker = new LatencyTracker({
    id: 1,
    clock,
    call,
    isConnected: (id) => id === 2,
    voters: () => voters,
  });
  tracker.tick([1, 2]);
  await clock.runUntil(4000, () => 0);
  return tracker;
}

const flushing = (flushMs: unknown) => (): Uint8Array => Buffer.from(JSON.stringify({ flushMs }));

test("a probe measures the round trip", async () => {
  const { roundTripMs, flushMs } = await afterProbing(flushing(0), [500, 500]);
  assert.deepEqual([roundTripMs, flushMs], [500, 0]);
});

test("a single late response or a malformed one extends no timeout", async () => {
  assert.equal((await afterProbing(flushing(0), [3000, 1])).commitMs, 1);
  assert.equal((await afterProbing(flushing("slow"), [1])).commitMs, 0);
});

test("a failing disk is reported in full, but extends timeouts only up to a limit, and while it is a member", async () => {
  const tracker = await afterProbing(flushing(60_000), [0]);
  assert.deepEqual([tracker.flushMsOf(2), tracker.commitMs], [60_000, 5000]);
  tracker.tick([1]);
  assert.equal(tracker.commitMs, 0);
});

test("a slow standby may lag, and delays no election", async () => {
  const tracker = await afterProbing(flushing(2000), [0], [1]);
  assert.deepEqual([tracker.replicationMs(2), tracker.flushMs], [4000, 0]);
});
