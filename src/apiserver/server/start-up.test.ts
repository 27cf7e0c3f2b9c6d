import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { StartUp } from "./start-up.ts";

const logger: Logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };

/** A clock that only the test advances. */
class ManualClock implements Clock {
  #now = 0;
  #timers: { atMs: number; callback: () => void }[] = [];
  nowMs = (): number => this.#now;
  monotonicMs = (): number => this.#now;

  setTimer(delayMs: number, callback: () => void): { cancel(): void } {
    const timer = { atMs: this.#now + delayMs, callback };
    this.#timers.push(timer);
    return { cancel: () => void (this.#timers = this.#timers.filter((each) => each !== timer)) };
  }

  async advance(ms: number): Promise<void> {
    const endMs = this.#now + ms;
    for (;;) {
      await new Promise(setImmediate);
      const next = this.#timers.filter((each) => each.atMs <= endMs).sort((a, b) => a.atMs - b.atMs)[0];
      if (next === undefined) break;
      this.#timers = this.#timers.filter((each) => each !== next);
      this.#now = next.atMs;
      next.callback();
    }
    this.#now = endMs;
  }
}

function noLeader(): StatusError {
  return new StatusError("ServiceUnavailable", "no leader");
}

test("a step is retried while there is no leader, and waiting requests time out with the reason", async () => {
  const clock = new ManualClock();
  let hasLeader = false;
  const done: string[] = [];
  const startUp = new StartUp({
    clock,
    logger,
    steps: [
      async () => {
        if (!hasLeader) throw noLeader();
        done.push("first");
      },
      async () => void done.push("second"),
    ],
  });
  const started = startUp.done();
  await clock.advance(10_000);
  const early = startUp.waitWithTimeout();
  const rejected = assert.rejects(early, /the API server is starting: no leader/);
  await clock.advance(2_000);
  await rejected;
  assert.deepEqual(done, []);
  const late = startUp.waitWithTimeout();
  hasLeader = true;
  await clock.advance(1_000);
  await Promise.all([started, late]);
  assert.deepEqual(done, ["first", "second"]);
  await startUp.waitWithTimeout();
});

test("a request is served if a restarted node needs several attempts to find the leader", async () => {
  const clock = new ManualClock();
  const step = () => (clock.monotonicMs() < 9_000 ? Promise.reject(noLeader()) : Promise.resolve());
  const startUp = new StartUp({ clock, logger, steps: [step] });
  await Promise.all([startUp.waitWithTimeout(), clock.advance(9_000)]);
  assert.ok(startUp.isDone);
});

test("a request waits for a slow startup, but not for ever", async () => {
  const [clock, step] = [new ManualClock(), Promise.withResolvers<void>()];
  const startUp = new StartUp({ clock, logger, steps: [() => step.promise] });
  const rejected = assert.rejects(startUp.waitWithTimeout(), /the datastore is being opened/);
  await clock.advance(1_000);
  const served = startUp.waitWithTimeout();
  await clock.advance(9_000);
  await rejected;
  step.resolve();
  await served;
});

test("a permanent error or close() fails the startup", async () => {
  const clock = new ManualClock();
  const broken = new StartUp({ clock, logger, steps: [() => Promise.reject(new RangeError("a bug"))] });
  await assert.rejects(broken.done(), /a bug/);
  const waiting = new StartUp({ clock, logger, steps: [() => Promise.reject(noLeader())] });
  const end = assert.rejects(waiting.done(), /shutting down/);
  await clock.advance(300);
  waiting.close();
  await end;
});

test("a request that is aborted during startup is not served afterwards", async () => {
  const step = Promise.withResolvers<void>();
  const startUp = new StartUp({ clock: new ManualClock(), logger, steps: [() => step.promise] });
  const [first, second] = [new AbortController(), new AbortController()];
  const served = startUp.waitWithSignal(first.signal);
  const aborted = startUp.waitWithSignal(second.signal);
  second.abort(new Error("too late"));
  await assert.rejects(aborted, /too late/);
  step.resolve();
  await served;
  assert.ok(startUp.isDone);
});
