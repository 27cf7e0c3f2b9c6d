/**
 * The durable Raft log (write-ahead log). `log-segments.ts` manages the files, and `log-entries.ts` serves the reads.
 *
 * Writes use group commit: while one batch is being flushed, new writes are collected into the next.
 */

import { assert } from "#lib/base/assert.ts";
import { FatalError, toError } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import type { Entry, HardState, StoredLog } from "#datastore/raft/types.ts";
import { ByteWriter } from "#datastore/store/bytes.ts";
import type { FormatRange } from "#datastore/store/format.ts";
import { supportedFormats } from "#datastore/store/format.ts";
import type { RecordPlace } from "./log-entries.ts";
import { LogEntries } from "./log-entries.ts";
import { isOutOfSpace } from "#datastore/store/tables.ts";
import type { LogState } from "./log-recovery.ts";
import { recoverLog, writeLogState } from "./log-recovery.ts";
import type { ClosedSegment, NewRecord } from "./log-segments.ts";
import { LogSegments } from "./log-segments.ts";
import type { Disk } from "../ports.ts";
import { writeEntry } from "./raft-records.ts";

export interface LogOptions {
  disk: Disk;
  logger: Logger;
  segmentBytes?: number;
  /** The accepted segment formats. Defaults to the formats that this release supports. */
  formats?: FormatRange;
  /** Called after a disk failure that leaves the written data in an unknown state. */
  onFatal(error: Error): void;
  /**
   * Called asynchronously with true after each write that hits a full disk, and with false once a write succeeds again.
   * Writes stay queued in the meantime.
   */
  onFull(full: boolean): void;
  /** Schedules a retry after a write failed on a full disk. */
  retryLater(retry: () => void): void;
  /** Called when a flush starts. Returns a function to call when it has finished. */
  timeFlush?(): () => void;
}

/** A change to make durable. Absent fields leave that part of the log unchanged. */
export interface LogWrite {
  entries: readonly Entry[];
  hardState?: HardState;
  /** Discards all entries and continues after this snapshot position. */
  reset?: { index: number; term: number };
  /** Discards the entries up to and including this position. */
  compact?: { index: number; term: number };
  done(): void;
}

/** An upper bound: 8 bytes for each of the index, term and length varints, plus the type. */
const entryHeaderBytes = 32;
const maxBatchBytes = 1 << 20;

export class ReplicaLog implements StoredLog {
  readonly #options: LogOptions;
  /** Invariant: a segment is released only after a durable record marks its entries as compacted. */
  readonly #segments: LogSegments;
  /** Invariant: the term and vote change here only after they are flushed. */
  #state: LogState;
  /** Invariant: there are no gaps, and the first entry has index `#state.compactIndex + 1`. */
  readonly #entries: LogEntries;
  /** The indexes of membership changes that the commit index on disk does not cover yet, in ascending order. */
  #pendingConfChanges: number[];
  /** Writes that are not on disk yet, in order. Invariant: a batch's callbacks run in order, after its flush. */
  #queue: LogWrite[] = [];
  /** Invariant: at most one flush is in flight, and no batch is written during it. Recovery relies on this. */
  #flushing = false;
  #stopped = false;
  #full = false;

  constructor(options: LogOptions) {
    this.#options = options;
    const recovered = recoverLog(options.disk, options.logger, options.formats ?? supportedFormats);
    this.#state = recovered.state;
    this.#entries = new LogEntries(options.disk, recovered.entries);
    const { commit } = recovered.state.hardState;
    this.#pendingConfChanges = recovered.entries.flatMap(({ index, confChange }) =>
      confChange !== undefined && index > commit ? index : [],
    );
    this.#segments = new LogSegments(options.disk, options.segmentBytes ?? 8 << 20, recovered);
    if (this.#segments.isEmpty) return;
    // A killed process may have left its last batch only in the page cache. Flush it before acknowledging it or
    // appending to it.
    this.#flush([], []);
  }

  /** The durable term and vote. `commit` may lag behind Raft's commit index. */
  get hardState(): HardState {
    return { ...this.#state.hardState };
  }

  get isEmpty(): boolean {
    return this.#state.compactIndex === 0 && this.#entries.length === 0 && this.#state.hardState.term === 0;
  }

  /** Whether the log may have lost acknowledged entries or votes, until `confirmTail`. See `damage/tail-guard.ts`. */
  get isTailInDoubt(): boolean {
    return this.#segments.isTailInDoubt;
  }

  confirmTail(): void {
    this.#segments.confirmTail();
  }

  get firstIndex(): number {
    return this.#state.compactIndex + 1;
  }

  get lastIndex(): number {
    return this.#state.compactIndex + this.#entries.length;
  }

  /** The total data size of the entries. */
  get entriesBytes(): number {
    return this.#entries.sizeBytes;
  }

  get diskBytes(): number {
    return this.#segments.diskBytes;
  }

  /** The segments that are no longer written to, oldest first. */
  get closedSegments(): ClosedSegment[] {
    return this.#segments.closed;
  }

  term(index: number): number {
    if (index === this.#state.compactIndex) return this.#state.compactTerm;
    return this.#entries.term(index - this.firstIndex);
  }

  /** Returns the entries in [low, high), limited to `maxBytes`. The first entry is returned even if it is larger. */
  entries(low: number, high: number, maxBytes: number): Entry[] {
    assert(low >= this.firstIndex && high <= this.lastIndex + 1, "the range must be within the log");
    return this.#entries.read(low - this.firstIndex, high - this.firstIndex, maxBytes);
  }

  /** Sets the format for later writes. A change starts a new segment, because a segment has only one format. */
  setFormat(format: number): void {
    this.#segments.format = format;
  }

  /** Queues a write and calls `done` once it is durable. `done` runs synchronously only if no flush is needed. */
  write(write: LogWrite): void {
    if (this.#stopped) return;
    if (!this.#flushing && this.#queue.length === 0 && !this.#needsFlush(write)) {
      if (write.hardState !== undefined) this.#state.hardState.commit = write.hardState.commit;
      write.done();
      return;
    }
    this.#queue.push(write);
    this.#writeNextBatch();
  }

  /** Resets the log to start after this position, with immediate effect in memory. Must precede all other writes. */
  beginAfter(index: number, term: number): void {
    assert(this.#queue.length === 0, "beginAfter must precede all other writes");
    const write: LogWrite = { entries: [], reset: { index, term }, done: () => undefined };
    this.#updateMemory([write], []);
    this.write(write);
  }

  /** Frees the memory that is reserved for future entries. */
  releaseCaches(): void {
    this.#entries.releaseSpare();
  }

  /** Drops the queued writes. No callback runs afterwards. */
  close(): void {
    this.#stopped = true;
    this.#queue = [];
    if (!this.#flushing) this.#segments.close();
  }

  #needsFlush(write: LogWrite): boolean {
    return (
      write.entries.length > 0 ||
      write.reset !== undefined ||
      write.compact !== undefined ||
      (write.hardState !== undefined && this.#mustSync(write.hardState))
    );
  }

  /**
   * A new term or vote must be flushed. A new commit index is flushed only if it commits a membership change, because a
   * member that forgot the change would request votes from the old members. So every member that acknowledges a later
   * entry durably knows that the change is committed.
   */
  #mustSync({ term, vote, commit }: HardState): boolean {
    const stored = this.#state.hardState;
    return (
      term !== stored.term ||
      vote !== stored.vote ||
      this.#pendingConfChanges.some((index) => index <= commit)
    );
  }

  #writeNextBatch(): void {
    while (!this.#flushing && !this.#stopped && !this.#full && this.#queue.length > 0) {
      const { writes, records } = this.#takeBatch();
      if (records.length === 0) {
        this.#updateMemory(writes, []);
        for (const write of writes) write.done();
        continue;
      }
      this.#writeBatch(writes, records);
    }
  }

  #writeBatch(writes: LogWrite[], records: NewRecord[]): void {
    const state = statePayload(this.#state, false);
    const append = () => {
      let places: RecordPlace[];
      try {
        places = this.#segments.append(records, state, newestIndex(writes));
      } catch (error) {
        this.#onWriteError(error, writes);
        return;
      }
      this.#flush(writes, places);
    };
    try {
      this.#flushing = !this.#segments.prepare(records, state, (error) => {
        if (this.#endFlush(error)) append();
      });
    } catch (error) {
      this.#onWriteError(error, writes);
      return;
    }
    if (!this.#flushing) append();
  }

  #flush(writes: LogWrite[], places: RecordPlace[]): void {
    this.#flushing = true;
    const stopTiming = this.#options.timeFlush?.();
    this.#segments.flush((error) => {
      stopTiming?.();
      this.#onFlushed(writes, places, error);
    });
  }

  /** Dequeues the waiting writes, up to a size that keeps the flush short. */
  #takeBatch(): { writes: LogWrite[]; records: NewRecord[] } {
    const writes: LogWrite[] = [];
    const records: NewRecord[] = [];
    const state: LogState = { ...this.#state };
    let size = 0;
    let stateChanged = false;
    for (const write of this.#queue) {
      if (size > maxBatchBytes) break;
      writes.push(write);
      if (write.hardState !== undefined) {
        stateChanged ||= this.#mustSync(write.hardState);
        state.hardState = { ...write.hardState };
      }
      // A member that stores a membership change must still know after a crash that the previous change is committed.
      stateChanged ||= write.entries.some((entry) => entry.type === "confChange");
      const at = write.reset ?? write.compact;
      // Skip a compaction that was queued behind a snapshot with a higher index.
      if (at !== undefined && (write.reset !== undefined || at.index > state.compactIndex)) {
        state.compactIndex = at.index;
        state.compactTerm = at.term;
        stateChanged = true;
        records.push({ type: "state", payload: statePayload(state, write.reset !== undefined) });
      }
      for (const entry of write.entries) {
        // Size the buffer tightly, because each entry allocates one that is garbage after the write.
        const out = new ByteWriter(entry.data.length + (entry.type === "normal" ? entryHeaderBytes : 256));
        writeEntry(out, entry);
        const payload = out.finish();
        size += payload.length;
        records.push({ type: "entry", payload });
      }
    }
    if (stateChanged) records.push({ type: "state", payload: statePayload(state, false) });
    this.#queue.splice(0, writes.length);
    return { writes, records };
  }

  #onWriteError(error: unknown, writes: LogWrite[]): void {
    if (!isOutOfSpace(error)) {
      this.#fail(toError(error));
      return;
    }
    this.#queue.unshift(...writes);
    this.#full = true;
    // Notify asynchronously, because `beginAfter` writes while the Replica is still being constructed.
    queueMicrotask(() => {
      if (this.#full && !this.#stopped) this.#options.onFull(true);
    });
    this.#options.retryLater(() => {
      this.#full = false;
      this.#writeNextBatch();
      if (!this.#full) this.#options.onFull(false);
    });
  }

  /** Returns false if the log has stopped. */
  #endFlush(error: Error | undefined): boolean {
    assert(this.#flushing, "a flush must complete only once");
    this.#flushing = false;
    if (this.#stopped) this.#segments.close();
    // After a failed flush, the kernel may have dropped the data, so a retry cannot be trusted.
    else if (error !== undefined) this.#fail(error);
    return !this.#stopped;
  }

  #onFlushed(writes: LogWrite[], places: RecordPlace[], error: Error | undefined): void {
    if (!this.#endFlush(error)) return;
    this.#updateMemory(writes, places);
    // The next flush starts before the callbacks run, so that the disk does not wait for them.
    this.#writeNextBatch();
    for (const write of writes) write.done();
    if (!writes.some((write) => write.compact !== undefined || write.reset !== undefined)) return;
    try {
      this.#segments.releaseUpTo(this.#state.compactIndex);
    } catch (failure) {
      this.#fail(toError(failure));
    }
  }

  /** `places` has one item for each entry of the writes. */
  #updateMemory(writes: readonly LogWrite[], places: readonly RecordPlace[]): void {
    let next = 0;
    for (const { reset, compact, entries, hardState } of writes) {
      if (reset !== undefined) {
        this.#state.compactIndex = reset.index;
        this.#state.compactTerm = reset.term;
        this.#entries.truncate(0);
        this.#pendingConfChanges = [];
      }
      if (compact !== undefined) this.#compactMemory(compact);
      for (const entry of entries) this.#append(entry, places[next++]!);
      if (hardState === undefined) continue;
      this.#state.hardState = { ...hardState };
      this.#pendingConfChanges = this.#pendingConfChanges.filter((index) => index > hardState.commit);
    }
  }

  #compactMemory(compact: { index: number; term: number }): void {
    const count = compact.index - this.#state.compactIndex;
    if (count <= 0) return;
    this.#entries.removeFirst(count);
    this.#state.compactIndex = compact.index;
    this.#state.compactTerm = compact.term;
  }

  #append(entry: Entry, place: RecordPlace): void {
    const at = entry.index - this.firstIndex;
    if (at < 0) return;
    assert(at <= this.#entries.length, "the log must not have gaps");
    if (at < this.#entries.length) {
      this.#pendingConfChanges = this.#pendingConfChanges.filter((index) => index < entry.index);
      this.#entries.truncate(at);
    }
    this.#entries.push(entry, place);
    if (entry.type === "confChange") this.#pendingConfChanges.push(entry.index);
  }

  #fail(error: Error): void {
    this.#stopped = true;
    this.#options.onFatal(
      new FatalError("corrupt", `failed to write the Raft log: ${error.message}`, { cause: error }),
    );
  }
}

/** Returns the highest entry index in the writes, or 0 if they have no entries. */
function newestIndex(writes: readonly LogWrite[]): number {
  let newest = 0;
  for (const { entries } of writes) newest = Math.max(newest, entries.at(-1)?.index ?? 0);
  return newest;
}

function statePayload(state: LogState, reset: boolean): Uint8Array {
  const out = new ByteWriter(64);
  writeLogState(out, state, reset);
  return out.finish();
}
