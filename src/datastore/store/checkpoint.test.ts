/**
 * Tests checkpoints under power cuts. The files are real, and a power cut is simulated after each flush and each copy:
 * every sector written since a file's last flush may or may not survive.
 */

import assert from "node:assert/strict";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { DatabaseSync } from "node:sqlite";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import type { FlushedFile } from "./checkpoint.ts";
import { Checkpointer } from "./checkpoint.ts";
import { MemoryValueDisk } from "./memory-value-disk.ts";
import { SnapshotReader } from "./snapshot.ts";
import { Store } from "./store.ts";
import { openDatabase } from "./tables.ts";

const directory = temporaryDirectory();
const sectorBytes = 512;
const files = ["state.db", "state.db-wal"];
/** Keeps all values in the database. */
const values = new MemoryValueDisk(4096, Infinity);

/** A disk on which only flushed data is sure to survive. */
class LossyDisk {
  readonly path: string;
  #durable = new Map<string, Buffer>();
  #seed: number;
  flushes = 0;
  beforeFlush: () => void = () => undefined;

  constructor(name: string, seed: number) {
    this.path = join(directory, name);
    mkdirSync(this.path);
    this.#seed = seed;
  }

  open = (path: string): FlushedFile => ({
    get sizeBytes() {
      return existsSync(path) ? readFileSync(path).length : 0;
    },
    flush: async () => {
      const image = readFileSync(path);
      this.beforeFlush();
      // Data that is written during the flush is not durable afterwards.
      await new Promise((resolve) => {
        setImmediate(resolve);
      });
      this.#durable.set(path, image);
      this.flushes++;
      this.beforeFlush();
    },
    close: () => undefined,
  });

  /** Makes everything durable, like a clean shutdown. */
  settle(): void {
    for (const name of files) {
      const path = join(this.path, name);
      if (existsSync(path)) this.#durable.set(path, readFileSync(path));
    }
  }

  /** Returns a copy of the directory as a power cut might leave it now. */
  afterPowerCut(): string {
    const copy = mkdtempSync(join(directory, "cut-"));
    for (const name of files) {
      const path = join(this.path, name);
      const durable = this.#durable.get(path) ?? Buffer.alloc(0);
      const current = existsSync(path) ? readFileSync(path) : Buffer.alloc(0);
      writeFileSync(join(copy, name), this.#survivingContent(durable, current));
    }
    return copy;
  }

  #survivingContent(durable: Buffer, current: Buffer): Buffer {
    // A file that was truncated and rewritten has new sectors, which never contain the old data.
    const isNew = current.length < durable.length;
    if (isNew && this.#chance()) return durable;
    const before = isNew ? Buffer.alloc(0) : durable;
    // A file system changes the size of a file atomically.
    const surviving = Buffer.alloc(this.#chance() ? current.length : before.length);
    for (let at = 0; at < surviving.length; at += sectorBytes) {
      const end = Math.min(at + sectorBytes, surviving.length);
      const source = this.#chance() ? before : current;
      if (at < source.length) source.copy(surviving, at, at, Math.min(end, source.length));
    }
    return surviving;
  }

  #chance(): boolean {
    this.#seed = (this.#seed * 48_271) % 2_147_483_647;
    return this.#seed % 2 === 0;
  }
}

function putSome(store: Store, count: number): void {
  for (let at = 0; at < count; at++) {
    const { index } = store.position;
    const value = new Uint8Array(300 + (index % 500)).fill(index % 256);
    store.batch(() =>
      store.apply(index + 1, 1, {
        type: "transact",
        timeMs: 0,
        transaction: putTransaction(`k${(index * 7) % 50}`, value),
      }),
    );
    store.commit();
  }
}

/** Records the store's content at each index, to verify recovered copies. */
class Expected {
  readonly #images = new Map<number, string>();

  record(store: Store): void {
    this.#images.set(store.position.index, imageOf(store));
  }

  check(store: Store): void {
    assert.equal(imageOf(store), this.#images.get(store.position.index));
  }
}

function imageOf(store: Store): string {
  const rows = store.read({ key: "\0", end: "\0" }).kvs;
  return JSON.stringify([store.position, rows.map((kv) => [kv.key, kv.modRevision, kv.value.length])]);
}

function checkCopy(path: string, durableIndex: number, expected: Expected): void {
  const raw = new DatabaseSync(join(path, "state.db"));
  const { integrity_check: integrity } = raw.prepare("PRAGMA integrity_check").get() as {
    integrity_check: string;
  };
  raw.close();
  assert.equal(integrity, "ok");
  const store = new Store(join(path, "state.db"));
  assert.ok(store.position.index >= durableIndex, `${store.position.index} of ${durableIndex}`);
  expected.check(store);
  store.close();
  rmSync(path, { recursive: true });
}

for (const seed of [1, 2, 3]) {
  test(`a power cut at any step of a checkpoint leaves a consistent store with all durable data (${seed})`, async () => {
    const disk = new LossyDisk(`disk${seed}`, seed);
    const path = join(disk.path, "state.db");
    const database = openDatabase(path);
    const store = new Store(path, { database, values });
    const expected = new Expected();
    const step = (count: number) => {
      putSome(store, count);
      expected.record(store);
    };
    step(1);
    store.flush();
    // This write makes SQLite reset the WAL and flush its header.
    step(1);
    disk.settle();
    // A checkpoint copies the WAL into the database file. It pauses writes once at most `restBytes` are unflushed.
    const limits = { walBytes: 200_000, largeWalBytes: 0, restBytes: 100_000, maxWalBytes: 1_000_000 };
    const checkpointer = new Checkpointer(path, database, () => undefined, limits, disk.open);
    let durableIndex = store.position.index;
    let paused = false;
    let cuts = 0;
    let pauses = 0;
    const cut = () => {
      cuts++;
      for (let round = 0; round < 3; round++) checkCopy(disk.afterPowerCut(), durableIndex, expected);
    };
    disk.beforeFlush = () => {
      cut();
      if (!paused) step(1);
      cut();
    };
    for (let round = 0; round < 6; round++) {
      for (let at = 0; at < 15; at++) step(1);
      const { index } = store.position;
      await checkpointer.run({
        onDurable: () => (durableIndex = Math.max(durableIndex, index)),
        onPauseWrites: (now) => {
          paused = now;
          if (now) pauses++;
          cut();
        },
      });
      assert.equal(paused, false);
      assert.ok(durableIndex >= index);
      cut();
    }
    assert.ok(cuts > 50 && pauses >= 4, `${cuts} cuts, ${pauses} holds`);
    checkpointer.close();
    store.close();
    database.close();
    checkpointer.release();
  });
}

test("a power cut during the first checkpoints of a reopened store loses no durable data", async () => {
  const disk = new LossyDisk("reopened", 4);
  const path = join(disk.path, "state.db");
  const closed = new Store(path, { values });
  putSome(closed, 5);
  closed.close();
  disk.settle();
  const database = openDatabase(path);
  const store = new Store(path, { database, values });
  const expected = new Expected();
  expected.record(store);
  const checkpointer = new Checkpointer(path, database, () => undefined, undefined, disk.open);
  let durableIndex = 5;
  disk.beforeFlush = () => {
    for (let round = 0; round < 5; round++) checkCopy(disk.afterPowerCut(), durableIndex, expected);
  };
  for (let round = 0; round < 3; round++) {
    const onDurable = () => (durableIndex = store.position.index);
    await checkpointer.run({ onDurable, onPauseWrites: () => undefined });
    putSome(store, 1);
    expected.record(store);
  }
  assert.equal(durableIndex, 7);
  checkpointer.close();
  database.close();
  checkpointer.release();
});

test("a checkpoint on a full disk leaves SQLite's flushes turned on", async () => {
  const path = join(directory, "full.db");
  const database = openDatabase(path);
  const checkpointer = new Checkpointer(path, database, () => undefined);
  database.exec(`
    CREATE TABLE filler (bytes);
    CREATE TRIGGER fill BEFORE INSERT ON meta BEGIN INSERT INTO filler VALUES (zeroblob(100000)); END;
    PRAGMA max_page_count = 1`);
  await checkpointer.run({ onDurable: () => undefined, onPauseWrites: () => undefined });
  assert.equal(
    database.prepare("SELECT count(*) AS count FROM meta").get()?.["count"],
    0,
    "the write failed",
  );
  assert.equal(database.prepare("PRAGMA synchronous").get()?.["synchronous"], 1);
  checkpointer.close();
  database.close();
  checkpointer.release();
});

test("a checkpoint runs alongside writes, and a snapshot reader only delays the WAL truncation", async () => {
  const path = join(directory, "reader.db");
  const database = openDatabase(path);
  const store = new Store(path, { database, values });
  const limits = { walBytes: 100_000, largeWalBytes: 0, restBytes: 1 << 20, maxWalBytes: 10 << 20 };
  const checkpointer = new Checkpointer(path, database, () => undefined, limits);
  await checkpointer.run({ onDurable: () => undefined, onPauseWrites: () => undefined });
  putSome(store, 60);
  const reader = new SnapshotReader(store);
  const readAt = reader.position.index;
  putSome(store, 60);
  const writes: number[] = [];
  const round = async () => {
    let paused = false;
    const done = checkpointer.run({ onDurable: () => undefined, onPauseWrites: (now) => (paused = now) });
    if (!paused) putSome(store, 1);
    writes.push(store.position.index);
    await done;
  };
  assert.ok(checkpointer.due);
  await round();
  assert.ok(checkpointer.due, "the reader holds the WAL");
  assert.equal(reader.position.index, readAt);
  let rows = 0;
  for (let at: number | undefined = 0; at !== undefined; rows++) at = reader.chunk(at, 1000).next;
  assert.ok(rows > 10, "the old state is still read whole");
  reader.close();
  await round();
  assert.ok(!checkpointer.due, "the WAL is small again");
  copyFileSync(path, `${path}.copy`);
  const copy = new Store(`${path}.copy`);
  assert.ok(copy.position.index >= 121, "the file alone has everything but the last writes");
  copy.close();
  checkpointer.close();
  store.close();
  database.close();
  checkpointer.release();
});

test("the WAL threshold grows with the database, up to a limit", () => {
  const path = join(directory, "large.db");
  const database = openDatabase(path);
  const limits = { walBytes: 10, largeWalBytes: 1000, restBytes: 0, maxWalBytes: 1e6 };
  const sizes = new Map<string, number>();
  const checkpointer = new Checkpointer(
    path,
    database,
    () => undefined,
    limits,
    (name): FlushedFile => ({
      get sizeBytes() {
        return sizes.get(name) ?? 0;
      },
      flush: () => Promise.resolve(),
      close: () => undefined,
    }),
  );
  const isDue = (walBytes: number, fileBytes: number) => {
    sizes.set(`${path}-wal`, walBytes).set(path, fileBytes);
    return checkpointer.due;
  };
  assert.deepEqual([isDue(9, 0), isDue(10, 0), isDue(10, 10)], [false, true, true]);
  assert.deepEqual([isDue(10, 500), isDue(499, 500), isDue(500, 500)], [false, false, true]);
  assert.deepEqual([isDue(999, 1e9), isDue(1000, 1e9)], [false, true]);
  checkpointer.close();
  database.close();
  checkpointer.release();
});
