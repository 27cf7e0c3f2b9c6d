/** Tests that a node starts with a full disk. After a crash, there may be no administrator to free up space first. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { supportedFormats } from "#datastore/store/format.ts";
import { MemoryStateDirectory } from "#datastore/store/state-directory.ts";
import { ReplicaState } from "./replica-state.ts";

/** Opens a store with one applied entry. Resolves with the outcome of its first checkpoint, whose flush fails. */
async function startWithFlushError(error: Error): Promise<{ state: ReplicaState; outcome: Error | "retry" }> {
  const directory = new MemoryStateDirectory();
  const store = directory.open();
  store.batch(() => store.apply(1, 2, undefined));
  store.commit();
  const outcome = Promise.withResolvers<Error | "retry">();
  const state = new ReplicaState(directory, supportedFormats, {
    onReleased() {},
    retryLater: () => outcome.resolve("retry"),
    onCorruption: assert.ifError,
    onFatal: outcome.resolve,
  });
  state.store.checkpoint = () => Promise.reject(error);
  state.checkpoint("now");
  return { state, outcome: await outcome.promise };
}

test("the store opens on a full disk with durable index 0, so the log is not compacted", async () => {
  const full = Object.assign(new Error("database or disk is full"), { errcode: 13 });
  const { state, outcome } = await startWithFlushError(full);
  assert.equal(outcome, "retry");
  assert.equal(state.store.position.index, 1);
  assert.equal(state.durableIndex, 0);
});

test("any other disk error at the start is fatal", async () => {
  const { outcome } = await startWithFlushError(Object.assign(new Error("disk I/O error"), { errcode: 10 }));
  assert.match(String(outcome), /I\/O/);
});
