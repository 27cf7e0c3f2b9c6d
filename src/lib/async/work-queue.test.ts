import assert from "node:assert/strict";
import { test } from "node:test";
import { ManualClock } from "#lib/testing/clocks.test-support.ts";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { WorkQueue } from "./work-queue.ts";

test("a key is queued once, and is requeued if it was added during processing", async () => {
  const queue = new WorkQueue({ clock: new ManualClock() });
  queue.add("a");
  queue.add("a");
  assert.equal(await queue.take(), "a");
  assert.equal(queue.size, 0);
  queue.add("a");
  assert.equal(queue.size, 0, "no other worker can take the key");
  queue.done("a");
  assert.equal(await queue.take(), "a");
});

test("additions during a key's cooldown are coalesced, and do not delay other keys", async () => {
  const clock = new ManualClock();
  const queue = new WorkQueue({ clock, cooldownMs: 20 });
  queue.add("a");
  assert.equal(await queue.take(), "a");
  queue.done("a");
  for (let at = 0; at < 5; at++) queue.add("a");
  assert.equal(queue.size, 0);
  queue.add("b");
  assert.equal(await queue.take(), "b");
  clock.advance(20);
  assert.equal(await queue.take(), "a");
  assert.equal(queue.size, 0, "five additions cause one run");
});

test("a key that was not added again is dropped after its cooldown", async () => {
  const clock = new ManualClock();
  const queue = new WorkQueue({ clock, cooldownMs: 20 });
  queue.add("a");
  queue.done((await queue.take())!);
  clock.advance(20);
  assert.equal(queue.size, 0);
  assert.equal(clock.pending, 0);
  queue.add("a");
  assert.equal(await queue.take(), "a");
});

test("every key reaches a worker, and close releases all workers", async () => {
  const queue = new WorkQueue({ clock: new ManualClock() });
  const taken: (string | undefined)[] = [];
  const workers = Array.from({ length: 5 }, async () => {
    for (;;) {
      const key = await queue.take();
      taken.push(key);
      if (key === undefined) return;
      queue.done(key);
    }
  });
  for (let at = 0; at < 20; at++) {
    queue.add(`k${at}`);
    if (at % 3 === 0) await Promise.resolve();
  }
  while (queue.size > 0) await Promise.resolve();
  queue.close();
  await Promise.all(workers);
  assert.equal(new Set(taken.filter((each) => each !== undefined)).size, 20);
});

test("keys are taken in FIFO order under any sequence of adds and takes", async () => {
  const keys = fc.array(fc.oneof(fc.nat(9).map(String), fc.constant("take")), { maxLength: 200 });
  await fc.assert(
    fc.property(keys, async (steps) => {
      const queue = new WorkQueue({ clock: new ManualClock() });
      let expected: string[] = [];
      for (const step of steps) {
        if (step !== "take") {
          queue.add(step);
          if (!expected.includes(step)) expected.push(step);
        } else if (expected.length > 0) {
          const key = await queue.take();
          assert.equal(key, expected[0]);
          queue.done(key!);
          expected = expected.slice(1);
        }
      }
      assert.equal(queue.size, expected.length);
    }),
  );
});
