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

test("after its first second, a burst of any size causes two calls a second", async () => {
  for (const perStep of [1, 10]) {
    const { state, advance, change } = start();
    for (let step = 0; step < 200; step++) {
      for (let each = 0; each < perStep; each++) change(`${step}/${each}`);
      await advance(20);
      if (step === 49) assert.deepEqual([state.calls, state.delayMaxMs], [50 * perStep, 0]);
    }
    await advance(500);
    assert.deepEqual(state, { calls: 50 * perStep + 6, pendingSinceMs: Infinity, delayMaxMs: 500 });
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
