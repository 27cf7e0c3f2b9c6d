import assert from "node:assert/strict";
import { test } from "node:test";

import type { Clock, Logger } from "#lib/base/ports.ts";
import { Reconciler } from "./reconciler.ts";

const logger: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** A clock that moves only when `advance` is called. */
class ManualClock implements Clock {
  #now = 0;
  #timers: { dueMs: number; callback: () => void }[] = [];

  nowMs(): number {
    return this.#now;
  }

  monotonicMs(): number {
    return this.#now;
  }

  setTimer(delayMs: number, callback: () => void) {
    const timer = { dueMs: this.#now + delayMs, callback };
    this.#timers.push(timer);
    return { cancel: () => void (this.#timers = this.#timers.filter((each) => each !== timer)) };
  }

  async advance(ms: number): Promise<void> {
    this.#now += ms;
    const due = this.#timers.filter((timer) => timer.dueMs <= this.#now);
    this.#timers = this.#timers.filter((timer) => timer.dueMs > this.#now);
    for (const timer of due) timer.callback();
    await new Promise((resolve) => setImmediate(resolve));
  }
}

function start(reconcile: () => Promise<number | void>) {
  const clock = new ManualClock();
  const reconciler = new Reconciler(
    { name: "test", clock, logger, coalesceMs: 20, resyncMs: 1000 },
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
  await clock.advance(20);
  assert.equal(runs, 1);
  await clock.advance(500);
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
  await clock.advance(20);
  reconciler.trigger();
  await clock.advance(100);
  assert.equal(runs, 1);
  gates.shift()!();
  await clock.advance(0);
  await clock.advance(20);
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
  for (let at = 0; at < 200; at++) await clock.advance(10);
  assert.deepEqual(failedAtMs, [20, 220, 620, 1420]);
});

test("the reconciler resyncs periodically until it is closed", async () => {
  let runs = 0;
  const { clock, reconciler } = start(async () => {
    runs++;
  });
  reconciler.trigger();
  await clock.advance(20);
  await clock.advance(1000);
  assert.equal(runs, 2);
  await reconciler.close();
  await clock.advance(5000);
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
  await clock.advance(0);
  assert.deepEqual([runs.length, finished], [2, ["first"]]);
  runs[1]!.resolve();
  await clock.advance(0);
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
  for (let at = 0; at < 30; at++) await clock.advance(100);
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
  for (const ms of [10, 10, 10]) await clock.advance(ms);
  reconciler.resetBackoff();
  await reconciler.runNow();
  await clock.advance(10);
  assert.deepEqual(failures, ["0 false", "10 true", "30 true", "30 false", "40 true"]);
});
