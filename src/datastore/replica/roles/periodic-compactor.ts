/**
 * Periodically compacts the datastore revisions that are older than the retention period, measured on the leader's
 * clock. It compacts earlier while the history exceeds its budget.
 */

import type { Replica } from "../replica.ts";
import { RetentionWindow } from "#datastore/store/retention.ts";

/** Even over budget, the history of this many ticks stays, so that a briefly delayed watch can continue. */
const minRetainedTicks = 10;

export class PeriodicCompactor {
  readonly #replica: Replica;
  readonly #historyMs: number;
  /** Undefined until the first tick of a leadership. */
  #retention: RetentionWindow | undefined;
  /** The revisions at the latest ticks, oldest first. */
  #recent: number[] = [];

  /** A `historyMs` of 0 disables compaction. */
  constructor(replica: Replica, historyMs: number) {
    this.#replica = replica;
    this.#historyMs = historyMs;
  }

  /** Discards the retention window. Called when leadership changes. */
  reset(): void {
    this.#retention = undefined;
    this.#recent = [];
  }

  /** Must be called periodically while this replica is the leader. */
  tick(budgetBytes: number): void {
    if (this.#historyMs === 0) return;
    const { clock, logger } = this.#replica.ports;
    const { revision, compactRevision } = this.#replica.store;
    const now = clock.monotonicMs();
    this.#retention ??= new RetentionWindow(this.#historyMs, now, this.#replica.store.revisionTimes());
    const expired = Math.max(this.#retention.advance(revision, now) ?? 0, this.#overBudget(budgetBytes));
    if (expired <= compactRevision) return;
    this.#replica.compact(expired).catch((error: unknown) => {
      logger.debug("failed to compact history; retrying later", { error: String(error) });
    });
  }

  /** Returns the revision that halves the history if that is too large, and otherwise 0. */
  #overBudget(budgetBytes: number): number {
    const { revision, compactRevision, historyBytes, position } = this.#replica.store;
    this.#recent.push(revision);
    const settled = this.#recent.length > minRetainedTicks ? this.#recent.shift()! : 0;
    // The size shows the effect of the last compaction only when its rows are deleted.
    if (historyBytes <= budgetBytes || position.compactCursor >= 0) return 0;
    return Math.min(Math.ceil((compactRevision + revision) / 2), settled);
  }
}
