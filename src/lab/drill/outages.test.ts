import assert from "node:assert/strict";
import { test } from "node:test";
import { isMeasurementComplete, outageOf } from "./outages.ts";
import type { Attempt } from "./outages.ts";

/** Each character is one connection: "." succeeded and "x" failed. */
function attempts(pattern: string): Attempt[] {
  return pattern.split("").map((mark, index) => ({ atMs: index * 100, answered: mark === "." }));
}
const healthy = ".".repeat(50);

test("successes from the surviving endpoints do not end an outage", () => {
  assert.deepEqual(outageOf(attempts(`..x....x.x${healthy}`)), {
    outageMs: 1000,
    later: [],
    connections: 60,
    failed: 3,
  });
});

test("failures after a recovery are reported separately", () => {
  const { outageMs, later } = outageOf(attempts(`${healthy}x${healthy}x.x${healthy}`));
  assert.equal(outageMs, 0);
  assert.deepEqual(later, [
    { fromMs: 5000, toMs: 5100, failed: 1 },
    { fromMs: 10_100, toMs: 10_400, failed: 2 },
  ]);
});

test("a Service has recovered only if its latest attempts all succeeded", () => {
  for (const pattern of ["xxx", `x${healthy.slice(1)}`, `x${healthy}xxx`])
    assert.equal(outageOf(attempts(pattern)).outageMs, null, pattern);
});

test("the deadline ends the measurement only for a Service that keeps failing after it", () => {
  assert.ok(!isMeasurementComplete(attempts("xxx....."), 300));
  assert.ok(isMeasurementComplete(attempts("xxxx"), 300));
  assert.ok(isMeasurementComplete(attempts(`xxx${healthy}`), 60_000));
  assert.ok(!isMeasurementComplete(attempts(`${healthy}x`), 5000));
  assert.ok(isMeasurementComplete(attempts(healthy + "x".repeat(101)), 5000));
});
