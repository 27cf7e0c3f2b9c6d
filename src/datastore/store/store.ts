/**
 * The replicated state machine: a multi-version key-value store in SQLite. Applying is deterministic, so the same log
 * entries produce the same keys, results, events and checksum on every replica. The store knows only the index and term
 * of each entry. It does not depend on Raft or track watchers. `tables.ts` describes the schema. Large values are kept
 * outside SQLite, in value files (`value-files.ts`).
 *
 * Whatever happens to its files, the store returns the correct result or throws an error that `asCorruption` recognizes.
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
import { StatusError } from "#lib/base/errors.ts";
import { isPaged, takePage } from "#lib/backend/pages.ts";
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
import { deleteCompactedRows } from "./compaction.ts";
import { asCorruption, corruptError } from "./corruption.ts";
import { CurrentRows } from "./current-rows.ts";
import { History, toKeyValue, tombstone } from "./history.ts";
import type { LatestRow } from "./key-index.ts";
import { KeyIndex } from "./key-index.ts";
import { LeaseTable } from "./lease-table.ts";
import { MetaTable } from "./meta-table.ts";
import { RevisionTimes } from "./revision-times.ts";
import type { RevisionTime } from "./revision-times.ts";
import { corruptRowError, matchesChecksum, rowChecksum } from "./row-checksum.ts";
import type { ScrubLimits, ScrubStep } from "./scrub.ts";
import { scrubStore } from "./scrub.ts";
import type { Digests, StorePosition } from "./stored-position.ts";
import { checkDigests, decodePosition, emptyPosition, encodePosition } from "./stored-position.ts";
import type { HistoryRow, Statements } from "./tables.ts";
import {
  checkIntegrity,
  inspectDatabase,
  isOutOfSpace,
  measureRows,
  openDatabase,
  prepareStatements,
} from "./tables.ts";
import type { Usage } from "./usage.ts";
import { rowBytes } from "./usage.ts";
import { FileValueDisk, valuesPath } from "./value-disk.ts";
import type { ValueDisk } from "./value-files.ts";
import { ValueFiles } from "./value-files.ts";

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

/** Most of these replace the store's files with parts of a simulated disk. */
export interface StoreParts {
  database?: DatabaseSync;
  /** Simulates a flush. */
  onFlush?: () => void;
  /** Calls back when a flush that starts now would complete. Defaults to a microtask. */
  later?: (flushed: () => void) => void;
  /** Stores large values. Without it, an in-memory store keeps all values in the database. */
  values?: ValueDisk;
  /** This process has just written the whole database, so SQLite's check of every page is skipped. */
  isNew?: boolean;
}

/** What a rollback returns to. */
interface Savepoint {
  position: StorePosition;
  digests: Digests;
  storedBytes: number;
}

/** A metadata value that was set since the last commit, after the entry at `index`. */
interface UncommittedMeta {
  index: number;
  name: string;
  value: string;
}

const maxUncommittedEntries = 4000;
const maxUncommittedBytes = 4 << 20;
/** The number of recent indexes whose state checksums are kept. */
const keptStateChecksums = 4096;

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
   * The last SQLite commit. Invariant: it is never ahead of `#position`, and it is stored in the same transaction as the
   * data that it covers.
   */
  #committed: Savepoint;
  /** The checksum of the schema, and the sum of the checksums of all rows in `history`. */
  readonly #digests: { schema: number; history: number };
  /** A ring buffer by index, which is valid from `#openedIndex` on. */
  readonly #stateChecksums = new Uint32Array(keptStateChecksums);
  readonly #openedIndex: number;
  /** Set if a rollback has failed. Memory and database then disagree, so nothing may be read or committed. */
  #failure: unknown;
  #uncommittedMeta: UncommittedMeta[] = [];
  #uncommittedBytes = 0;
  #loadedBytes = 0;
  #storedBytes: number;
  readonly leases: LeaseTable;
  readonly #meta: MetaTable;
  readonly #index: KeyIndex;
  readonly #history: History;
  readonly #current: CurrentRows;
  readonly #revisionTimes: RevisionTimes;
  readonly #values: ValueFiles | undefined;
  /** The open snapshot readers. Invariant: no value file is deleted while there is one. */
  readonly #readers = new Set<object>();
  /** Invariant: keys change only within a batch, and a batch is never partly committed. */
  #inBatch = false;
  /** The events of the command that is being applied. Invariant: empty between commands. */
  #events: WatchEvent[] = [];
  readonly #overrides: StoreParts;
  #checkpointer: Checkpointer | undefined;
  #closed = false;
  /** While set, values reuse the database's free pages, and checkpoints are due as soon as they can free disk space. */
  isDiskLow = false;
  /** Called before a read throws because of corruption, which the reader may be unable to handle. */
  onCorruption: ((error: Error) => void) | undefined;
  /**
   * Fetches an entry from the log, to reapply it after SQLite has rolled back the open transaction. Caching the entries
   * here would dominate the store's memory. If unset, such a rollback reverts the store to its last commit.
   */
  readLogEntry: ((index: number) => AppliedEntry) | undefined;

  /**
   * Opens or creates the database, and verifies everything except the values. `path` may be ":memory:". The caller keeps
   * ownership of a database in `parts`.
   */
  constructor(path: string, parts: StoreParts = {}) {
    this.path = path;
    this.#database = parts.database ?? openDatabase(path);
    this.#ownsDatabase = parts.database === undefined;
    this.#overrides = parts;
    try {
      if (parts.isNew !== true) checkIntegrity(this.#database);
      this.#digests = inspectDatabase(this.#database);
      this.#statements = prepareStatements(this.#database);
      this.#meta = new MetaTable(this.#statements);
      this.#index = new KeyIndex(this.#statements);
      this.#position = this.#readVerifiedPosition();
      this.#storedBytes = measureRows(this.#database);
    } catch (error) {
      if (this.#ownsDatabase) this.#database.close();
      throw error;
    }
    this.#committed = this.#savepoint();
    this.#openedIndex = this.#position.index;
    this.#recordStateChecksum();
    this.leases = new LeaseTable(this.#meta, this.#index);
    this.#history = new History({
      statements: this.#statements,
      index: this.#index,
      verify: (row) => this.verifyRow(row),
      compactRevision: () => this.compactRevision,
    });
    this.#current = new CurrentRows((key) => {
      const row = this.#index.latest(key);
      return row && this.verifyRow(row);
    });
    this.#revisionTimes = new RevisionTimes(this.#meta);
    const disk = parts.values ?? (path === ":memory:" ? undefined : new FileValueDisk(valuesPath(path)));
    this.#values = disk && new ValueFiles(disk, this.#statements);
  }

  #readVerifiedPosition(): StorePosition {
    const stored = this.#statements.getMeta.get("position");
    if (stored === undefined) {
      if (this.#digests.history !== 0 || this.#meta.digest !== 0)
        throw corruptError("its position is missing");
      return { ...emptyPosition };
    }
    const { position, digests } = decodePosition(String(stored["value"]));
    if (digests !== undefined) checkDigests(this.#storedDigests(), digests);
    return position;
  }

  /** The digests that follow every change. */
  get digests(): Digests & { history: number } {
    const { existing: keys, deleted: tombstones } = this.#index.digests;
    return { history: this.#digests.history, keys, tombstones, metadata: this.#meta.digest };
  }

  #storedDigests(): Digests {
    const valueFiles = crc32(JSON.stringify(this.#statements.valueFiles.all()));
    return { ...this.digests, schema: this.#digests.schema, valueFiles };
  }

  #savepoint(): Savepoint {
    return { position: { ...this.#position }, digests: this.digests, storedBytes: this.#storedBytes };
  }

  /**
   * Returns a checksum of the applied entries and the stored keys, which is equal on all correct replicas. Returns
   * undefined unless the index is recent.
   */
  stateChecksumAt(index: number): number | undefined {
    const oldest = Math.max(this.#openedIndex, this.#position.index - keptStateChecksums + 1);
    const isKept = index >= oldest && index <= this.#position.index;
    return isKept ? this.#stateChecksums[index % keptStateChecksums] : undefined;
  }

  #recordStateChecksum(): void {
    const { index, checksum } = this.#position;
    this.#stateChecksums[index % keptStateChecksums] = checksum ^ this.#index.digests.existing;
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

  get usage(): Usage {
    return this.#index.usage;
  }

  /** The size of all rows: the data and its history. */
  get storedBytes(): number {
    return this.#storedBytes;
  }

  /** Includes compacted rows until `compactStep` has deleted them. */
  get historyBytes(): number {
    return this.#storedBytes - this.usage.dataBytes;
  }

  /** The free pages of the database, whose file never shrinks. */
  get reusableBytes(): number {
    return Number(this.#database.prepare("PRAGMA freelist_count").get()?.["freelist_count"]) * 4096;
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
    if (this.#failure !== undefined) throw this.#failure;
    const before = this.#savepoint();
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
      this.#rollBack(before, this.#database.isTransaction);
      throw error;
    } finally {
      this.#inBatch = false;
    }
  }

  /** Whether `commit` should be called. The limits keep the dirty pages within SQLite's cache. */
  get commitDue(): boolean {
    const count = this.#position.index - this.#committed.position.index + this.#uncommittedMeta.length;
    return count >= maxUncommittedEntries || this.#uncommittedBytes >= maxUncommittedBytes;
  }

  /** Whether no more entries should be applied before a commit, because SQLite keeps its changes in memory. */
  get commitOverdue(): boolean {
    return this.#uncommittedBytes >= 4 * maxUncommittedBytes;
  }

  /** The total size of the values read so far. The size of an entry or a request does not tell how much it loads. */
  get loadedBytes(): number {
    return this.#loadedBytes;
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
    assert(
      this.#committed.position.index <= this.#position.index,
      "a rollback must not undo committed entries",
    );
    if (this.#failure !== undefined) throw this.#failure;
    if (!this.#database.isTransaction) return;
    this.#values?.flush();
    try {
      this.#statements.setMeta.run("position", encodePosition(this.#position, this.#storedDigests()));
      this.#database.exec("COMMIT");
    } catch (error) {
      // Some errors make SQLite roll back the whole transaction.
      if (!this.#database.isTransaction) this.#rollBack(this.#savepoint(), false);
      throw error;
    }
    this.#committed = this.#savepoint();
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

  #rollBack(to: Savepoint, isSavepointOpen: boolean): void {
    try {
      if (isSavepointOpen) {
        this.#database.exec("ROLLBACK TO batch; RELEASE batch");
        this.#resetTo(to);
      } else this.#reapply(to.position.index);
    } catch (error) {
      this.#failure =
        asCorruption(error) ?? new Error(`failed to roll back: ${String(error)}`, { cause: error });
      throw this.#failure;
    }
  }

  #resetTo({ position, digests, storedBytes }: Savepoint): void {
    this.#storedBytes = storedBytes;
    this.#position = { ...position };
    this.#events = [];
    this.#digests.history = digests["history"]!;
    this.#meta.reload();
    this.#index.reload();
    checkDigests(this.digests, digests);
    this.#history.clearCache();
    this.leases.reload();
    this.#revisionTimes.reload();
    this.#values?.reload();
  }

  /** Reapplies the entries from the last commit to `upTo`. This uses only SQLite's cache and needs no disk space. */
  #reapply(upTo: number): void {
    const metadata = this.#uncommittedMeta;
    this.#uncommittedMeta = [];
    this.#uncommittedBytes = 0;
    this.#resetTo(this.#committed);
    const readLogEntry = this.readLogEntry;
    if (readLogEntry === undefined) return;
    this.#database.exec("BEGIN IMMEDIATE");
    this.#inBatch = true;
    try {
      for (let { index } = this.#committed.position; ;) {
        for (const meta of metadata) if (meta.index === index) this.setMeta(meta.name, meta.value);
        if (++index > upTo) break;
        const { term, command } = readLogEntry(index);
        this.apply(index, term, command);
      }
      this.#values?.save();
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
    this.#recordStateChecksum();
    for (const { kv } of applied.events) this.#uncommittedBytes += kv.value.length;
    return applied;
  }

  /** Runs a read, and reports any corruption that it meets to `onCorruption`. */
  reading<T>(work: () => T): T {
    try {
      if (this.#failure !== undefined) throw this.#failure;
      return work();
    } catch (error) {
      const corruption = asCorruption(error);
      if (corruption !== undefined && !this.#closed) this.onCorruption?.(corruption);
      throw corruption ?? error;
    }
  }

  /** Reads the applied state. The caller is responsible for linearizability. */
  read(request: RangeRequest): RangeResult {
    checkReadRevision(request.revision, this.revision, this.compactRevision);
    return this.reading(() => this.range(request));
  }

  range(request: RangeRequest): RangeResult {
    const { countOnly = false } = request;
    const [revision, limit] = [request.revision || Infinity, request.limit || Infinity];
    if (request.end === undefined && revision === Infinity) return this.#getSingleKey(request);
    if (isPaged(request))
      return { revision: this.revision, ...takePage(this.#history.scan(request, revision), limit) };
    const { kvs, count } = this.#history.range(request, revision, countOnly ? 0 : limit);
    return { revision: this.revision, kvs, count, more: count > limit };
  }

  hasLease(id: string): boolean {
    return this.leases.granted.has(id);
  }

  put(key: string, value: Uint8Array, lease: string, revision: number): KeyValue | undefined {
    const { removeGone, setCurrent, setNewest } = this.#statements;
    const row = this.#current.take(key);
    const previous = row === undefined || row.version === 0 ? undefined : toKeyValue(row);
    const kv: KeyValue = {
      key,
      value,
      createRevision: previous?.createRevision ?? revision,
      modRevision: revision,
      version: (previous?.version ?? 0) + 1,
      lease,
    };
    this.#append(kv, row, (id) => {
      if (row?.version === 0) removeGone.run(key);
      if (row !== undefined && row.version > 0) setNewest.run(row.named, id);
      else setCurrent.run(key, id);
    });
    this.#events.push(previous === undefined ? { type: "put", kv } : { type: "put", kv, previous });
    return previous;
  }

  delete(key: string, end: string | undefined, revision: number): KeyValue[] {
    const deleted = this.range(end === undefined ? { key } : { key, end }).kvs;
    for (const previous of deleted) {
      const row = this.#current.take(previous.key);
      if (row === undefined) throw corruptError(`key ${JSON.stringify(previous.key)} has no row`);
      const kv = tombstone(row.key, revision);
      this.#append(kv, row, (id) => {
        this.#statements.setGone.run(row.key, id);
        this.#statements.removeCurrent.run(row.key);
        this.#statements.removeNewest.run(row.named);
      });
      this.#events.push({ type: "delete", kv, previous });
    }
    return deleted;
  }

  events(request: WatchRequest, fromRevision: number, limit: number): { events: WatchEvent[]; upTo: number } {
    return this.reading(() => this.#history.events(request, fromRevision, this.revision, limit));
  }

  /** Returns the row with its value loaded. Throws FatalError "corrupt" if it does not match its checksum. */
  verifyRow<Row extends HistoryRow>(row: Row): Row {
    if (row.place !== null) {
      if (this.#closed) throw new StatusError("InternalError", "this copy of the datastore was replaced");
      Object.assign(row, { value: this.#values?.read(row.place, row.size ?? 0), place: null });
    }
    if (!matchesChecksum(row)) throw corruptRowError(row);
    this.#loadedBytes += row.value.length;
    return row;
  }

  /** Starts a pass over all data on disk. Its steps return the errors without calling `onCorruption`. */
  scrub(limits: ScrubLimits): Generator<ScrubStep, void> {
    const checks = {
      row: (row: HistoryRow) => void this.#history.previousRow(this.verifyRow(row)),
      block: (key: string) => this.#index.verifyBlock(key),
    };
    return scrubStore(this.#statements, checks, limits);
  }

  /** Returns a metadata value. Metadata is stored outside the key space and has no revisions. */
  getMeta(name: string): string | undefined {
    return this.#meta.get(name);
  }

  /** Returns all metadata as a snapshot contains it. */
  allMeta(): { name: string; value: string }[] {
    return [...this.#meta.withPrefix(""), { name: "position", value: JSON.stringify(this.#position) }];
  }

  /** Sets a metadata value in the current batch, for state that follows from an entry without being a command. */
  setMeta(name: string, value: string): void {
    assert(this.#inBatch, "metadata must be set within a batch");
    this.#meta.set(name, value);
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
    const progress = deleteCompactedRows(
      {
        statements: this.#statements,
        index: this.#index,
        verify: (row) => this.verifyRow(row),
        onDeleted: ({ checksum, place, size, valueBytes }, key) => {
          this.#storedBytes -= rowBytes(key, valueBytes);
          this.#digests.history = (this.#digests.history - checksum) >>> 0;
          if (place !== null) this.#values?.release(place, size ?? 0);
        },
      },
      this.#position,
      limit,
    );
    Object.assign(this.#position, progress);
    // The IDs of the deleted rows can be used again.
    this.#history.clearCache();
  }

  /** Frees the clean pages of SQLite's cache. Uncommitted changes stay, and nothing is written. */
  releaseCaches(): void {
    this.#history.clearCache();
    this.#database.exec("PRAGMA shrink_memory");
  }

  /** Synchronously makes all applied entries durable, and returns the durable index. */
  flush(): number {
    this.commit();
    this.#database.exec("PRAGMA wal_checkpoint(PASSIVE)");
    this.#overrides.onFlush?.();
    return this.#committed.position.index;
  }

  /** Whether `checkpoint` should be called, because the WAL is large or the disk needs the space of unused value files. */
  get checkpointDue(): boolean {
    if (this.isDiskLow && this.#readers.size === 0 && this.#values?.unneeded.length) return true;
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
    try {
      if (this.#ownsDatabase && this.#database.isOpen) this.commit();
    } catch {
      // The next start applies the uncommitted entries again, and meets any corruption that prevented the commit.
    }
    this.#values?.close();
    if (!this.#ownsDatabase || !this.#database.isOpen) return;
    this.#checkpointer?.close();
    this.#database.close();
    this.#checkpointer?.release();
  }

  #getCheckpointer(): Checkpointer {
    this.#checkpointer ??= new Checkpointer(this.path, this.#database, () => this.commit());
    this.#checkpointer.isDiskLow = this.isDiskLow;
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
          this.#meta.set(command.name, command.value);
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
    const row = this.#current.get(request.key);
    if (row === undefined || row.version === 0)
      return { revision: this.revision, kvs: [], count: 0, more: false };
    const kv = toKeyValue(row);
    const kvs =
      request.countOnly === true ? [] : [request.keysOnly === true ? { ...kv, value: emptyBytes } : kv];
    return { revision: this.revision, kvs, count: 1, more: false };
  }

  /** Inserts the row that follows `previous`. `link` must make the key lead to the new row's ID. */
  #append(kv: KeyValue, previous: LatestRow | undefined, link: (id: number) => void): void {
    assert(this.#inBatch, "keys must be changed within a batch");
    const { key, modRevision: revision, createRevision: created, version, lease, value } = kv;
    const checksum = rowChecksum({ key, revision, create_revision: created, version, lease, value });
    const reusesPages = this.isDiskLow && this.reusableBytes > value.length;
    const place = reusesPages ? undefined : this.#values?.reserve(value.length);
    const [size, inlineValue] = place === undefined ? [null, value] : [value.length, emptyBytes];
    const { insertHistory } = this.#statements;
    const { lastInsertRowid } = insertHistory.run(
      key,
      revision,
      created,
      version,
      lease,
      previous?.id ?? null,
      checksum,
      place ?? null,
      size,
      inlineValue,
    );
    const id = Number(lastInsertRowid);
    if (place !== undefined) this.#values?.put(place, id, value);
    link(id);
    this.#storedBytes += rowBytes(key, value.length);
    this.#digests.history = (this.#digests.history + checksum) >>> 0;
    this.#index.replace(key, previous, {
      id,
      key,
      revision,
      create_revision: created,
      version,
      lease,
      checksum,
      valueBytes: value.length,
    });
  }
}
