import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { OrderedSink } from "./ordered-sink.ts";

function blockedSink() {
  const seen: unknown[] = [];
  const sink = new OrderedSink({
    onEvents: (_, revision) => void seen.push(revision),
    onEnd: (error) => void seen.push(error?.message),
  });
  const watch = sink.attach({ cancel: () => sink.end(undefined) });
  const { promise, resolve } = Promise.withResolvers<[]>();
  sink.add([], 1, 0);
  sink.add(promise, 2, 0);
  sink.add([], 3, 0);
  return { seen, sink, watch, provideKey: () => (resolve([]), turn()) };
}

test("later batches and the end of the watch wait for a batch that needs a key", async () => {
  const { seen, sink, provideKey } = blockedSink();
  sink.end(new Error("broken"));
  await turn();
  assert.deepEqual(seen, [1]);
  await provideKey();
  assert.deepEqual(seen, [1, 2, 3, "broken"]);
});

test("a cancelled watch ends immediately, and a backlogged watch ends with an error", async () => {
  const [cancelled, backlogged, large] = [blockedSink(), blockedSink(), blockedSink()];
  cancelled.watch.cancel();
  for (let count = 0; count < 50_000; count++) backlogged.sink.add([], 4, 0);
  for (let count = 0; count < 40; count++) large.sink.add([], 4, 1 << 20);
  await Promise.all([cancelled.provideKey(), backlogged.provideKey(), large.provideKey()]);
  assert.deepEqual(large.seen, backlogged.seen);
  assert.deepEqual(
    [cancelled.seen, backlogged.seen],
    [
      [1, undefined],
      [1, "too many watch events are waiting for a decryption key"],
    ],
  );
});
