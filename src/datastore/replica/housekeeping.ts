/**
 * Runs the incremental cleanup of a replica (a node's member of the Raft datastore): compacts the Raft log, deletes
 * compacted history and closes unused snapshots.
 */

import type { Raft } from "#datastore/raft/raft.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import { asCorruption } from "#datastore/store/corruption.ts";
import { isOutOfSpace } from "#datastore/store/tables.ts";
import type { ReplicaLog } from "./log/log.ts";
import type { ReplicaState } from "./replica-state.ts";
import type { SnapshotSender } from "./snapshot-transfer.ts";

interface HousekeepingOptions {
  node: Raft;
  state: ReplicaState;
  log: ReplicaLog;
  sender: SnapshotSender;
  /** How much of the log is retained for lagging members. */
  keptLogBytes: number;
}

const intervalTicks = 20;
/** About an hour. */
const corruptionDelayTicks = 72_000;
const rowsPerStep = 500;
const maxKeptEntries = 40_000;
/** Limits the log that waits for a member, because each entry takes about 100 bytes of memory. */
const maxHeldEntries = 250_000;
/** A member that stores no entry for this long is not catching up. */
const stalledTicks = 200;

export class Housekeeping {
  readonly #options: HousekeepingOptions;
  #ticks = 0;
  #compactAtTick = 0;
  /** Whether a log compaction is waiting to be flushed. At most one is in flight. */
  #compactingLog = false;
  /** The log must be discarded up to this index, even if a lagging member still needs it. Never decreases. */
  #discardIndex = 0;
  /** On the leader: how far each member had replicated at the last compaction attempt, and since when. */
  #matches = new Map<NodeId, { match: number; sinceTick: number }>();

  constructor(options: HousekeepingOptions) {
    this.#options = options;
  }

  /** Called on every tick. `writable` is false while the store's disk is full. */
  tick(writable: boolean): void {
    const { state, sender } = this.#options;
    if (++this.#ticks % intervalTicks === 0) {
      sender.tick();
      this.#failIdleSnapshots();
      // No write may follow a compaction, and only a checkpoint frees its space.
      if (writable && state.store.isDiskLow) state.checkpoint("if due");
    }
    this.#compactLog();
    if (state.store.compactionPending && writable && !state.writesPaused) this.#compactHistory();
  }

  /** Discards the log up to `index` as soon as those entries are applied and the store is durable. */
  discardLogUpTo(index: number): void {
    this.#discardIndex = Math.max(this.#discardIndex, index);
  }

  /** Deletes some compacted rows. This is not urgent, so a full disk or corruption only postpones it. */
  #compactHistory(): void {
    if (this.#ticks < this.#compactAtTick) return;
    try {
      const { store } = this.#options.state;
      store.reading(() => store.compactStep(rowsPerStep));
    } catch (error) {
      if (!isOutOfSpace(error) && asCorruption(error) === undefined) throw error;
      this.#compactAtTick = this.#ticks + (isOutOfSpace(error) ? intervalTicks : corruptionDelayTicks);
    }
  }

  #compactLog(): void {
    const { log, state, keptLogBytes } = this.#options;
    // On a full disk the compaction stays queued with the other writes. Do not add another on every tick.
    if (this.#compactingLog) return;
    const isShort = log.entriesBytes < keptLogBytes && log.lastIndex - log.firstIndex < maxKeptEntries;
    if (isShort && this.#discardIndex < log.firstIndex) return;
    const target = Math.max(
      isShort ? 0 : this.#compactionTarget(),
      Math.min(this.#discardIndex, state.store.position.index),
    );
    // The checkpoint is asynchronous. A later tick sees the new durable index.
    if (state.durableIndex < target) state.checkpoint("now");
    const upTo = Math.min(state.durableIndex, target);
    if (upTo < log.firstIndex) return;
    this.#compactingLog = true;
    const done = () => {
      this.#compactingLog = false;
    };
    log.write({ entries: [], compact: { index: upTo, term: log.term(upTo) }, done });
  }

  /**
   * Fails the transfers whose receivers stopped requesting chunks. Raft sends a new snapshot when they respond again.
   */
  #failIdleSnapshots(): void {
    const { node, sender } = this.#options;
    if (node.role !== "leader") return;
    for (const [id, { state }] of node.status().progress) {
      if (state === "snapshot" && sender.isIdle(id)) node.onSnapshotFailed(id);
    }
  }

  /**
   * Returns the last index to discard. Retains half of `keptLogBytes`, or more while an active member needs it. A member
   * that is catching up may hold as much log as a snapshot would cost. Otherwise the entries that follow a large
   * snapshot would be gone before it has arrived, and the member would need one snapshot after another.
   */
  #compactionTarget(): number {
    const { node, log, state, sender, keptLogBytes } = this.#options;
    const count = log.lastIndex - log.firstIndex + 1;
    const keptFraction = log.entriesBytes === 0 ? 0.5 : Math.min(0.5, keptLogBytes / 2 / log.entriesBytes);
    let last = log.lastIndex - Math.ceil(count * keptFraction);
    const isLong = log.entriesBytes > keptLogBytes * 4;
    if (count > maxHeldEntries || (isLong && log.entriesBytes > state.store.databaseBytes)) return last;
    const earlier = this.#matches;
    this.#matches = new Map();
    for (const [id, { match, state: progress, isResponsive }] of node.status().progress) {
      const known = earlier.get(id);
      const sinceTick = known?.match === match ? known.sinceTick : this.#ticks;
      this.#matches.set(id, { match, sinceTick });
      const isAdvancing = this.#ticks - sinceTick < stalledTicks;
      const isActive =
        progress === "streaming" ? isResponsive && (!isLong || isAdvancing) : sender.isServing(id, match);
      if (isActive) last = Math.min(last, match);
    }
    return last;
  }
}
