import assert from "node:assert/strict";
import { test } from "node:test";

import { ManualClock } from "#lib/testing/clocks.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { Reconciler } from "./reconciler.ts";

/** Also lets the runs that became due proceed. */
async function advance(clock: ManualClock, ms: number): Promise<void> {
  clock.advance(ms);
  await new Promise(setImmediate);
}

function start(reconcile: () => Promise<number | void>) {
  const clock = new ManualClock();
  const reconciler = new Reconciler(
    { name: "test", clock, logger: silentLogger, coalesceMs: 20, resyncMs: 1000 },
    reconcile,
  );
  return { clock, reconciler };
}

test("several triggers are coalesced into one run", async () => {
  let runs = 0;
  const { clock, reconciler } = start(async () => {
    runs++;
  });
  for (let at = 0; at < 5; at++) reconciler.trigger();
  await advance(clock, 20);
  assert.equal(runs, 1);
  await advance(clock, 500);
  assert.equal(runs, 1);
});

test("a trigger during a run causes one more run, without overlap", async () => {
  let runs = 0;
  const gates: (() => void)[] = [];
  const { clock, reconciler } = start(() => {
    runs++;
    return new Promise((resolve) => gates.push(resolve));
  });
  reconciler.trigger();
  await advance(clock, 20);
  reconciler.trigger();
  await advance(clock, 100);
  assert.equal(runs, 1);
  gates.shift()!();
  await advance(clock, 0);
  await advance(clock, 20);
  assert.equal(runs, 2);
  gates.shift()!();
});

test("a failed run is retried with backoff", async () => {
  const failedAtMs: number[] = [];
  const { clock, reconciler } = start(async () => {
    failedAtMs.push(clock.nowMs());
    throw new Error("no");
  });
  reconciler.trigger();
  for (let at = 0; at < 200; at++) await advance(clock, 10);
  assert.deepEqual(failedAtMs, [20, 220, 620, 1420]);
});

test("the reconciler resyncs periodically until it is closed", async () => {
  let runs = 0;
  const { clock, reconciler } = start(async () => {
    runs++;
  });
  reconciler.trigger();
  await advance(clock, 20);
  await advance(clock, 1000);
  assert.equal(runs, 2);
  await reconciler.close();
  await advance(clock, 5000);
  assert.equal(runs, 2);
});

test("runNow skips the backoff, and resolves after a run that started after the call", async () => {
  const runs: PromiseWithResolvers<void>[] = [];
  const { clock, reconciler } = start(() => runs[runs.push(Promise.withResolvers()) - 1]!.promise);
  const finished: string[] = [];
  for (const name of ["first", "second", "third"]) void reconciler.runNow().then(() => finished.push(name));
  void reconciler.whenIdle().then(() => finished.push("idle"));
  assert.equal(runs.length, 1);
  runs[0]!.reject(new Error("no"));
  await advance(clock, 0);
  assert.deepEqual([runs.length, finished], [2, ["first"]]);
  runs[1]!.resolve();
  await advance(clock, 0);
  assert.deepEqual([runs.length, finished], [2, ["first", "second", "third", "idle"]]);
});

test("a run that requests another one before its first await does not overlap with it", async () => {
  const steps: string[] = [];
  const { reconciler } = start(async () => {
    if (steps.push("start") === 1) void reconciler.runNow();
    await Promise.resolve();
    steps.push("end");
  });
  void reconciler.runNow();
  await reconciler.whenIdle();
  assert.deepEqual(steps, ["start", "end", "start", "end"]);
});

test("a run can choose the time of the next run", async () => {
  const delaysMs = [0, 300, Infinity];
  const ranAtMs: number[] = [];
  const { clock, reconciler } = start(async () => delaysMs[ranAtMs.push(clock.nowMs()) - 1]);
  void reconciler.runNow();
  await reconciler.whenIdle();
  for (let at = 0; at < 30; at++) await advance(clock, 100);
  assert.deepEqual(ranAtMs, [0, 0, 300]);
});

test("closing releases the callers of a run that has not started", async () => {
  let runs = 0;
  const { reconciler } = start(async () => {
    runs++;
  });
  await Promise.all([reconciler.runNow(), reconciler.runNow(), reconciler.close()]);
  await reconciler.runNow();
  assert.equal(runs, 1);
});

test("the backoff can be chosen and reset, and a repeated error is marked", async () => {
  const clock = new ManualClock();
  const failures: string[] = [];
  const onFailure = (_: unknown, isRepeat: boolean) => failures.push(`${clock.nowMs()} ${isRepeat}`);
  const reconciler = new Reconciler({ clock, backoff: { initialMs: 10, maxMs: 1000 }, onFailure }, () =>
    Promise.reject(new Error(failures.length < 3 ? "no" : "other")),
  );
  await reconciler.runNow();
  for (const ms of [10, 10, 10]) await advance(clock, ms);
  reconciler.resetBackoff();
  await reconciler.runNow();
  await advance(clock, 10);
  assert.deepEqual(failures, ["0 false", "10 true", "30 true", "30 false", "40 true"]);
});
