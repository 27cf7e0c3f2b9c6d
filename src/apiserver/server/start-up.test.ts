import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { StartUp } from "./start-up.ts";

function advance(clock: SimulatedClock, ms: number): Promise<void> {
  return clock.runUntil(clock.monotonicMs() + ms, () => 0);
}

function noLeader(): StatusError {
  return new StatusError("ServiceUnavailable", "no leader");
}

test("a step is retried while there is no leader, and waiting requests time out with the reason", async () => {
  const clock = new SimulatedClock();
  let hasLeader = false;
  const done: string[] = [];
  const startUp = new StartUp({
    clock,
    logger: silentLogger,
    steps: [
      async () => {
        if (!hasLeader) throw noLeader();
        done.push("first");
      },
      async () => void done.push("second"),
    ],
  });
  const started = startUp.done();
  await advance(clock, 10_000);
  const early = startUp.waitWithTimeout();
  const rejected = assert.rejects(early, /the API server is starting: no leader/);
  await advance(clock, 2_000);
  await rejected;
  assert.deepEqual(done, []);
  const late = startUp.waitWithTimeout();
  hasLeader = true;
  await advance(clock, 1_000);
  await Promise.all([started, late]);
  assert.deepEqual(done, ["first", "second"]);
  await startUp.waitWithTimeout();
});

test("a request is served if a restarted node needs several attempts to find the leader", async () => {
  const clock = new SimulatedClock();
  const step = () => (clock.monotonicMs() < 9_000 ? Promise.reject(noLeader()) : Promise.resolve());
  const startUp = new StartUp({ clock, logger: silentLogger, steps: [step] });
  await Promise.all([startUp.waitWithTimeout(), advance(clock, 9_000)]);
  assert.ok(startUp.isDone);
});

test("a request waits for a slow startup, but not for ever", async () => {
  const [clock, step] = [new SimulatedClock(), Promise.withResolvers<void>()];
  const startUp = new StartUp({ clock, logger: silentLogger, steps: [() => step.promise] });
  const rejected = assert.rejects(startUp.waitWithTimeout(), /the datastore is being opened/);
  await advance(clock, 1_000);
  const served = startUp.waitWithTimeout();
  await advance(clock, 9_000);
  await rejected;
  step.resolve();
  await served;
});

test("a permanent error or close() fails the startup", async () => {
  const clock = new SimulatedClock();
  const broken = new StartUp({
    clock,
    logger: silentLogger,
    steps: [() => Promise.reject(new RangeError("a bug"))],
  });
  await assert.rejects(broken.done(), /a bug/);
  const waiting = new StartUp({ clock, logger: silentLogger, steps: [() => Promise.reject(noLeader())] });
  const end = assert.rejects(waiting.done(), /shutting down/);
  await advance(clock, 300);
  waiting.close();
  await end;
});

test("a request that is aborted during startup is not served afterwards", async () => {
  const step = Promise.withResolvers<void>();
  const startUp = new StartUp({
    clock: new SimulatedClock(),
    logger: silentLogger,
    steps: [() => step.promise],
  });
  const [first, second] = [new AbortController(), new AbortController()];
  const served = startUp.waitWithSignal(first.signal);
  const aborted = startUp.waitWithSignal(second.signal);
  second.abort(new Error("too late"));
  await assert.rejects(aborted, /too late/);
  step.resolve();
  await served;
  assert.ok(startUp.isDone);
});
