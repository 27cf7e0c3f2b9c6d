/**
 * A Raft member's log, as it will be once all queued writes are complete, and how much of it is committed and applied.
 *
 * Invariant: applied index <= commit index <= last index. Terms never decrease along the log.
 */

import { assert } from "#lib/base/assert.ts";
import type { Entry, RaftOptions, Snapshot, StoredLog } from "./types.ts";
import type { WriteQueue } from "./write-queue.ts";

export class RaftLog {
  readonly #stored: StoredLog;
  readonly #writes: WriteQueue;
  readonly #batchBytes: number;
  /** The position of the last snapshot received. It hides the stored entries even before it is written. */
  #snapshot = { index: 0, term: 0 };
  #lastIndex: number;
  /** Entries up to here are durable on a quorum, though perhaps not locally, and never change. Never decreases. */
  #commitIndex: number;
  /** The application's state includes the entries up to here, or will once `#snapshot` is written. Never decreases. */
  #appliedIndex: number;
  /** The batch that the application is applying. It follows `#appliedIndex`, and is committed and durable locally. */
  #applying: Entry[] = [];
  /** The indexes of all membership changes above `#appliedIndex`, in ascending order. */
  #changeIndexes: number[] = [];

  constructor({ storedLog, recovered, limits }: RaftOptions, writes: WriteQueue) {
    this.#stored = storedLog;
    this.#writes = writes;
    this.#batchBytes = limits.batchBytes;
    this.#lastIndex = storedLog.lastIndex;
    // Applied entries are committed, even if the latest commit index was not flushed.
    this.#commitIndex = this.#appliedIndex = recovered.appliedIndex;
    this.commit(recovered.hardState.commit);
    for (let scanned = this.#appliedIndex; scanned < this.#lastIndex;) {
      for (const { index, type } of this.batchAfter(scanned)) {
        if (type === "confChange") this.#changeIndexes.push(index);
        scanned = index;
      }
    }
  }

  /** The index of the last discarded entry, whose term is still known. It is at most the applied index. */
  get baseIndex(): number {
    return Math.max(this.#snapshot.index, this.#stored.firstIndex - 1);
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  get commitIndex(): number {
    return this.#commitIndex;
  }

  get isApplying(): boolean {
    return this.#applying.length > 0;
  }

  get isInstallingSnapshot(): boolean {
    return this.#writes.durableIndex < this.#snapshot.index;
  }

  hasUnappliedChange(upTo: number): boolean {
    return this.#changeIndexes.some((index) => index <= upTo);
  }

  /** Whether the log has this entry, or starts right after it. */
  has(index: number, term: number): boolean {
    return index >= this.baseIndex && index <= this.#lastIndex && this.termAt(index) === term;
  }

  termAt(index: number): number {
    assert(index >= this.baseIndex && index <= this.#lastIndex, "the index must be within the log");
    if (index === this.#snapshot.index) return this.#snapshot.term;
    return this.#writes.unflushedEntry(index)?.term ?? this.#stored.term(index);
  }

  /** Positive if this log is newer than one that ends at this entry, negative if older (Ongaro's thesis, 3.6.1). */
  compareTo(index: number, term: number): number {
    return this.termAt(this.#lastIndex) - term || this.#lastIndex - index;
  }

  /**
   * Another log has `term` at `index`, and so no higher term before it. Returns the highest index up to `index` at
   * which the two logs can be equal. A result below `baseIndex` means that they share none of the remaining entries.
   */
  lastPossibleMatch(index: number, term: number): number {
    let low = this.baseIndex;
    let high = Math.min(index, this.#lastIndex);
    while (low <= high) {
      const middle = low + Math.floor((high - low) / 2);
      if (this.termAt(middle) > term) high = middle - 1;
      else low = middle + 1;
    }
    return high;
  }

  /** Returns the first entries in (index, upTo]: at least one, unless the range is empty. */
  batchAfter(index: number, upTo = this.#lastIndex): Entry[] {
    const storedUpTo = Math.min(upTo, this.#writes.durableIndex);
    if (index < storedUpTo) return this.#stored.entries(index + 1, storedUpTo + 1, this.#batchBytes);
    const batch: Entry[] = [];
    for (let next = index + 1, bytes = 0; next <= upTo; next++) {
      const entry = this.#writes.unflushedEntry(next);
      assert(entry !== undefined, "an entry must be stored or queued");
      bytes += entry.data.length;
      if (bytes > this.#batchBytes && batch.length > 0) break;
      batch.push(entry);
    }
    return batch;
  }

  /** Makes `entry` the last entry. Existing entries from its index on are discarded. */
  put(entry: Entry): void {
    assert(entry.index > this.#commitIndex, "a committed entry must not be overwritten");
    assert(entry.index <= this.#lastIndex + 1, "the log must not have gaps");
    if (entry.index <= this.#lastIndex) {
      this.#writes.discardAfter(entry.index - 1);
      this.#changeIndexes = this.#changeIndexes.filter((index) => index < entry.index);
    }
    this.#writes.addEntry(entry);
    this.#lastIndex = entry.index;
    if (entry.type === "confChange") this.#changeIndexes.push(entry.index);
  }

  replaceWith(snapshot: Snapshot): void {
    this.#writes.addSnapshot(snapshot);
    this.#snapshot = snapshot.metadata;
    this.#lastIndex = this.#commitIndex = this.#appliedIndex = snapshot.metadata.index;
    this.#changeIndexes = [];
  }

  /** Records that the entries up to `index` are committed. */
  commit(index: number): void {
    assert(
      index <= this.#lastIndex,
      "the commit index must be within the log; the log may have lost entries",
    );
    this.#commitIndex = Math.max(this.#commitIndex, index);
  }

  /** Returns the next batch to apply. It is durable locally, so a crash cannot leave the state ahead of the log. */
  startApplying(): Entry[] {
    if (this.isApplying) return [];
    this.#applying = this.batchAfter(
      this.#appliedIndex,
      Math.min(this.#commitIndex, this.#writes.durableIndex),
    );
    return this.#applying;
  }

  /** Marks the current batch as applied, and returns it. */
  finishApplying(): Entry[] {
    const batch = this.#applying;
    this.#applying = [];
    this.#appliedIndex += batch.length;
    this.#changeIndexes = this.#changeIndexes.filter((index) => index > this.#appliedIndex);
    return batch;
  }
}
