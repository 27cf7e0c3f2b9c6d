import assert from "node:assert/strict";
import { test } from "node:test";
import type { PullProgress } from "./pull-lease.ts";
import { PullWatchdog } from "./pull-watchdog.ts";

/** Samples a pull every second, for a day or until it stalls. */
function watch(sample: (seconds: number) => Partial<PullProgress> | undefined) {
  const watchdog = new PullWatchdog(90_000);
  const base: PullProgress = { phase: "downloading", receivedBytes: 0, totalBytes: 2 ** 30, nodeBytes: 0 };
  const reports = new Map<number, string>();
  for (let seconds = 0; seconds < 86_400; seconds++) {
    const progress = sample(seconds);
    const { isStalled, report } = watchdog.observe(seconds * 1000, progress && { ...base, ...progress });
    if (isStalled) return { stalledAt: seconds, reports };
    if (report) reports.set(seconds, report);
  }
  return { stalledAt: undefined, reports };
}

test("a pull that advances has no time limit, and reports less and less often", () => {
  const { stalledAt, reports } = watch((seconds) => ({ receivedBytes: seconds * 10_240 }));
  assert.equal(stalledAt, undefined);
  assert.deepEqual([...reports.keys()].slice(0, 8), [10, 30, 70, 150, 310, 630, 1230, 1830]);
  assert.equal(reports.get(1230), "12.0 MiB of 1024.0 MiB (1%)");
});

test("a silent registry stalls a pull, even while other pulls advance", () => {
  assert.equal(watch(() => undefined).stalledAt, 90);
  assert.equal(
    watch((seconds) => ({ receivedBytes: Math.min(seconds, 50), nodeBytes: seconds })).stalledAt,
    140,
  );
});

test("unpacking, or waiting behind downloads that advance, is not a stall", () => {
  assert.equal(watch(() => ({ phase: "unpacking" })).stalledAt, undefined);
  assert.equal(watch((seconds) => ({ phase: "waiting", nodeBytes: Math.min(seconds, 500) })).stalledAt, 590);
});
