/**
 * Applies committed Raft log entries to the local key-value store in order and reports the results. If the disk is
 * full, it pauses and retries, so no entry is lost or applied twice. It does not deal with peers or clients.
 */

import { assert } from "#lib/base/assert.ts";
import type { Clock } from "#lib/base/ports.ts";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import type { ConfChange, ConfState, Entry } from "#datastore/raft/types.ts";
import type { Applied } from "#datastore/store/store.ts";
import { isOutOfSpace } from "#datastore/store/tables.ts";
import type { ProposalRecord } from "./proposals.ts";
import { proposalOf } from "./proposals.ts";
import type { ReplicaState } from "./replica-state.ts";

interface DecodedEntry {
  entry: Entry;
  record: ProposalRecord | undefined;
}

export interface ApplyOutcome extends DecodedEntry {
  applied: Applied;
}

export interface ApplierEvents {
  /** Applies a membership change in Raft and returns the new configuration. */
  applyConfChange(change: ConfChange): ConfState;
  /** Called after each batch has been applied to the store. */
  onApplied(outcomes: ApplyOutcome[]): void;
  /** Called after `onApplied` if the batch may have changed the membership. */
  onMembershipChange(): void;
  /** Called once all entries from `push` are applied. */
  onDone(): void;
  /** Called when a write to the store fails because the disk is full. */
  onFull(): void;
  /** Called when `run` can continue after it has stopped early. The owner should call `run` again. */
  onRetry(): void;
}

const retryMs = 1000;
/** A batch ends once it has loaded this much. Its outcomes hold the previous values, and a deletion is a tiny entry. */
const maxLoadedBytes = 4 << 20;

export class Applier {
  readonly #state: ReplicaState;
  readonly #clock: Clock;
  readonly #events: ApplierEvents;
  /** The committed entries that Raft waits for. They are kept until all of them are applied. */
  #pending: DecodedEntry[] | undefined;
  /**
   * The last membership change passed to Raft. Invariant: Raft applies each change exactly once, even if a full disk
   * rolls back its batch and the entry is retried.
   */
  #lastConfChange: { index: number; confState: ConfState } | undefined;
  #full = false;
  /** Set when the disk was full. The next run must then commit successfully before it applies more entries. */
  #mustProbeDisk = false;
  #stopped = false;
  /** The store that received the last batch. Installing a snapshot replaces the store. */
  #lastStore: object | undefined;
  /** The store whose value files must be flushed before the next batch. */
  #flushingStore: object | undefined;

  constructor(state: ReplicaState, clock: Clock, events: ApplierEvents) {
    this.#state = state;
    this.#clock = clock;
    this.#events = events;
  }

  /** Whether applying is paused because the disk is full. */
  get full(): boolean {
    return this.#full;
  }

  /** Accepts committed entries for `run` to apply. Until `onDone`, Raft hands out no more and accepts no snapshot. */
  push(entries: Entry[]): void {
    assert(this.#pending === undefined, "the previous entries must be applied first");
    this.#pending = entries.map((entry) => ({ entry, record: proposalOf(entry) }));
  }

  close(): void {
    this.#stopped = true;
  }

  run(): void {
    const entries = this.#pending;
    if (entries === undefined || this.#full || this.#stopped || this.#state.writesPaused) return;
    if ((this.#mustProbeDisk && !this.#commit()) || !this.#applyEntries(entries)) return;
    assert(this.#pending === entries, "entries must not be applied reentrantly");
    this.#pending = undefined;
    this.#events.onDone();
  }

  /** Applies entries, with each membership change in its own batch. Returns false if the caller must retry later. */
  #applyEntries(entries: DecodedEntry[]): boolean {
    let start = 0;
    for (let at = 0; at < entries.length; at++) {
      const isLast = at === entries.length - 1;
      if (!isLast && entries[at]?.entry.type !== "confChange" && entries[at + 1]?.entry.type !== "confChange")
        continue;
      const batch = entries.slice(start, at + 1);
      start = at + 1;
      // On a retry, skip the entries that are already applied.
      const unapplied = batch.filter(({ entry }) => entry.index > this.#state.store.position.index);
      if (unapplied.length > 0 && (this.#state.writesPaused || !this.#applyBatch(unapplied))) return false;
    }
    return true;
  }

  #applyBatch(entries: DecodedEntry[]): boolean {
    const { store } = this.#state;
    if (this.#flushingStore === store) return false;
    const membershipChanged = entries.some(
      ({ entry, record }) => entry.type === "confChange" || record?.command.type === "note",
    );
    // Commit a store's first batch immediately: the applied index on disk is what reveals a lost log at the next start.
    // Commit membership changes too, so that the data directory of a killed replica lists the current members.
    const mustCommit = this.#lastStore !== store || membershipChanged || store.commitOverdue;
    if (mustCommit && this.#waitForValueFiles()) return false;
    const outcomes: ApplyOutcome[] = [];
    const { loadedBytes } = store;
    let entryBytes = 0;
    try {
      store.batch(() => {
        for (const { entry, record } of entries) {
          const applied = store.apply(entry.index, entry.term, record?.command);
          if (entry.type === "confChange") this.#applyConfChange(entry);
          outcomes.push({ entry, record, applied });
          entryBytes += entry.data.length;
          if (store.loadedBytes - loadedBytes >= maxLoadedBytes) break;
        }
      });
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      this.#onFull();
      return false;
    }
    collectAfterLargeValue(entryBytes + store.loadedBytes - loadedBytes);
    this.#events.onApplied(outcomes);
    if (membershipChanged) this.#events.onMembershipChange();
    if (mustCommit) this.#commit();
    else if (store.commitDue) this.#commitOnceReady();
    this.#lastStore = store;
    this.#state.checkpoint("if due");
    if (outcomes.length === entries.length) return true;
    this.#clock.setTimer(0, () => {
      if (!this.#stopped) this.#events.onRetry();
    });
    return false;
  }

  /** Returns false if the next batch can be committed without blocking. Otherwise, calls `onRetry` when it can. */
  #waitForValueFiles(): boolean {
    const { store } = this.#state;
    try {
      if (store.prepareCommit()) return false;
    } catch (error) {
      // The commit reports a full disk.
      if (isOutOfSpace(error)) return false;
      throw error;
    }
    this.#flushingStore = store;
    // If the flush fails, `prepareCommit` throws its error in the retry.
    const retry = () => {
      if (this.#flushingStore === store) this.#flushingStore = undefined;
      if (!this.#stopped) this.#events.onRetry();
    };
    store.whenPrepared().then(retry, retry);
    return true;
  }

  /** Commits once the value files are flushed. Later entries are applied while that flush is in progress. */
  #commitOnceReady(): void {
    try {
      if (!this.#state.store.prepareCommit()) return;
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      this.#onFull();
      return;
    }
    this.#commit();
  }

  /** Returns false and pauses if the disk is full. */
  #commit(): boolean {
    this.#mustProbeDisk = false;
    if (this.#state.store.tryCommit()) return true;
    this.#onFull();
    return false;
  }

  #applyConfChange(entry: Entry): void {
    assert(entry.confChange !== undefined, "a confChange entry must contain a change");
    if (this.#lastConfChange?.index !== entry.index) {
      this.#lastConfChange = {
        index: entry.index,
        confState: this.#events.applyConfChange(entry.confChange),
      };
    }
    this.#state.store.setMeta("confState", JSON.stringify(this.#lastConfChange.confState));
  }

  #onFull(): void {
    this.#full = this.#mustProbeDisk = true;
    this.#events.onFull();
    this.#clock.setTimer(retryMs, () => {
      this.#full = false;
      if (!this.#stopped) this.#events.onRetry();
    });
  }
}
