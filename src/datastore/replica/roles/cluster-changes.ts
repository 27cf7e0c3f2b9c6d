/**
 * Executes datastore membership changes on the Raft leader, one at a time. A change is complete when it is applied and
 * the configuration is no longer joint. The callers decide what to change.
 */

import { StatusError } from "#lib/base/errors.ts";
import type { ConfChange } from "#datastore/raft/types.ts";
import { ProposalDroppedError } from "#datastore/raft/types.ts";
import type { ClusterState } from "../cluster-state.ts";
import { noLeaderError, timeoutError } from "../errors.ts";
import type { Replica } from "../replica.ts";

const changeTimeoutMs = 5000;
const queueTimeoutMs = 10_000;

export class ClusterChanges {
  readonly #replica: Replica;
  readonly #cluster: () => ClusterState;
  #busy = false;

  constructor(replica: Replica, cluster: () => ClusterState) {
    this.#replica = replica;
    this.#cluster = cluster;
  }

  get busy(): boolean {
    return this.#busy;
  }

  /**
   * Runs `work` once no other change is in progress. Rejects with "no leader" if this replica no longer leads by then.
   */
  async exclusively<T>(work: () => Promise<T>): Promise<T> {
    // Check again after each wait, because another caller may have resumed first.
    while (this.#busy) await this.until(() => !this.#busy, queueTimeoutMs);
    this.#busy = true;
    try {
      if (!this.#replica.leadership.leading) throw noLeaderError();
      return await work();
    } finally {
      this.#busy = false;
    }
  }

  /**
   * Replaces the whole cluster record (the member list and role history). The write is bound to this term, or it could
   * undo another leader's changes.
   */
  async writeCluster(change: (cluster: ClusterState) => ClusterState): Promise<void> {
    const { leading, term } = this.#replica.leadership;
    if (!leading) throw noLeaderError();
    const value = JSON.stringify(change(this.#cluster()));
    const timeMs = this.#replica.ports.clock.nowMs();
    await this.#replica.propose({ type: "note", timeMs, name: "cluster", value }, term);
  }

  /** Proposes and waits until the change is applied and the configuration is no longer joint. */
  async configure(change: ConfChange): Promise<void> {
    await this.waitWhileJoint();
    const before = JSON.stringify(this.#replica.confState);
    try {
      this.#replica.proposeConfChange(change);
    } catch (error) {
      if (error instanceof ProposalDroppedError) {
        throw new StatusError(
          "ServiceUnavailable",
          `failed to change the datastore membership: ${error.message}`,
        );
      }
      throw error;
    }
    await this.until(() => JSON.stringify(this.#replica.confState) !== before, changeTimeoutMs);
    await this.waitWhileJoint();
  }

  async waitWhileJoint(): Promise<void> {
    await this.until(() => this.#replica.confState.votersOutgoing.length === 0, changeTimeoutMs);
  }

  /**
   * Polls until the condition holds. Rejects with a timeout error after `timeoutMs` plus the time for two commits, or if
   * the replica stops.
   */
  async until(condition: () => boolean, timeoutMs: number): Promise<void> {
    const { clock } = this.#replica.ports;
    const deadline = clock.monotonicMs() + timeoutMs;
    while (!condition()) {
      if (this.#replica.stopped || clock.monotonicMs() > deadline + 2 * this.#replica.latency.commitMs)
        throw timeoutError();
      await new Promise<void>((resolve) => {
        clock.setTimer(10, resolve);
      });
    }
  }
}
