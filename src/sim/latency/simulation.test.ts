import assert from "node:assert/strict";
import { test } from "node:test";
import { conditions, events, simulateLatency } from "./simulation.ts";

const scenarios = Object.keys(conditions).flatMap((condition) =>
  Object.keys(events).map((event) => [condition, event]),
);

for (const [seed, only] of scenarios.entries())
  test(`a leader is elected in time, and no promise expires: ${only.join(", ")}`, () =>
    assert.doesNotReject(
      simulateLatency(seed, { only }),
      `replay with npm run sim -- --kind latency --only ${only.join()} --seed ${seed} --trace`,
    ));

test("a fast cluster fails over within one election timeout, and reports no slow disk", async () => {
  for (let seed = 1; seed <= 3; seed++) {
    const { electionMs, flushMs } = await simulateLatency(seed, { only: ["fast", "earlyPowerLoss"] });
    assert.ok(electionMs < 1000, `seed ${seed}: ${electionMs} ms`);
    assert.equal(Math.max(...flushMs), 0);
  }
});

test("status has the flush time of every member", async () => {
  const { flushMs } = await simulateLatency(1, { only: ["slowDisks", "coldStart"] });
  assert.deepEqual(new Set(flushMs.map((ms) => Math.round(ms / 1000))), new Set([2]));
});
