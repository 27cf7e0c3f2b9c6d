import assert from "node:assert/strict";
import { test } from "node:test";

import type { Timer } from "#lib/base/ports.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { withSharedTimers } from "./shared-timers.ts";

test("tasks with one interval run together, never late, and stop independently", async () => {
  const clock = new SimulatedClock();
  const startMs = clock.monotonicMs();
  const runUntil = (ms: number) => clock.runUntil(startMs + ms, () => 0);
  const repeat = (intervalMs: number) => {
    const shared = withSharedTimers(clock);
    const task: { runsMs: number[]; timer?: Timer } = { runsMs: [] };
    const run = (): void => {
      task.runsMs.push(clock.monotonicMs() - startMs);
      task.timer?.cancel();
      task.timer = shared.setTimer(intervalMs, run);
    };
    run();
    return task;
  };
  const first = repeat(500);
  await runUntil(200);
  const [second, slower] = [repeat(500), repeat(900)];
  await runUntil(1200);
  first.timer!.cancel();
  await runUntil(1700);
  second.timer!.cancel();
  await runUntil(2400);
  assert.deepEqual(first.runsMs, [0, 500, 1000]);
  assert.deepEqual(second.runsMs, [200, 500, 1000, 1500]);
  assert.deepEqual(slower.runsMs, [200, 1100, 2000]);
});
