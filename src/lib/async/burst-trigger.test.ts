import assert from "node:assert/strict";
import { test } from "node:test";

import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { BurstTrigger } from "./burst-trigger.ts";

function start() {
  const clock = new SimulatedClock();
  const state = { calls: 0, pendingSinceMs: Infinity, delayMaxMs: 0 };
  const burst = new BurstTrigger(clock, () => {
    state.calls++;
    state.delayMaxMs = Math.max(state.delayMaxMs, clock.monotonicMs() - state.pendingSinceMs);
    state.pendingSinceMs = Infinity;
  });
  const advance = (ms: number) => clock.runUntil(clock.monotonicMs() + ms, () => 0);
  const change = (key: string): void => {
    state.pendingSinceMs = Math.min(state.pendingSinceMs, clock.monotonicMs());
    burst.trigger(key);
  };
  return { state, advance, change };
}

test("the calls in a burst depend on its length, not on its size, and no change waits over half a second", async () => {
  for (const perStep of [1, 10]) {
    const { state, advance, change } = start();
    for (let step = 0; step < 200; step++) {
      for (let each = 0; each < perStep; each++) change(`${step}/${each}`);
      await advance(20);
    }
    await advance(500);
    assert.deepEqual(state, { calls: 5 + 8, pendingSinceMs: Infinity, delayMaxMs: 500 });
    change("after the burst");
    assert.equal(state.pendingSinceMs, Infinity);
  }
});

test("the changes of a few objects are never delayed", async () => {
  const { state, advance, change } = start();
  for (let step = 0; step < 100; step++) {
    change(String(step % 3));
    await advance(20);
  }
  assert.deepEqual([state.calls, state.delayMaxMs], [100, 0]);
});
