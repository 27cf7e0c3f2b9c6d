import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

/** Allocates buffers of 1 MiB, each of which lives for `lifetime` allocations. Returns their peak size in MiB. */
function peakMib(lifetime: number, reportedBytes: number, total = 64): number {
  const script = `
    const { collectAfterLargeValue } = await import(${JSON.stringify(new URL("./buffer-collection.ts", import.meta.url))});
    const live = [];
    let peak = 0;
    for (let count = 0; count < ${total}; count++) {
      live[count % ${lifetime}] = Buffer.allocUnsafeSlow(1 << 20);
      collectAfterLargeValue(${reportedBytes});
      await new Promise(setImmediate);
      peak = Math.max(peak, process.memoryUsage().arrayBuffers);
    }
    console.log(peak >> 20);
  `;
  // Without the second flag, the result would depend on when a background thread runs.
  const flags = ["--expose-gc", "--no-concurrent-array-buffer-sweeping", "--no-warnings"];
  return Number(execFileSync(process.execPath, [...flags, "--input-type=module", "-e", script]).toString());
}

test("the dead copies of large values are freed early, also after they have reached the old generation", () => {
  assert.ok(peakMib(1, 1 << 20) < 10);
  assert.ok(peakMib(6, 1 << 20) < 30);
});

test("a long transfer holds more dead copies, but not more with its length", () => {
  assert.ok(peakMib(12, 1 << 20, 600) < 80);
});

test("small values cause no collection", () => {
  assert.ok(peakMib(1, 100_000) > 30);
});
