/**
 * Reports changes in the status of a replica (a node's member of the Raft datastore). It checks after known changes and
 * also twice a second, because a peer that stops responding causes no event.
 */

import type { ReplicaStatus } from "./types.ts";

const pollIntervalMs = 500;

export class StatusFeed {
  readonly #read: () => ReplicaStatus;
  readonly #notify: (status: ReplicaStatus) => void;
  #lastFingerprint = "";
  #nextPollMs = -Infinity;

  constructor(read: () => ReplicaStatus, notify: (status: ReplicaStatus) => void) {
    this.#read = read;
    this.#notify = notify;
  }

  /** Forces a check on the next tick. */
  invalidate(): void {
    this.#nextPollMs = -Infinity;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#nextPollMs) return;
    this.#nextPollMs = nowMs + pollIntervalMs;
    const status = this.#read();
    const fingerprint = JSON.stringify([
      status.ready,
      status.leaderId,
      status.term,
      status.failuresToQuorumLoss,
      status.voterTarget,
      status.writeProblem,
      status.quota?.lacksSpace,
      status.corruption,
      status.decisions.at(-1),
      status.members.map((member) => ({ ...member, lagEntries: 0, clockOffsetSeconds: 0 })),
    ]);
    if (fingerprint === this.#lastFingerprint) return;
    this.#lastFingerprint = fingerprint;
    this.#notify(status);
  }
}
