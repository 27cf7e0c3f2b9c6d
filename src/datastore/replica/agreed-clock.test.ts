import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { AgreedClock } from "./agreed-clock.ts";
import { ManualWorld } from "./manual-world.test-support.ts";

test("whichever clock of three jumps, every replica dates each write correctly", async () => {
  const offsets = fc.constantFrom(0, 3000, -3000, -600_000, 86_400_000);
  const steps = fc.array(fc.record({ offsetMs: offsets, writer: fc.nat(2) }), { minLength: 4, maxLength: 8 });
  const property = fc.property(fc.nat(2), steps, async (faulty, writes) => {
    const world = new ManualWorld();
    world.bootstrap();
    await world.until(() => world.leader() === 0, "a leader");
    for (const _ of [1, 2]) await world.join();
    await world.until(() => world.roles() === "voter voter voter", "three voters");
    const expected: number[] = [];
    for (const { offsetMs, writer } of writes) {
      await world.run(2000);
      world.clockOffsetsMs.set(faulty, offsetMs);
      expected.push(world.clock.nowMs());
      const put = { type: "put", key: "/a", value: Buffer.of() } as const;
      await world.during(world.node(writer).replica.transact({ compare: [], success: [put], failure: [] }));
    }
    await world.run(1000);
    for (const at of [0, 1, 2]) {
      const errorsMs = world
        .node(at)
        .replica.store.revisionTimes()
        .map(({ timeMs }, index) => Math.abs(timeMs - expected[index]!));
      assert.equal(errorsMs.filter((each) => each < 100).length, writes.length);
    }
  });
  await fc.assert(property, { numRuns: 12 });
});

test("one other clock, or reports that were delayed, change no timestamp", async () => {
  const world = new ManualWorld();
  const agreed = new AgreedClock(world.clock);
  agreed.record(2, world.clock.nowMs() + 60_000);
  assert.equal(agreed.correct(123), 123);
  await world.run(11_000);
  for (const delayMs of [0, 2000]) for (const id of [2, 3]) agreed.record(id, world.clock.nowMs() - delayMs);
  assert.equal(agreed.correct(123), world.clock.nowMs());
});
