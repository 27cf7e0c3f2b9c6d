/**
 * Performs the work that Raft hands out. Every event that changes Raft's state schedules an iteration, and all events of one
 * event loop task share it. Messages are sent to peers before the log is flushed, and committed entries are applied in
 * order.
 */

import type { Clock } from "#lib/base/ports.ts";
import { toError } from "#lib/base/errors.ts";
import type { Raft } from "#datastore/raft/raft.ts";
import type { ConfirmedRead, Message, NodeId, RaftRole, Work, Write } from "#datastore/raft/types.ts";
import type { Applier } from "./applier.ts";
import type { LogWrite, ReplicaLog } from "./log/log.ts";
import { RaftOutbox } from "./peers/raft-outbox.ts";

interface RaftLoopOptions {
  clock: Clock;
  node: Raft;
  log: ReplicaLog;
  applier: Applier;
  /** Returns false if the frame cannot be sent now. */
  send(to: NodeId, messages: Message[]): boolean;
  onBegin(): void;
  onReads(reads: readonly ConfirmedRead[]): void;
  /** Called when the leader or this replica's Raft role has changed. */
  onLeaderChange(): void;
  /** Must synchronously replace the store with the snapshot that has this token. */
  onSnapshot(token: string): void;
  /** Reports a fatal error. The replica must stop. */
  onError(error: Error): void;
}

export class RaftLoop {
  readonly #options: RaftLoopOptions;
  readonly #outbox: RaftOutbox;
  /**
   * Whether the log found at startup is durable. Invariant: nothing is applied, and Raft sends nothing, before that.
   */
  #recovered = false;
  /** The values at the last `onLeaderChange`. */
  #reported: { role: RaftRole; leader: NodeId } = { role: "follower", leader: 0 };
  #scheduled = false;
  #closed = false;

  constructor(options: RaftLoopOptions) {
    this.#options = options;
    this.#outbox = new RaftOutbox(options.clock, {
      send: (to, messages) => options.send(to, messages),
      onSendFailed: (to, messages) => this.#onSendFailed(to, messages),
      onFlushed: () => this.schedule(),
    });
  }

  /**
   * Starts the loop once the existing log is durable. A killed process may have left the end of the log only in the
   * page cache. If those entries were applied and the store flushed, a power cut would leave the store ahead of the
   * log.
   */
  start(): void {
    const done = () => {
      this.#recovered = true;
      this.schedule();
    };
    this.#options.log.write({ entries: [], done });
  }

  /** Schedules an iteration. It never runs synchronously. */
  schedule(): void {
    if (this.#scheduled || this.#closed) return;
    this.#scheduled = true;
    queueMicrotask(() => {
      this.#scheduled = false;
      if (!this.#closed) this.#guarded(() => this.#iterate());
    });
  }

  /** Records that a client of `peer` is waiting for the entry at `index` to be applied there. */
  trackProposal(peer: NodeId, index: number): void {
    this.#outbox.trackProposal(peer, index);
  }

  /** Sends the delayed commit updates right after this iteration. Used when a membership change has committed. */
  flushCommitUpdates(): void {
    this.#outbox.flushCommitUpdates();
  }

  close(): void {
    this.#closed = true;
    this.#outbox.close();
  }

  /** Runs `work` and passes any error from Raft or the store to `onError`, so that the replica stops cleanly. */
  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.onError(toError(error));
    }
  }

  #iterate(): void {
    const { node } = this.#options;
    if (!this.#recovered) return;
    this.#options.onBegin();
    // Apply the entries that were waiting for disk space or a checkpoint.
    this.#options.applier.run();
    while (!this.#closed) {
      const work = node.takeWork();
      if (work !== undefined) this.#perform(work);
      // A new leader's callback proposes the writes that were waiting, which is more work.
      if (!this.#reportLeaderChange() && work === undefined) return;
    }
  }

  /** Sends one frame to each peer, and only then writes and applies, so that peers do not wait for the local disk. */
  #perform({ messages, write, toApply, reads }: Work): void {
    const { clock, applier } = this.#options;
    this.#options.onReads(reads);
    this.#outbox.send(messages);
    if (toApply.length > 0) applier.push(toApply);
    if (write === undefined) {
      applier.run();
      return;
    }
    this.#write(write);
    // Flush before applying, because a commit is waiting for the flush.
    clock.setTimer(0, () => this.schedule());
  }

  #write(write: Write): void {
    const { node, log, applier } = this.#options;
    const { entries, hardState, snapshot } = write;
    const done = (): void => {
      this.#guarded(() => {
        this.#outbox.send(node.onWritten(write));
        applier.run();
      });
      this.schedule();
    };
    const logWrite: LogWrite = { entries, hardState, done };
    if (snapshot !== undefined) {
      this.#options.onSnapshot(snapshot.token);
      logWrite.reset = { index: snapshot.metadata.index, term: snapshot.metadata.term };
    }
    log.write(logWrite);
  }

  /** Returns false if nothing has changed. */
  #reportLeaderChange(): boolean {
    const { role, member } = this.#options.node;
    if (this.#closed || (role === this.#reported.role && member.leader === this.#reported.leader))
      return false;
    this.#reported = { role, leader: member.leader };
    this.#options.onLeaderChange();
    return true;
  }

  #onSendFailed(to: NodeId, messages: Message[]): void {
    const { node } = this.#options;
    node.onUnreachable(to);
    if (messages.some((message) => message.type === "snapshot")) node.onSnapshotFailed(to);
  }
}
