/** Tests that no step of a replica loads more than a few megabytes, however much is requested at once. */

import assert from "node:assert/strict";
import type { StatementSync } from "node:sqlite";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { SnapshotReader } from "#datastore/store/snapshot.ts";
import { Store } from "#datastore/store/store.ts";
import { openDatabase } from "#datastore/store/tables.ts";
import { ManualWorld } from "./manual-world.test-support.ts";

const valueBytes = 1 << 19;
const keys = Array.from({ length: 24 }, (_, at) => `/k${at}`);
const put = (key: string) => putTransaction(key, new Uint8Array(valueBytes));

test("concurrent reads and deletions of large values are spread over several turns", async () => {
  const world = new ManualWorld();
  const { backend, replica } = world.bootstrap();
  await world.during(Promise.all(keys.map((key) => backend.transact(put(key)))));
  const { store } = replica;
  /** Returns the most that the store loads between two timers. */
  async function largestTurnBytes(calls: Promise<unknown>[]): Promise<number> {
    let [before, largest] = [store.loadedBytes, 0];
    const endTurn = (): void => {
      largest = Math.max(largest, store.loadedBytes - before);
      before = store.loadedBytes;
    };
    const { setTimer } = world.clock;
    replica.ports.clock.setTimer = (delayMs, callback) =>
      setTimer(delayMs, () => {
        endTurn();
        callback();
      });
    await world.during(Promise.all(calls));
    endTurn();
    return largest;
  }
  const readBytes = await largestTurnBytes(keys.map((key) => backend.range({ key })));
  assert.ok(readBytes > 0 && readBytes < 10 * valueBytes, `${readBytes} bytes`);
  const deletedBytes = await largestTurnBytes(
    keys.map((key) => backend.transact({ compare: [], success: [{ type: "delete", key }], failure: [] })),
  );
  assert.ok(deletedBytes > 0 && deletedBytes < 18 * valueBytes, `${deletedBytes} bytes`);
  assert.equal(store.read({ key: "/k", end: "/l" }).count, 0);
});

test("a snapshot and a scrub fetch each inline value once", (t) => {
  const database = openDatabase(":memory:");
  const statement = Object.getPrototypeOf(database.prepare("SELECT 1")) as StatementSync;
  const store = new Store(":memory:", { database });
  store.batch(() => {
    for (const [at, key] of keys.entries())
      store.apply(at + 1, 1, { type: "transact", timeMs: 0, transaction: put(key) });
  });
  const all = t.mock.method(statement, "all");
  const reader = new SnapshotReader(store);
  let chunks = 0;
  for (let cursor: number | undefined = 0; cursor !== undefined; chunks++)
    cursor = reader.chunk(cursor, 256 << 10).next;
  reader.close();
  const steps = [...store.scrub({ rows: 15, bytes: 64 << 10 })].filter(({ rows }) => rows > 0);
  assert.deepEqual([chunks, steps.length], [keys.length, keys.length]);
  assert.ok(all.mock.calls.every(({ result = [] }) => result.every((row) => !("place" in row))));
});
