import assert from "node:assert/strict";
import { test } from "node:test";
import { skippingClock } from "#lib/testing/clocks.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { awaitRuntime } from "./await-runtime.ts";

/** Fails the first `calls` calls, as containerd 1.6 does before its CRI plugin has loaded. */
function loading(calls: number): { conditions(): Promise<never[]>; callCount: number } {
  return {
    callCount: 0,
    conditions() {
      this.callCount++;
      if (this.callCount <= calls)
        return Promise.reject(new Error("2 UNKNOWN: server is not initialized yet"));
      return Promise.resolve([]);
    },
  };
}

test("waits for a runtime that is still loading", async () => {
  const runtime = loading(100);
  await awaitRuntime(() => runtime.conditions(), skippingClock(), silentLogger);
  assert.equal(runtime.callCount, 101);
});

test("times out with the runtime's error if it never loads", async () => {
  const runtime = loading(Infinity);
  await assert.rejects(
    awaitRuntime(() => runtime.conditions(), skippingClock(), silentLogger),
    /60 s.*not initialized yet/,
  );
});
