import assert from "node:assert/strict";
import { test } from "node:test";
import { skippingClock } from "#lib/testing/clocks.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { resolvesWithin, retry, waitUntil, withTimeout } from "./wait.ts";

test("waitUntil returns the first value, including 0", async () => {
  const values = [false, undefined, 0];
  assert.equal(await waitUntil(() => values.shift(), { clock: skippingClock(), timeoutMs: 100 }), 0);
});

test("waitUntil backs off, and checks once more after the deadline", async () => {
  const clock = skippingClock();
  const times: number[] = [];
  const options = { clock, timeoutMs: 100, intervalMs: { initialMs: 10, maxMs: 40 } };
  assert.equal(await waitUntil(() => void times.push(clock.nowMs()), options), undefined);
  assert.deepEqual(times, [0, 10, 30, 70, 110]);
});

test("waitUntil throws the first error, and retry the last", async () => {
  const clock = skippingClock();
  const fail = () => Promise.reject(new Error(`at ${clock.nowMs()}`));
  const options = { clock, timeoutMs: 100, intervalMs: 50 };
  await assert.rejects(waitUntil(fail, options), { message: "at 0" });
  await assert.rejects(retry(fail, { ...options, retryOn: () => false }), { message: "at 0" });
  await assert.rejects(retry(fail, options), { message: "at 100" });
  assert.equal(await retry(() => false, options), false);
});

test("an abort interrupts the delay between attempts", async () => {
  const controller = new AbortController();
  const waiting = waitUntil(() => false, {
    timeoutMs: Infinity,
    intervalMs: 3_600_000,
    signal: controller.signal,
  });
  setImmediate(() => controller.abort(new Error("stopped")));
  await assert.rejects(waiting, { message: "stopped" });
});

test("the test helper until() retries a failed read, but not a programming error", async () => {
  const errors = [
    new Error("not found"),
    new TypeError("fetch failed", { cause: "refused" }),
    new TypeError("bug"),
  ];
  await assert.rejects(
    until(() => Promise.reject(errors.shift()), "a pod"),
    { message: "failed while waiting for a pod: TypeError: bug" },
  );
});

test("withTimeout passes on a result or an error, and stops waiting for late work", async () => {
  const clock = skippingClock();
  const pending = Promise.withResolvers<number>().promise;
  assert.equal(await withTimeout(Promise.resolve(1), 10, clock), 1);
  await assert.rejects(withTimeout(Promise.reject(new Error("refused")), 10, clock), /refused/);
  assert.equal(await withTimeout(pending, 10, clock), undefined);
  assert.equal(await resolvesWithin(Promise.resolve(), 10, clock), true);
  assert.equal(await resolvesWithin(pending, 10, clock), false);
});
