import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { Lazy, startOnDemand } from "./on-demand.ts";
import { systemClock } from "./system-clock.ts";

function failingOnce<T>(value: T): () => Promise<T> {
  let attempts = 0;
  return async () => {
    assert.ok(++attempts <= 2, "a result is kept");
    if (attempts === 1) throw new Error("too many open files");
    return value;
  };
}

test("a lazy value keeps its result, but not a failure", async () => {
  const lazy = new Lazy(failingOnce(7));
  assert.equal(lazy.get(), lazy.requested);
  await assert.rejects(lazy.get(), /too many open files/);
  assert.equal(lazy.requested, undefined);
  assert.deepEqual([await lazy.get(), await lazy.get()], [7, 7]);
});

test("a component starts once it is needed, and a failed start is retried without another trigger", async (t) => {
  const calls: string[] = [];
  let isNeeded = false;
  const start = t.mock.fn(failingOnce({ close: () => calls.push("close") }));
  const { trigger, close } = startOnDemand({
    name: "starting",
    clock: systemClock,
    logger: silentLogger,
    isNeeded: () => isNeeded,
    start,
    refresh: () => void calls.push("refresh"),
  });
  trigger();
  assert.equal(start.mock.callCount(), 0);
  isNeeded = true;
  trigger();
  await until(() => calls.length > 0, "the second attempt");
  await close();
  assert.deepEqual(calls, ["refresh", "close"]);
});
