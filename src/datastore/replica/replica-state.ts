/**
 * Owns the SQLite key-value store of a replica (a node's member of the Raft datastore), tracks how much of it is
 * durable, and caches the cluster metadata in it. Installing a snapshot replaces the Store object, so callers must not
 * keep a reference to it. This file does not deal with Raft progress or peers.
 */

import { assert } from "#lib/base/assert.ts";
import { FatalError, toError } from "#lib/base/errors.ts";
import type { WatchHistory } from "#lib/backend/watch-hub.ts";
import type { ConfState, HardState, NodeId } from "#datastore/raft/types.ts";
import type { SnapshotWriter } from "#datastore/store/snapshot.ts";
import { corruptError } from "#datastore/store/corruption.ts";
import type { FormatRange } from "#datastore/store/format.ts";
import { checkFormat } from "#datastore/store/format.ts";
import type { StateDirectory } from "#datastore/store/state-directory.ts";
import type { Store } from "#datastore/store/store.ts";
import type { ClusterState } from "./cluster-state.ts";
import { isOutOfSpace } from "#datastore/store/tables.ts";
import type { ReplicaLog } from "./log/log.ts";
import { parseMemberId } from "./member-id.ts";
import { proposalOf } from "./proposals.ts";
import { parseClusterState, parseConfState } from "./cluster-state.ts";

export interface StateEvents {
  /** Called when a checkpoint no longer blocks writes to the store. */
  onReleased(): void;
  /** Schedules a retry after a write failed on a full disk. */
  retryLater(retry: () => void): void;
  /** Called when a corrupt row is read. The reader also gets the error. */
  onCorruption(error: Error): void;
  /** Called after a disk failure that leaves the written data in an unknown state. */
  onFatal(error: Error): void;
}

export class ReplicaState {
  readonly #directory: StateDirectory;
  #store: Store;
  #log: ReplicaLog | undefined;
  /**
   * Invariant: at most the applied index. Log compaction stops here, so a restart can replay the rest. It is 0 until
   * the first checkpoint, because a killed process may have left the store's commits only in the page cache.
   */
  #durableIndex = 0;
  /** Whether a checkpoint of the current store is running or waiting for a retry. There is at most one. */
  #checkpointing = false;
  /** Invariant: while this is true, no entry is applied and no history is deleted. */
  #writesPaused = false;
  readonly #events: StateEvents;
  #confState: ConfState = noMembers;
  #cluster: ClusterState | undefined;
  #format: number;
  readonly #formats: FormatRange;
  /** Removed members, whose frames are ignored. */
  #removedIds = new Set<NodeId>();

  /** Opens the store. Throws FatalError or an SQLite error if it is corrupt. */
  constructor(directory: StateDirectory, formats: FormatRange, events: StateEvents) {
    this.#formats = formats;
    this.#format = formats.min;
    this.#directory = directory;
    this.#events = events;
    this.#store = this.#attach(directory.open());
    try {
      this.readMembership();
    } catch (error) {
      this.#store.close();
      throw error;
    }
  }

  get store(): Store {
    return this.#store;
  }

  /** The applied index that survives a power cut. */
  get durableIndex(): number {
    return this.#durableIndex;
  }

  /** The Raft configuration as of the applied index. */
  get confState(): ConfState {
    return this.#confState;
  }

  /** The replicated member list. On a joining replica, it is undefined until the first snapshot is installed. */
  get cluster(): ClusterState | undefined {
    return this.#cluster;
  }

  /** The format version that all members use for their logs and messages. It never decreases. */
  get format(): number {
    return this.#format;
  }

  isRemoved(id: NodeId): boolean {
    return this.#removedIds.has(id);
  }

  /** Returns a watch history that always reads from the current store. */
  history(): WatchHistory {
    const store = () => this.#store;
    return {
      get revision() {
        return store().revision;
      },
      get compactRevision() {
        return store().compactRevision;
      },
      events: (...request) => store().events(...request),
    };
  }

  /** Returns the log's hard state, advanced to cover the applied entries. */
  hardState(log: ReplicaLog): HardState {
    const hardState = log.hardState;
    // The stored commit index can lag, because it is flushed only with other writes. Applied entries are committed.
    const { index, term } = this.#store.position;
    hardState.commit = Math.max(hardState.commit, index);
    if (hardState.term < term) Object.assign(hardState, { term, vote: 0 });
    return hardState;
  }

  /**
   * Checks at startup that the log and the store match. They are written separately, so a crash can fall between the
   * two. If a snapshot put the store ahead of the log, the log is reset to start after it. In any other case, a store
   * that is ahead means that the log has lost flushed entries.
   */
  reconcile(log: ReplicaLog): void {
    this.#log = log;
    const { index, term } = this.#store.position;
    if (index < log.firstIndex - 1) {
      throw corruptError("the Raft log is missing entries that the store has not applied");
    }
    if (index <= log.lastIndex && (index === 0 || log.term(index) === term)) return;
    if (this.#store.getMeta("received") !== String(index)) {
      throw corruptError(
        `the Raft log ends at index ${log.lastIndex}, but the store has applied index ${index}`,
      );
    }
    log.beginAfter(index, term);
  }

  /** Replaces the store with a received snapshot, which must be durable. This needs no extra disk space. */
  installSnapshot(received: SnapshotWriter): void {
    this.#store.close();
    this.#writesPaused = false;
    this.#checkpointing = false;
    this.#store = this.#attach(this.#directory.install(received));
    this.#durableIndex = this.#store.position.index;
    this.checkpoint("now");
  }

  #attach(store: Store): Store {
    store.onCorruption = (error) => this.#events.onCorruption(error);
    // The log has every entry that is not yet durable in the store.
    store.readLogEntry = (index) => {
      const [entry] = this.#log?.entries(index, index + 1, 0) ?? [];
      assert(entry !== undefined, "the log must contain every applied entry that is not durable");
      return { term: entry.term, command: proposalOf(entry)?.command };
    };
    return store;
  }

  /** Whether a checkpoint currently blocks writes to the store. */
  get writesPaused(): boolean {
    return this.#writesPaused;
  }

  /**
   * Starts a checkpoint unless one is running. "if due" waits for the WAL to grow. A newly opened store needs a
   * checkpoint "now", or its first commit blocks the thread.
   */
  checkpoint(when: "if due" | "now"): void {
    const store = this.#store;
    if (this.#checkpointing || (when === "if due" && !store.checkpointDue)) return;
    this.#checkpointing = true;
    const { index } = store.position;
    assert(this.#durableIndex <= index, "the durable index must not exceed the applied index");
    const isCurrent = () => this.#store === store && this.#checkpointing;
    store
      .checkpoint({
        onDurable: () => {
          if (isCurrent()) this.#durableIndex = Math.max(this.#durableIndex, index);
        },
        onPauseWrites: (paused) => {
          if (isCurrent()) this.#setWritesPaused(paused);
        },
      })
      .then(
        () => {
          if (isCurrent()) this.#checkpointing = false;
        },
        (error: unknown) => {
          if (isCurrent()) this.#onCheckpointError(toError(error));
        },
      );
  }

  #setWritesPaused(paused: boolean): void {
    this.#writesPaused = paused;
    if (!paused) this.#events.onReleased();
  }

  /** Retries the checkpoint later if the disk is full. Any other failure is fatal, because data may have been lost. */
  #onCheckpointError(error: Error): void {
    if (isOutOfSpace(error)) {
      const store = this.#store;
      this.#events.retryLater(() => {
        // After a snapshot install, the flag belongs to the new store's checkpoint.
        if (this.#store === store) this.#checkpointing = false;
      });
      return;
    }
    this.#events.onFatal(
      new FatalError("corrupt", `failed to flush the datastore: ${error.message}`, { cause: error }),
    );
  }

  /**
   * Reloads the cached metadata. Throws FatalError "unsupported" if this release does not support the cluster's format.
   */
  readMembership(): void {
    // A replica that has no copy yet writes what every member can read.
    this.#format = Number(this.#store.getMeta("format") ?? this.#formats.min);
    checkFormat(this.#format, this.#formats, "the cluster's datastore");
    const confState = this.#store.getMeta("confState");
    const cluster = this.#store.getMeta("cluster");
    if (confState !== undefined) this.#confState = parseConfState(confState);
    if (cluster !== undefined) this.#cluster = parseClusterState(cluster);
    this.#removedIds = new Set(this.#cluster?.removed.map(parseMemberId));
  }
}

const noMembers: ConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};
