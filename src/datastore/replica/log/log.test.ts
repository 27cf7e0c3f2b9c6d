/** Tests what the log recovers after a crash, which tails it truncates, and which corruption it rejects. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { FatalError } from "#lib/base/errors.ts";
import type { Entry } from "#datastore/raft/types.ts";
import { ByteWriter } from "#datastore/store/bytes.ts";
import { testLogger } from "../cluster.test-support.ts";
import { encodeRecord, segmentHeaderBytes, segmentName } from "./log-record.ts";
import { recoverLog } from "./log-recovery.ts";
import type { LogWrite } from "./log.ts";
import { ReplicaLog } from "./log.ts";
import { MemoryDisk } from "./memory-disk.test-support.ts";
import { writeEntry } from "./raft-records.ts";

function entry(index: number, term = 1, size = 100): Entry {
  return { index, term, type: "normal", data: new Uint8Array(size).fill(index % 256) };
}

interface Opened {
  log: ReplicaLog;
  fatal: Error[];
  full: boolean[];
  retries: (() => void)[];
}

function open(disk: MemoryDisk, segmentBytes = 4096): Opened {
  const opened: Omit<Opened, "log"> = { fatal: [], full: [], retries: [] };
  const log = new ReplicaLog({
    disk,
    logger: testLogger("log"),
    segmentBytes,
    onFatal: (error) => opened.fatal.push(error),
    onFull: (full) => opened.full.push(full),
    retryLater: (retry) => opened.retries.push(retry),
  });
  return { log, ...opened };
}

function write(log: ReplicaLog, fields: Partial<LogWrite>): Promise<void> {
  return new Promise((resolve) => {
    log.write({ entries: [], ...fields, done: resolve });
  });
}

const hard = (term: number, vote = 1, commit = 0) => ({ term, vote, commit });

test("recovers entries, term and vote across many segments", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  assert.ok(log.isEmpty);
  for (let index = 1; index <= 200; index++) await write(log, { entries: [entry(index)] });
  await write(log, { hardState: hard(7, 3, 150), entries: [entry(201, 7)] });
  disk.powerCut();
  const { log: reopened } = open(disk);
  assert.deepEqual(reopened.hardState, hard(7, 3, 150));
  assert.equal(reopened.lastIndex, 201);
  assert.equal(reopened.term(201), 7);
  assert.deepEqual(reopened.entries(1, 202, 1e9), log.entries(1, 202, 1e9));
});

test("only the newest entries are in memory, and the others are read from their segments and verified", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk, 2 << 20);
  const entries = Array.from({ length: 24 }, (_, at) => entry(at + 1, 1, 900_000));
  for (const each of entries) await write(log, { entries: [each] });
  // The overwritten entries stay in the file, between the valid ones.
  entries.splice(22, 2, entry(23, 2), entry(24, 2));
  await write(log, { entries: entries.slice(22) });
  const { log: reopened } = open(disk, 2 << 20);
  for (const each of [log, reopened]) assert.deepEqual(each.entries(1, 25, Infinity), entries);
  assert.deepEqual(reopened.entries(2, 25, 2 << 20), entries.slice(1, 3));
  for (const { bytes } of disk.files.values()) bytes.fill(0);
  for (const each of [log, reopened]) {
    assert.deepEqual(each.entries(10, 25, Infinity), entries.slice(9));
    assert.throws(() => each.entries(1, 2, 0), { kind: "corrupt" });
  }
});

for (const end of ["a kill", "a power cut", "a power cut after writeback"] as const) {
  test(`${end} before any disk operation during segment rotation loses no acknowledged entry`, async () => {
    for (let operations = 0; ; operations++) {
      const disk = new MemoryDisk();
      const acknowledged = await writeUntilCrash(disk, operations);
      if (acknowledged === undefined) return;
      if (end === "a power cut") disk.powerCut();
      if (end === "a power cut after writeback") disk.powerCut("written back");
      const { log: reopened } = open(disk);
      assert.ok(
        reopened.lastIndex >= acknowledged,
        `${operations}: ${reopened.lastIndex} of ${acknowledged}`,
      );
      const lastIndex = reopened.lastIndex + 1;
      await write(reopened, { entries: [entry(lastIndex)] });
      disk.powerCut();
      assert.equal(open(disk).log.lastIndex, lastIndex, `the ${operations}th`);
    }
  });
}

/**
 * Writes until a simulated crash after `operations` disk operations. Returns the last acknowledged index, or undefined
 * if the writes finished first.
 */
async function writeUntilCrash(disk: MemoryDisk, operations: number): Promise<number | undefined> {
  let remaining = operations;
  const crashing = (operation: (...args: never[]) => unknown) =>
    function (this: unknown, ...args: never[]) {
      if (remaining-- <= 0) throw new Error("killed");
      return operation.apply(this, args);
    };
  const originalOpen = disk.open.bind(disk);
  const methods = { flushNames: disk.flushNames, rename: disk.rename, remove: disk.remove };
  for (const [name, method] of Object.entries(methods)) Object.assign(disk, { [name]: crashing(method) });
  disk.open = (name) =>
    Object.assign(Object.create(originalOpen(name)), { write: crashing(originalOpen(name).write) });
  const { log } = open(disk, 1024);
  let acknowledged = 0;
  for (let index = 1; index <= 40 && remaining >= 0; index++) {
    const compact = { compact: { index: index - 4, term: 1 } };
    log.write({
      entries: [entry(index)],
      ...(index % 5 === 0 ? compact : {}),
      done: () => {
        if (remaining >= 0) acknowledged = index;
      },
    });
    await new Promise(setImmediate);
  }
  for (const name of [...Object.keys(methods), "open"]) Reflect.deleteProperty(disk, name);
  return remaining >= 0 ? undefined : acknowledged;
}

test("overwritten entries stay removed after a restart", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  await write(log, { entries: [entry(1), entry(2), entry(3)] });
  await write(log, { entries: [entry(2, 2)] });
  disk.powerCut();
  const { log: reopened } = open(disk);
  assert.equal(reopened.lastIndex, 2);
  assert.equal(reopened.term(2), 2);
});

test("a new segment stays empty until its name is durable, and later writes wait behind it", () => {
  const disk = new MemoryDisk();
  disk.pendingFlushes = [];
  const { log } = open(disk);
  const done: number[] = [];
  for (const index of [1, 2]) log.write({ entries: [entry(index)], done: () => done.push(index) });
  assert.deepEqual(
    [...disk.files.values()].map(({ bytes }) => bytes.some(Boolean)),
    [false],
  );
  for (const expected of [[], [1], [1, 2]]) {
    assert.equal(disk.pendingFlushes.length, 1);
    disk.pendingFlushes.shift()?.();
    assert.deepEqual(done, expected);
  }
  disk.powerCut();
  assert.equal(open(disk).log.lastIndex, 2);
});

test("writes that arrive during a flush share the next flush", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk, 1 << 20);
  await write(log, { entries: [entry(1)] });
  disk.flushes = 0;
  disk.pendingFlushes = [];
  const order: number[] = [];
  for (let index = 2; index <= 20; index++) {
    log.write({ entries: [entry(index)], done: () => order.push(index) });
  }
  assert.equal(disk.flushes, 1);
  assert.equal(log.lastIndex, 1, "nothing counts before its flush");
  disk.pendingFlushes.shift()?.();
  assert.deepEqual(order, [2]);
  assert.equal(disk.flushes, 2);
  disk.pendingFlushes.shift()?.();
  assert.deepEqual(
    order,
    Array.from({ length: 19 }, (_, at) => at + 2),
  );
  assert.equal(disk.flushes, 2);
});

test("compaction releases segments and survives a restart", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  for (let index = 1; index <= 200; index++) await write(log, { entries: [entry(index)] });
  const before = disk.files.size;
  await write(log, { compact: { index: 150, term: 1 } });
  assert.ok(disk.files.size < before);
  assert.equal(log.firstIndex, 151);
  assert.equal(log.term(150), 1);
  assert.throws(() => log.entries(150, 151, 1), /must be within the log/);
  for (let index = 201; index <= 260; index++) await write(log, { entries: [entry(index)] });
  disk.powerCut();
  const { log: reopened } = open(disk);
  assert.deepEqual([reopened.firstIndex, reopened.lastIndex], [151, 260]);
  assert.deepEqual(reopened.entries(151, 261, 1e9), log.entries(151, 261, 1e9));
});

test("the log starts after the snapshot index after a reset", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  await write(log, { entries: [entry(1), entry(2)] });
  await write(log, { reset: { index: 100, term: 3 } });
  await write(log, { entries: [entry(101, 3)] });
  disk.powerCut();
  const { log: reopened } = open(disk);
  assert.deepEqual([reopened.firstIndex, reopened.lastIndex, reopened.term(100)], [101, 101, 3]);
});

test("an older compaction in the same flush as a snapshot does not move the first index back", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  await write(log, { entries: [entry(1), entry(2), entry(3)] });
  disk.pendingFlushes = [];
  const done = [
    write(log, { entries: [entry(4)] }),
    write(log, { reset: { index: 100, term: 3 } }),
    write(log, { compact: { index: 2, term: 1 } }),
    write(log, { entries: [entry(101, 3)] }),
  ];
  while (log.lastIndex < 101) {
    disk.pendingFlushes.shift()?.();
    await new Promise(setImmediate);
  }
  await Promise.all(done);
  disk.powerCut();
  const { log: reopened } = open(disk);
  assert.deepEqual([reopened.firstIndex, reopened.lastIndex, reopened.term(100)], [101, 101, 3]);
});

test("a power cut in the last write loses all of that write or none, and nothing else", async () => {
  const sectorBytes = 128;
  // Each bit says whether a sector of the write has reached the disk.
  for (let arrived = 0; arrived < 2 ** 4; arrived++) {
    const disk = new MemoryDisk();
    const { log } = open(disk, 8192);
    await write(log, { entries: [entry(1), entry(2)], hardState: hard(1) });
    disk.pendingFlushes = [];
    log.write({
      entries: [entry(3), entry(4), entry(5)],
      hardState: hard(2),
      done: () => assert.fail("not durable"),
    });
    const file = disk.files.get(segmentName(1))!;
    const changed = [...file.bytes.keys()].filter((at) => file.bytes[at] !== file.durable[at]);
    const sectors = [...new Set(changed.map((at) => at - (at % sectorBytes)))];
    assert.equal(sectors.length, 4);
    for (const [bit, at] of sectors.entries())
      if (arrived & (1 << bit)) file.bytes.copy(file.durable, at, at, at + sectorBytes);
    disk.pendingFlushes = undefined;
    disk.powerCut();
    const { log: reopened } = open(disk, 8192);
    const isWhole = arrived === 2 ** 4 - 1;
    assert.deepEqual(
      [reopened.lastIndex, reopened.hardState.term],
      isWhole ? [5, 2] : [2, 1],
      `sectors ${arrived}`,
    );
    assert.equal(
      reopened.isTailInDoubt,
      !isWhole && arrived % 2 === 1,
      "a write that has begun may have been whole",
    );
    await write(reopened, { entries: [entry(reopened.lastIndex + 1, 9)] });
    disk.powerCut();
    assert.equal(open(disk, 8192).log.term(reopened.lastIndex), 9);
  }
});

test("no loss of durable entries goes unnoticed, wherever a segment is cut, zeroed or flipped", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk, 1024);
  for (let index = 1; index <= 9; index++) await write(log, { entries: [entry(index)] });
  assert.equal(disk.files.size, 2);
  const outcomeOf = (name: string, damage: (bytes: Buffer) => Buffer | undefined) => {
    const damaged = new MemoryDisk();
    for (const [each, file] of disk.files) {
      const bytes = each === name ? damage(Buffer.from(file.bytes)) : Buffer.from(file.bytes);
      if (bytes !== undefined) damaged.files.set(each, { bytes, durable: bytes });
    }
    try {
      const { entries, tail } = recoverLog(damaged, testLogger("log"));
      if (entries.length === 9) return "harmless";
      return tail === "unreadable" ? "in doubt" : "unnoticed";
    } catch (error) {
      assert.ok(error instanceof FatalError && error.kind === "corrupt", String(error));
      return "corrupt";
    }
  };
  for (const name of disk.list()) {
    assert.equal(
      outcomeOf(name, () => undefined),
      "corrupt",
      `${name} is deleted`,
    );
    for (let at = 0; at < 1024; at++) {
      const place = `${name} at ${at}`;
      assert.match(
        outcomeOf(name, (bytes) => bytes.subarray(0, at)),
        /corrupt|harmless/,
        `${place} is cut`,
      );
      assert.match(
        outcomeOf(name, (bytes) => bytes.fill(0, at)),
        /corrupt|harmless/,
        `${place} is zeroed`,
      );
      assert.notEqual(
        outcomeOf(name, (bytes) => bytes.fill(0, at, Math.max(at, 1000))),
        "unnoticed",
        place,
      );
      assert.notEqual(
        outcomeOf(name, (bytes) => bytes.fill(bytes[at]! ^ 4, at, at + 1)),
        "unnoticed",
        place,
      );
    }
  }
});

test("a doubt about the tail survives writes and restarts until it is confirmed", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  for (const index of [1, 2]) await write(log, { entries: [entry(index)] });
  const { bytes } = disk.files.get(segmentName(1))!;
  bytes[bytes.indexOf(entry(2).data)] = 0;
  assert.ok(open(disk).log.isTailInDoubt);
  const { log: second } = open(disk);
  for (let index = 2; index < 50; index++) await write(second, { entries: [entry(index)] });
  const { log: third } = open(disk);
  assert.ok(third.isTailInDoubt);
  third.confirmTail();
  assert.equal(open(disk).log.isTailInDoubt, false);
});

test("rejects corruption that precedes durable records, in any segment", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  for (let index = 1; index <= 100; index++) await write(log, { entries: [entry(index)] });
  const names = disk.list().toSorted();
  for (const [name, at] of [
    [names[0], 100],
    [names[0], 3000],
    [names.at(-1), 40],
  ] as const) {
    const corrupted = new MemoryDisk();
    for (const [each, file] of disk.files) {
      corrupted.files.set(each, { bytes: Buffer.from(file.bytes), durable: Buffer.from(file.bytes) });
    }
    const bytes = corrupted.files.get(name ?? "")?.bytes;
    assert.ok(bytes !== undefined);
    bytes[at] = (bytes[at] ?? 0) ^ 0x10;
    assert.throws(
      () => open(corrupted),
      (error) => error instanceof FatalError && error.kind === "corrupt",
      `${name} at ${at}`,
    );
  }
});

test("a record with a forged length or a skipped index is reported as corruption", async () => {
  const isCorruption = (error: unknown) => error instanceof FatalError && error.kind === "corrupt";
  const written = async () => {
    const disk = new MemoryDisk();
    const { log } = open(disk);
    for (const index of [1, 2]) await write(log, { entries: [entry(index)] });
    return { disk, bytes: disk.files.get(segmentName(1))!.bytes };
  };
  const long = await written();
  long.bytes.writeUInt32LE(0xffff_ffff, segmentHeaderBytes + 4);
  assert.throws(() => open(long.disk), isCorruption);

  const skipping = await written();
  const { position, chain, batch } = recoverLog(skipping.disk, testLogger("log"));
  const out = new ByteWriter();
  writeEntry(out, entry(1000));
  const record = { type: "entry", batch: batch + 1, endsBatch: true, payload: out.finish() } as const;
  encodeRecord(skipping.bytes, position, record, 1, chain);
  assert.throws(() => open(skipping.disk), isCorruption);
});

test("a truncated torn write is not mistaken for corruption after the log moves to a new segment", async () => {
  for (const sizes of [[100], [100, 100, 100]]) {
    const disk = new MemoryDisk();
    const { log } = open(disk);
    await write(log, { entries: [entry(1)] });
    const [file] = disk.files.values();
    const before = Buffer.from(file!.bytes);
    const { position: end } = recoverLog(disk, testLogger("log"));
    await write(log, { entries: sizes.map((size, place) => entry(2 + place, 1, size)) });
    // The first sector of the last write did not reach the disk, or its end did not.
    const [from, to] = sizes.length > 1 ? [end, end + 200] : [end + 100, before.length];
    before.copy(file!.bytes, from, from, to);
    const { log: reopened } = open(disk);
    assert.equal(reopened.lastIndex, 1);
    await write(reopened, { entries: [entry(2, 2, 4000)] });
    assert.equal(disk.files.size, 2);
    const { log: last } = open(disk);
    assert.equal(last.lastIndex, 2);
    assert.equal(last.term(2), 2);
  }
});

test("stale records in a recycled file are ignored", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  for (let index = 1; index <= 100; index++) await write(log, { entries: [entry(index)] });
  await write(log, { compact: { index: 100, term: 1 } });
  assert.ok(disk.files.has("spare"), "a file is kept for reuse");
  for (let index = 101; disk.files.has("spare"); index++) await write(log, { entries: [entry(index)] });
  const { log: reopened } = open(disk);
  assert.deepEqual(
    reopened.entries(101, reopened.lastIndex + 1, 1e9),
    log.entries(101, log.lastIndex + 1, 1e9),
  );
});

test("a full disk is reported, and queued writes complete in order once there is space", async () => {
  const disk = new MemoryDisk();
  const opened = open(disk);
  const { log } = opened;
  await write(log, { entries: [entry(1)] });
  disk.full = true;
  const done: number[] = [];
  for (let index = 2; index <= 80; index++)
    log.write({ entries: [entry(index)], done: () => done.push(index) });
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(opened.full, [true]);
  const before = done.length;
  assert.ok(before < 79);
  opened.retries.shift()?.();
  assert.equal(done.length, before, "still full");
  disk.full = false;
  opened.retries.shift()?.();
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(
    done,
    Array.from({ length: 79 }, (_, at) => at + 2),
  );
  assert.equal(opened.full.at(-1), false);
  assert.deepEqual(opened.fatal, []);
});

test("a failed flush is fatal, and no write is acknowledged after it", async () => {
  const disk = new MemoryDisk();
  const opened = open(disk);
  disk.failFlushes = true;
  opened.log.write({ entries: [entry(1)], done: () => assert.fail("not durable") });
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(opened.fatal.length, 1);
  opened.log.write({ entries: [entry(2)], done: () => assert.fail("not durable") });
  await new Promise((resolve) => setImmediate(resolve));
});

test("a new commit index alone is not flushed", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  await write(log, { entries: [entry(1)], hardState: hard(1) });
  disk.flushes = 0;
  await write(log, { hardState: hard(1, 1, 1) });
  assert.equal(disk.flushes, 0);
});

test("the commit of a membership change is flushed once and recovered", async () => {
  const disk = new MemoryDisk();
  const { log } = open(disk);
  const change = (index: number): Entry => ({
    index,
    term: 1,
    type: "confChange",
    data: new Uint8Array(0),
    confChange: { changes: [] },
  });
  await write(log, { entries: [entry(1), change(2), entry(3), change(4)], hardState: hard(1) });
  disk.flushes = 0;
  const commits = async (...indexes: number[]) => {
    for (const index of indexes) await write(log, { hardState: hard(1, 1, index) });
    return disk.flushes;
  };
  assert.equal(await commits(1), 0);
  assert.equal(await commits(2, 3), 1);
  // The second change commits only after a restart.
  disk.powerCut();
  const { log: reopened } = open(disk);
  assert.equal(reopened.hardState.commit, 2);
  disk.flushes = 0;
  await write(reopened, { hardState: hard(1, 1, 4) });
  assert.equal(disk.flushes, 1);
  disk.powerCut();
  assert.equal(open(disk).log.hardState.commit, 4);
  // A change that was overwritten no longer forces a flush.
  const { log: other } = open(disk);
  await write(other, { entries: [change(5)], hardState: hard(2, 1, 4) });
  await write(other, { entries: [entry(5, 3)], hardState: hard(3, 1, 4) });
  disk.flushes = 0;
  await write(other, { hardState: hard(3, 1, 5) });
  assert.equal(disk.flushes, 0);
});
