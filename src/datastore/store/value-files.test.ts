/** Tests that value files never lose a referenced value, and that unused files are deleted. */

import assert from "node:assert/strict";
import { existsSync, readdirSync, rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import type { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { FatalError } from "#lib/base/errors.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { MemoryValueDisk } from "./memory-value-disk.ts";
import { SnapshotReader } from "./snapshot.ts";
import { Store } from "./store.ts";
import { openDatabase } from "./tables.ts";

const directory = temporaryDirectory();

const all = { key: "\0", end: "\0" };

/** Returns a value of 100 to 400 bytes that differs for each revision. */
function valueOf(revision: number): Uint8Array {
  return new Uint8Array(100 + ((revision * 37) % 300)).fill(revision % 251);
}

function open(disk: MemoryValueDisk, database: DatabaseSync, onFlush?: () => void): Store {
  const store = new Store(":memory:", {
    database,
    values: disk,
    ...(onFlush === undefined ? {} : { onFlush }),
  });
  return store;
}

function put(store: Store, key: string): void {
  const value = valueOf(store.revision + 1);
  const transaction = putTransaction(key, value);
  store.batch(() => store.apply(store.position.index + 1, 1, { type: "transact", timeMs: 0, transaction }));
}

async function compact(store: Store): Promise<void> {
  const { revision } = store;
  store.batch(() => store.apply(store.position.index + 1, 1, { type: "compact", timeMs: 0, revision }));
  while (store.compactionPending) {
    store.compactStep(5);
    await setImmediate();
  }
}

/** Asserts that every value in the retained history matches its revision. */
function check(store: Store): void {
  for (const { modRevision, value } of store.read(all).kvs) assert.deepEqual(value, valueOf(modRevision));
  for (const { kv } of store.events(all, store.compactRevision + 1, 1e6).events)
    assert.deepEqual(kv.value, valueOf(kv.modRevision));
  assert.deepEqual(scrubErrors(store), []);
}

async function checkpoint(store: Store): Promise<void> {
  await store.checkpoint({ onDurable: () => undefined, onPauseWrites: () => undefined });
}

test("deletes files without live values and defragments sparse files", async () => {
  const disk = new MemoryValueDisk();
  const store = open(disk, openDatabase(":memory:"));
  for (let at = 0; at < 200; at++) put(store, at % 20 === 0 ? `rare${at}` : `often${at % 7}`);
  store.commit();
  const before = disk.list().length;
  assert.ok(before > 10, `${before} files`);
  check(store);
  await compact(store);
  check(store);
  await checkpoint(store);
  // 17 values of about 250 bytes remain, in 4 KiB files that are at least half live.
  assert.ok(disk.list().length <= 4, `${disk.list().length} files`);
  check(store);
});

test("a snapshot reader can read its values after they are compacted", async () => {
  const disk = new MemoryValueDisk();
  const store = open(disk, openDatabase(":memory:"));
  for (let at = 0; at < 60; at++) put(store, `k${at % 9}`);
  const reader = new SnapshotReader(store);
  for (let at = 0; at < 60; at++) put(store, `k${at % 9}`);
  await compact(store);
  await checkpoint(store);
  const files = disk.list().length;
  let chunks = 0;
  for (let at: number | undefined = 0; at !== undefined; chunks++) at = reader.chunk(at, 2000).next;
  assert.ok(chunks > 5);
  reader.close();
  await checkpoint(store);
  assert.ok(disk.list().length < files);
  check(store);
});

for (const seed of [1, 2, 3, 4, 5]) {
  test(`no referenced value is lost in a power cut or crash at any time (${seed})`, async () => {
    let random = seed;
    const chance = (probability: number) => {
      random = (random * 48_271) % 2_147_483_647;
      return random / 2_147_483_647 < probability;
    };
    const disk = new MemoryValueDisk();
    let database = openDatabase(":memory:");
    let flushed = database.serialize();
    const saveImage = () => {
      flushed = database.serialize();
    };
    let store = open(disk, database, saveImage);
    let cuts = 0;
    for (let step = 0; step < 600; step++) {
      put(store, `k${step % 13}`);
      if (chance(0.2) && store.prepareCommit()) store.commit();
      if (chance(0.1)) store.commit();
      if (chance(0.02)) await compact(store);
      if (chance(0.1)) {
        const done = checkpoint(store);
        if (chance(0.5)) await done;
      }
      if (chance(0.02)) {
        assert.throws(() => {
          store.batch(() => {
            store.put("undone", valueOf(1), "0", store.revision + 1);
            throw new Error("no space");
          });
        }, /no space/);
      }
      if (!chance(0.03)) continue;
      cuts++;
      store.close();
      if (chance(0.5)) {
        disk.powerCut(() => chance(0.5));
        database = openDatabase(":memory:");
        database.deserialize(flushed);
      } else if (database.isTransaction) database.exec("ROLLBACK");
      store = open(disk, database, saveImage);
      check(store);
    }
    assert.ok(cuts > 5);
    check(store);
  });
}

test("a full disk fails the commit but loses nothing", () => {
  const disk = new MemoryValueDisk();
  const store = open(disk, openDatabase(":memory:"));
  put(store, "a");
  store.commit();
  disk.full = true;
  put(store, "b");
  assert.equal(store.tryCommit(), false);
  assert.throws(() => store.prepareCommit(), /ENOSPC/);
  check(store);
  disk.full = false;
  assert.equal(store.tryCommit(), true);
  check(store);
});

test("after a failed flush, every commit fails", async () => {
  const disk = new MemoryValueDisk();
  disk.flush = (_files, done) => queueMicrotask(() => done(new Error("EIO")));
  const database = openDatabase(":memory:");
  const store = open(disk, database);
  put(store, "a");
  assert.equal(store.prepareCommit(), false);
  await Promise.resolve();
  for (const attempt of [() => store.prepareCommit(), () => store.commit(), () => store.commit()])
    assert.throws(attempt, (error) => error instanceof FatalError && /failed to flush/.test(error.message));
});

test("on a real disk, values survive a reopen, a truncated file is detected, and orphaned files are deleted", async () => {
  const path = join(directory, "state.db");
  const values = `${path}-values`;
  const write = (count: number) => {
    const store = new Store(path);
    for (let at = 0; at < count; at++) {
      const value = new Uint8Array(1 << 20).fill(at);
      const transaction = putTransaction(`k${at}`, value);
      store.batch(() =>
        store.apply(store.position.index + 1, 1, { type: "transact", timeMs: 0, transaction }),
      );
      if (store.commitDue) store.commit();
    }
    return store;
  };
  write(20).close();
  assert.deepEqual(readdirSync(values), ["00000001", "00000002"]);
  const store = new Store(path);
  assert.equal(store.read(all).kvs.at(-1)?.value.length, 1 << 20);
  assert.ok(store.databaseBytes > 20 << 20, "the reported size includes the value files");
  assert.deepEqual(scrubErrors(store), []);
  store.close();
  truncateSync(join(values, "00000001"), 3 << 20);
  const corrupted = new Store(path);
  assert.equal(scrubErrors(corrupted).length, 13);
  assert.throws(() => corrupted.read({ key: "k5" }), FatalError);
  corrupted.close();
  for (const suffix of ["", "-wal", "-shm"]) rmSync(path + suffix, { force: true });
  new Store(path).close();
  assert.ok(!existsSync(join(values, "00000001")), "the orphaned file is deleted");
});

function scrubErrors(store: Store): Error[] {
  return [...store.scrub({ rows: 100, bytes: 1e9 })].flatMap(({ errors }) => errors);
}
