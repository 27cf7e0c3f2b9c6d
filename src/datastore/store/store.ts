/**
 * The replicated state machine: a multi-version key-value store in SQLite. Applying is deterministic, so the same log
 * entries produce the same keys, results, events and checksum on every replica. The store knows only the index and term
 * of each entry. It does not depend on Raft or track watchers. `tables.ts` describes the schema. Large values are kept
 * outside SQLite, in value files (`value-files.ts`).
 */

import type { DatabaseSync } from "node:sqlite";
import { crc32 } from "node:zlib";
import { assert } from "#lib/base/assert.ts";
import type {
  KeyValue,
  RangeRequest,
  RangeResult,
  TransactionResult,
  WatchEvent,
  WatchRequest,
} from "#lib/backend/backend.ts";
import type { FatalError } from "#lib/base/errors.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { TransactionState } from "#lib/backend/transaction.ts";
import {
  checkFence,
  checkReadRevision,
  compactedError,
  evaluateTransaction,
  futureRevisionError,
} from "#lib/backend/transaction.ts";
import type { WatchHistory } from "#lib/backend/watch-hub.ts";
import { writeWatchEvent } from "./backend-records.ts";
import { ByteWriter } from "./bytes.ts";
import type { CheckpointEvents } from "./checkpoint.ts";
import { Checkpointer } from "./checkpoint.ts";
import type { Command } from "./command.ts";
import { CurrentRows } from "./current-rows.ts";
import { endOf, History, tombstone } from "./history.ts";
import { LeaseTable } from "./lease-table.ts";
import { RevisionTimes } from "./revision-times.ts";
import type { RevisionTime } from "./revision-times.ts";
import { corruptRowError, checkRowChecksum, rowChecksum } from "./row-checksum.ts";
import type { ScrubLimits, ScrubStep } from "./scrub.ts";
import { scrubRows } from "./scrub.ts";
import type { HistoryRow, Statements, StorePosition } from "./tables.ts";
import { FileValueDisk, valuesPath } from "./value-disk.ts";
import type { ValueDisk } from "./value-files.ts";
import { ValueFiles } from "./value-files.ts";
import { firstRowSince, isOutOfSpace, openDatabase, parsePosition, prepareStatements } from "./tables.ts";

/** The arguments of `apply` besides the index. */
export interface AppliedEntry {
  term: number;
  command: Command | undefined;
}

/** The outcome of a command: a result, or the error that rejected it. It is the same on every replica. */
export interface Applied {
  result?: TransactionResult;
  error?: StatusError;
  events: WatchEvent[];
  revision: number;
  /** The lease that was granted or revoked. */
  lease?: string;
}

/**
 * A shared buffer, valid only within one call. A buffer per value would create off-heap garbage that V8 collects late.
 */
const checksumScratch = new ByteWriter(4096);

const emptyBytes = new Uint8Array(0);

const emptyPosition: StorePosition = {
  index: 0,
  term: 0,
  revision: 1,
  compactRevision: 0,
  compactFrom: 0,
  compactCursor: -1,
  checksum: 0,
};

/** Replaces the store's files with parts of a simulated disk. */
export interface StoreParts {
  database?: DatabaseSync;
  /** Simulates a flush. */
  onFlush?: () => void;
  /** Calls back when a flush that starts now would complete. Defaults to a microtask. */
  later?: (flushed: () => void) => void;
  /** Stores large values. Without it, an in-memory store keeps all values in the database. */
  values?: ValueDisk;
}

type CompactedRow = Pick<HistoryRow, "id" | "key" | "revision" | "version" | "previous">;

/** A metadata value that was set since the last commit, after the entry at `index`. */
interface UncommittedMeta {
  index: number;
  name: string;
  value: string;
}

const maxUncommittedEntries = 4000;
const maxUncommittedBytes = 4 << 20;

export class Store implements TransactionState, WatchHistory {
  readonly path: string;
  readonly #database: DatabaseSync;
  readonly #ownsDatabase: boolean;
  readonly #statements: Statements;
  /**
   * The position after the last applied entry. Only a rollback moves it back. Invariants:
   * - `index` increases by one per entry, and `term` never decreases.
   * - `revision` increases by one per entry that changes a key, so revisions have no gaps.
   * - `compactRevision` is at most `revision`.
   * - `checksum` depends on all entries ever applied, but not on how they were batched.
   */
  #position: StorePosition;
  /**
   * The position at the last SQLite commit. Invariant: it is never ahead of `#position`, and it is stored in the same
   * transaction as the data that it covers.
   */
  #committed: StorePosition;
  #uncommittedMeta: UncommittedMeta[] = [];
  #uncommittedBytes = 0;
  readonly leases: LeaseTable;
  readonly #history: History;
  readonly #current: CurrentRows;
  readonly #revisionTimes: RevisionTimes;
  readonly #values: ValueFiles | undefined;
  /** The open snapshot readers. Invariant: no value file is deleted while there is one. */
  readonly #readers = new Set<object>();
  /** Whether the cluster's format allows writing to the `newer` table. */
  #usesNewerTable = false;
  /** Invariant: keys change only within a batch, and a batch is never partly committed. */
  #inBatch = false;
  /** The events of the command that is being applied. Invariant: empty between commands. */
  #events: WatchEvent[] = [];
  readonly #overrides: StoreParts;
  #checkpointer: Checkpointer | undefined;
  #closed = false;
  /** Called before the error for a corrupt row is thrown, because the reader may be unable to handle the corruption. */
  onCorruption: ((error: Error) => void) | undefined;
  /**
   * Fetches an entry from the log, to reapply it after SQLite has rolled back the open transaction. Caching the entries
   * here would dominate the store's memory. If unset, such a rollback reverts the store to its last commit.
   */
  readLogEntry: ((index: number) => AppliedEntry) | undefined;

  /** Opens or creates the database. `path` may be ":memory:". The caller keeps ownership of a database in `parts`. */
  constructor(path: string, parts: StoreParts = {}) {
    this.path = path;
    this.#database = parts.database ?? openDatabase(path);
    this.#ownsDatabase = parts.database === undefined;
    this.#overrides = parts;
    this.#statements = prepareStatements(this.#database);
    const stored = this.getMeta("position");
    this.#position = stored === undefined ? { ...emptyPosition } : parsePosition(stored);
    this.#committed = { ...this.#position };
    this.leases = new LeaseTable(this.#statements);
    this.#history = new History(this.#statements, (row) => this.verifyRow(row));
    this.#current = new CurrentRows(this.#statements, this.#history);
    this.#revisionTimes = new RevisionTimes(this.#statements);
    const disk = parts.values ?? (path === ":memory:" ? undefined : new FileValueDisk(valuesPath(path)));
    this.#values = disk && new ValueFiles(disk, this.#statements);
  }

  /** Sets the cluster's format, so that the store writes nothing that an older member could not read. */
  set format(format: number) {
    if (this.#values !== undefined) this.#values.enabled = format >= 3;
    this.#usesNewerTable = format >= 4;
  }

  get position(): Readonly<StorePosition> {
    return this.#position;
  }

  get revision(): number {
    return this.#position.revision;
  }

  /** Returns samples of the wall-clock times at which the retained revisions were written, oldest first. */
  revisionTimes(): RevisionTime[] {
    return this.#revisionTimes.all();
  }

  get compactRevision(): number {
    return this.#position.compactRevision;
  }

  get databaseBytes(): number {
    const { page_count: pages } = this.#database.prepare("PRAGMA page_count").get() as { page_count: number };
    return pages * 4096 + (this.#values?.sizeBytes ?? 0);
  }

  /**
   * Runs `work`, which applies entries, atomically. If it throws, for example on a full disk, its changes are rolled
   * back and it can be retried. Reads from this store see the changes immediately. If the process crashes before
   * `commit`, the entries must be applied again.
   */
  batch<T>(work: () => T): T {
    assert(!this.#inBatch, "batches must not be nested");
    const before = { ...this.#position };
    const { length } = this.#uncommittedMeta;
    const bytes = this.#uncommittedBytes;
    if (!this.#database.isTransaction) this.#database.exec("BEGIN IMMEDIATE");
    this.#database.exec("SAVEPOINT batch");
    this.#inBatch = true;
    try {
      const result = this.#current.withCache(work);
      this.#values?.save();
      this.#database.exec("RELEASE batch");
      return result;
    } catch (error) {
      this.#uncommittedMeta.length = length;
      this.#uncommittedBytes = bytes;
      if (this.#database.isTransaction) {
        this.#database.exec("ROLLBACK TO batch; RELEASE batch");
        this.#resetTo(before);
      } else this.#reapply(before.index);
      throw error;
    } finally {
      this.#inBatch = false;
    }
  }

  /** Whether `commit` should be called. The limits keep the dirty pages within SQLite's cache. */
  get commitDue(): boolean {
    const count = this.#position.index - this.#committed.index + this.#uncommittedMeta.length;
    return count >= maxUncommittedEntries || this.#uncommittedBytes >= maxUncommittedBytes;
  }

  /**
   * Returns true if `commit` would not block on the disk. Otherwise, starts a background flush, and the caller should
   * try again after the next batch. Throws like `commit`.
   */
  prepareCommit(): boolean {
    return this.#values?.prepare() !== false;
  }

  /** Resolves once `prepareCommit` returns true. Rejects if it throws. May never settle if the store is closed. */
  async whenPrepared(): Promise<void> {
    await this.#values?.prepared();
  }

  /** Commits the applied entries to SQLite. Throws if the disk is full, which loses nothing and can be retried. */
  commit(): void {
    assert(!this.#inBatch, "commit must not be called within a batch");
    assert(this.#committed.index <= this.#position.index, "a rollback must not undo committed entries");
    if (!this.#database.isTransaction) return;
    this.#values?.flush();
    try {
      this.#statements.setMeta.run("position", JSON.stringify(this.#position));
      this.#database.exec("COMMIT");
    } catch (error) {
      // Some errors make SQLite roll back the whole transaction.
      if (!this.#database.isTransaction) this.#reapply(this.#position.index);
      throw error;
    }
    this.#committed = { ...this.#position };
    this.#uncommittedMeta = [];
    this.#uncommittedBytes = 0;
  }

  /** Like `commit`, but returns false if the disk is full. */
  tryCommit(): boolean {
    try {
      this.commit();
      return true;
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      return false;
    }
  }

  #resetTo(position: StorePosition): void {
    this.#position = position;
    this.#events = [];
    this.leases.reload();
    this.#revisionTimes.reload();
    this.#values?.reload();
  }

  /** Reapplies the entries from the last commit to `upTo`. This uses only SQLite's cache and needs no disk space. */
  #reapply(upTo: number): void {
    const metadata = this.#uncommittedMeta;
    this.#uncommittedMeta = [];
    this.#uncommittedBytes = 0;
    this.#resetTo({ ...this.#committed });
    const readLogEntry = this.readLogEntry;
    if (readLogEntry === undefined) return;
    this.#database.exec("BEGIN IMMEDIATE");
    this.#inBatch = true;
    try {
      for (let { index } = this.#committed; ;) {
        for (const meta of metadata) if (meta.index === index) this.setMeta(meta.name, meta.value);
        if (++index > upTo) break;
        const { term, command } = readLogEntry(index);
        this.apply(index, term, command);
      }
      this.#values?.save();
    } catch (error) {
      throw new Error(`failed to reapply entries after a rollback: ${String(error)}`, { cause: error });
    } finally {
      this.#inBatch = false;
    }
  }

  /** Applies the next log entry. Must be called within `batch`. */
  apply(index: number, term: number, command: Command | undefined): Applied {
    assert(this.#inBatch, "entries must be applied within a batch");
    assert(
      index === this.#position.index + 1,
      `entry ${index} must directly follow the applied index ${this.#position.index}`,
    );
    assert(term >= this.#position.term, "the applied term must not decrease");
    assert(this.#events.length === 0, "no events may be left over from an earlier command");
    this.#position.index = index;
    this.#position.term = term;
    const before = this.revision;
    const applied = this.#execute(command, term);
    if (command !== undefined && this.revision > before)
      this.#revisionTimes.record(this.revision, command.timeMs);
    this.#addToChecksum(index, applied);
    for (const { kv } of applied.events) this.#uncommittedBytes += kv.value.length;
    return applied;
  }

  /** Reads the applied state. The caller is responsible for linearizability. Throws FatalError for a corrupt row. */
  read(request: RangeRequest): RangeResult {
    checkReadRevision(request.revision, this.revision, this.compactRevision);
    return this.range(request);
  }

  range(request: RangeRequest): RangeResult {
    const past = request.revision !== undefined && request.revision !== 0 ? request.revision : undefined;
    const limit = request.limit === undefined || request.limit === 0 ? undefined : request.limit;
    if (request.end === undefined && past === undefined) return this.#getSingleKey(request);
    const rows = request.countOnly === true ? [] : this.#rows(request, past, limit ?? -1);
    let count = rows.length;
    if (request.countOnly === true || count === limit) count = this.#count(request, past);
    const more = request.countOnly === true ? limit !== undefined && count > limit : count > rows.length;
    return { revision: this.revision, kvs: rows.map((row) => this.#history.toKeyValue(row)), count, more };
  }

  #rows(request: RangeRequest, revision: number | undefined, limit: number): HistoryRow[] {
    const statements = this.#statements;
    const [start, end] = [request.key, endOf(request)];
    const newest = request.keysOnly === true ? statements.currentKeys : statements.currentRange;
    const past = request.keysOnly === true ? statements.pastKeys : statements.pastRange;
    const rows =
      revision === undefined ? newest.all(start, end, limit) : past.all({ start, end, revision, limit });
    return rows as HistoryRow[];
  }

  #count(request: RangeRequest, revision: number | undefined): number {
    const { currentCount, pastCount } = this.#statements;
    const [start, end] = [request.key, endOf(request)];
    const row =
      revision === undefined ? currentCount.get(start, end) : pastCount.get({ start, end, revision });
    return (row as { count: number }).count;
  }

  hasLease(id: string): boolean {
    return this.leases.granted.has(id);
  }

  put(key: string, value: Uint8Array, lease: string, revision: number): KeyValue | undefined {
    const { removeGone, setCurrent, setNewest } = this.#statements;
    const row = this.#current.take(key);
    const previous = row?.kv;
    const kv: KeyValue = {
      key,
      value,
      createRevision: previous?.createRevision ?? revision,
      modRevision: revision,
      version: (previous?.version ?? 0) + 1,
      lease,
    };
    const before = row ?? (removeGone.get(key) as { id: number } | undefined);
    const id = this.#append(kv, before?.id);
    if (row === undefined || !this.#usesNewerTable) setCurrent.run(key, id);
    else setNewest.run(row.named, id);
    this.#events.push(previous === undefined ? { type: "put", kv } : { type: "put", kv, previous });
    return previous;
  }

  delete(key: string, end: string | undefined, revision: number): KeyValue[] {
    const deleted = this.range(end === undefined ? { key } : { key, end }).kvs;
    for (const previous of deleted) {
      this.#current.invalidate(previous.key);
      const kv = tombstone(previous.key, revision);
      const newest = this.#statements.newestOf.get({ key: previous.key }) as { id: number };
      this.#statements.setGone.run(previous.key, this.#append(kv, newest.id));
      const { id } = this.#statements.removeCurrent.get(previous.key) as { id: number };
      this.#statements.removeNewest.run(id);
      this.#events.push({ type: "delete", kv, previous });
    }
    return deleted;
  }

  events(request: WatchRequest, fromRevision: number, limit: number): { events: WatchEvent[]; upTo: number } {
    return this.#history.events(request, fromRevision, this.revision, limit);
  }

  /** Returns the row with its value loaded. Throws FatalError "corrupt" if it fails verification. */
  verifyRow(row: HistoryRow): HistoryRow {
    const corruption = this.#loadAndCheck(row);
    if (corruption === undefined) return row;
    if (!this.#closed) this.onCorruption?.(corruption);
    throw corruption;
  }

  /** Loads the row's value from its value file if necessary, and returns an error if the row is corrupt. */
  #loadAndCheck(row: HistoryRow): FatalError | undefined {
    if (row.place !== null) {
      if (this.#closed) throw new StatusError("InternalError", "this copy of the datastore was replaced");
      const value = this.#values?.read(row.place, row.size ?? 0);
      if (value === undefined) return corruptRowError(row);
      Object.assign(row, { value, place: null });
    }
    return checkRowChecksum(row);
  }

  /** Checks the rows with IDs greater than `after`. Returns the errors without calling `onCorruption`. */
  scrub(after: number, limits: ScrubLimits): ScrubStep {
    return scrubRows(this.#statements, (row) => this.#loadAndCheck(row), this.compactRevision, after, limits);
  }

  /** Returns a metadata value. Metadata is stored outside the key space and has no revisions. */
  getMeta(name: string): string | undefined {
    const row = this.#statements.getMeta.get(name) as { value: string } | undefined;
    return row?.value;
  }

  /** Sets a metadata value in the current batch, for state that follows from an entry without being a command. */
  setMeta(name: string, value: string): void {
    assert(this.#inBatch, "metadata must be set within a batch");
    this.#statements.setMeta.run(name, value);
    this.#uncommittedMeta.push({ index: this.#position.index, name, value });
  }

  /** Whether `compactStep` has work: compacted rows to delete, or value files that are mostly garbage. */
  get compactionPending(): boolean {
    return this.#position.compactCursor >= 0 || this.#values?.needsDefragment === true;
  }

  /**
   * Deletes a part of the compacted history. It examines at most `limit` rows, so it can run between batches. The total
   * work is proportional to the changes since the last compaction, not to the size of the store.
   */
  compactStep(limit: number): void {
    if (!this.compactionPending) return;
    this.batch(() => {
      if (this.#position.compactCursor >= 0) this.#removeCompacted(limit);
      else this.#values?.defragmentStep();
    });
    // While the value files are being flushed, defragmenting pauses, and a later step commits.
    if (this.prepareCommit()) this.commit();
  }

  #removeCompacted(limit: number): void {
    const { compactFrom, compactRevision, compactCursor } = this.#position;
    const { compactCandidates, forgetGone } = this.#statements;
    const first = compactCursor > 0 ? compactCursor + 1 : firstRowSince(this.#statements, compactFrom);
    const rows = compactCandidates.all(first, compactRevision, limit) as CompactedRow[];
    for (const row of rows) {
      let older = row.previous;
      while (older !== null) older = this.#removeRow(older);
      if (row.version > 0 || row.revision === compactRevision) continue;
      this.#removeRow(row.id);
      forgetGone.run(row.key, row.id);
    }
    const last = rows.at(-1);
    if (last === undefined || rows.length < limit) {
      // The rows of the compact revision itself are kept, so the next compaction starts with them.
      this.#position.compactFrom = compactRevision;
      this.#position.compactCursor = -1;
    } else {
      this.#position.compactFrom = last.revision;
      this.#position.compactCursor = last.id;
    }
  }

  /**
   * Deletes a row. Returns the ID of the key's previous row, or null if there is none or the row was already deleted.
   */
  #removeRow(id: number): number | null {
    const row = this.#statements.deleteRow.get(id) as
      | Pick<HistoryRow, "previous" | "place" | "size">
      | undefined;
    if (typeof row?.place === "number") this.#values?.release(row.place, row.size ?? 0);
    return row?.previous ?? null;
  }

  /** Frees the clean pages of SQLite's cache. Uncommitted changes stay, and nothing is written. */
  releaseCaches(): void {
    this.#database.exec("PRAGMA shrink_memory");
  }

  /** Synchronously makes all applied entries durable, and returns the durable index. */
  flush(): number {
    this.commit();
    this.#database.exec("PRAGMA wal_checkpoint(PASSIVE)");
    this.#overrides.onFlush?.();
    return this.#committed.index;
  }

  /** Whether the WAL is large enough that `checkpoint` should be called. */
  get checkpointDue(): boolean {
    return this.path !== ":memory:" && this.#getCheckpointer().due;
  }

  /** Whether a checkpoint is in progress. */
  get checkpointing(): boolean {
    return this.#checkpointer?.running === true;
  }

  /**
   * Makes all applied entries durable without blocking the thread. Calls must not overlap. Rejects like
   * `Checkpointer.run`. If the store is closed in the meantime, `onDurable` is not called.
   */
  async checkpoint(events: CheckpointEvents): Promise<void> {
    await this.#values?.prepared();
    if (this.#closed) return;
    this.commit();
    const unneeded = this.#values?.unneeded ?? [];
    const onDurable = () => {
      if (this.#readers.size === 0) this.#values?.remove(unneeded);
      events.onDurable();
    };
    if (this.path !== ":memory:") {
      await this.#getCheckpointer().run({ ...events, onDurable });
      return;
    }
    const later = this.#overrides.later ?? queueMicrotask;
    events.onPauseWrites(true);
    await new Promise<void>((resolve) => {
      later(resolve);
    });
    if (this.#closed) return;
    this.commit();
    this.#overrides.onFlush?.();
    onDurable();
    events.onPauseWrites(false);
  }

  /** Prevents value files from being deleted until the returned function is called. */
  pinValueFiles(): () => void {
    const reader = {};
    this.#readers.add(reader);
    return () => void this.#readers.delete(reader);
  }

  close(): void {
    this.#closed = true;
    // This commit may fail, because the next start reapplies uncommitted entries.
    if (this.#ownsDatabase && this.#database.isOpen) this.tryCommit();
    this.#values?.close();
    if (!this.#ownsDatabase || !this.#database.isOpen) return;
    this.#checkpointer?.close();
    this.#database.close();
    this.#checkpointer?.release();
  }

  #getCheckpointer(): Checkpointer {
    this.#checkpointer ??= new Checkpointer(this.path, this.#database, () => this.commit());
    return this.#checkpointer;
  }

  /** Returns an image of an in-memory database. Used for snapshots and by the simulated disk. */
  serialize(): Uint8Array {
    this.commit();
    return this.#database.serialize();
  }

  #execute(command: Command | undefined, term: number): Applied {
    const before = this.revision;
    try {
      if (command === undefined) return { events: [], revision: before };
      switch (command.type) {
        case "transact": {
          const result = evaluateTransaction(command.transaction, this, term);
          return { ...this.#takeEvents(), result };
        }
        case "compact":
          this.#compact(command.revision);
          return { events: [], revision: before };
        case "note":
          this.#statements.setMeta.run(command.name, command.value);
          return { events: [], revision: before };
        case "leaseGrant":
          this.leases.grant(command.id, command.ttlSeconds);
          return { events: [], revision: before, lease: command.id };
        case "leaseRevoke":
          checkFence(command.fenceTerm, term);
          for (const key of this.leases.revoke(command.id)) this.delete(key, undefined, before + 1);
          return { ...this.#takeEvents(), lease: command.id };
      }
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      assert(this.#events.length === 0, "a rejected command must not change any key");
      return { events: [], revision: before, error };
    }
  }

  #takeEvents(): { events: WatchEvent[]; revision: number } {
    const events = this.#events;
    this.#events = [];
    if (events.length > 0) this.#position.revision++;
    return { events, revision: this.#position.revision };
  }

  #compact(revision: number): void {
    if (revision > this.revision) throw futureRevisionError();
    if (revision <= this.compactRevision) throw compactedError();
    this.#position.compactRevision = revision;
    this.#revisionTimes.compact(revision);
    // A compaction that is still in progress revisits its last revision, whose tombstones can now be deleted.
    this.#position.compactCursor = 0;
  }

  /** Adds an entry's outcome and the values that it wrote to the running checksum. */
  #addToChecksum(index: number, applied: Applied): void {
    const out = checksumScratch.restart();
    out.integer(index).integer(applied.revision).integer(this.compactRevision);
    out.text(applied.error?.reason ?? "");
    if (applied.lease !== undefined) out.key(applied.lease);
    for (const event of applied.events) {
      writeWatchEvent(out, event.previous === undefined ? event : { type: event.type, kv: event.kv });
    }
    this.#position.checksum = crc32(out.view(), this.#position.checksum);
  }

  #getSingleKey(request: RangeRequest): RangeResult {
    const kv = this.#current.get(request.key)?.kv;
    if (kv === undefined) return { revision: this.revision, kvs: [], count: 0, more: false };
    const kvs =
      request.countOnly === true ? [] : [request.keysOnly === true ? { ...kv, value: emptyBytes } : kv];
    return { revision: this.revision, kvs, count: 1, more: false };
  }

  /** Inserts a history row and returns its ID. `previous` is the ID of the key's previous row. */
  #append(kv: KeyValue, previous: number | undefined): number | bigint {
    assert(this.#inBatch, "keys must be changed within a batch");
    const { key, modRevision: revision, createRevision: created, version, lease, value } = kv;
    const checksum = rowChecksum({ key, revision, create_revision: created, version, lease, value });
    const place = this.#values?.reserve(value.length);
    const [size, inlineValue] = place === undefined ? [null, value] : [value.length, emptyBytes];
    const { insertHistory } = this.#statements;
    const { lastInsertRowid: id } = insertHistory.run(
      key,
      revision,
      created,
      version,
      lease,
      previous ?? null,
      checksum,
      place ?? null,
      size,
      inlineValue,
    );
    if (place !== undefined) this.#values?.put(place, Number(id), value);
    return id;
  }
}
