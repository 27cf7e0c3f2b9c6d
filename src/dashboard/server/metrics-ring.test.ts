import assert from "node:assert/strict";
import { test } from "node:test";
import type { Sample } from "./metrics-ring.ts";
import { MetricsRing } from "./metrics-ring.ts";

function fill(ring: MetricsRing, rounds: Record<string, Sample>[]): MetricsRing {
  for (const [round, samples] of rounds.entries()) {
    const atMs = round * 10_000;
    ring.add(atMs, new Map(Object.entries(samples).map(([key, sample]) => [key, { sample, atMs }])));
  }
  return ring;
}

test("counters become rates, a missed sample or a restart leaves a gap, and the oldest samples are overwritten", () => {
  const rounds = [0, 5, undefined, 25, 1].map((cpu) => (cpu === undefined ? {} : { a: { cpu, memory: 7 } }));
  assert.deepEqual(fill(new MetricsRing(4, 9), rounds).seriesOf("a"), {
    times: [10, 20, 30, 40],
    series: { cpu: [0.5, null, 1, null], memory: [7, null, 7, 7] },
  });
});

test("a series can be limited by time, and the latest sample includes rates", () => {
  const ring = fill(
    new MetricsRing(9, 9),
    [0, 5, 10, 30].map((cpu) => ({ a: { cpu, memory: 7 } })),
  );
  assert.deepEqual(ring.seriesOf("a", 10_000).times, [20, 30]);
  assert.deepEqual([ring.latestOf("a"), ring.latestOf("b")], [{ cpu: 2, memory: 7 }, {}]);
});

test("a vanished target is kept until the ring wraps, unless the buffer is full", () => {
  const usage = { memory: 1 };
  assert.deepEqual(fill(new MetricsRing(3, 9), [{ a: usage }, {}, {}]).keys(), ["a"]);
  assert.deepEqual(fill(new MetricsRing(3, 9), [{ a: usage }, {}, {}, {}]).keys(), []);
  assert.deepEqual(fill(new MetricsRing(3, 1), [{ a: usage, b: usage }, { b: usage }]).keys(), ["b"]);
});
