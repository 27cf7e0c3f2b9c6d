/**
 * Processes Raft's `Ready` output. Every event that changes Raft's state schedules an iteration, and all events of one
 * event loop task share it. Messages are sent to peers before the log is flushed, and committed entries are applied in
 * order.
 */

import type { Clock } from "#lib/base/ports.ts";
import { toError } from "#lib/base/errors.ts";
import type { RawNode } from "#datastore/raft/raw-node.ts";
import type { Message, NodeId, ReadState } from "#datastore/raft/types.ts";
import { localAppendThread, localApplyThread } from "#datastore/raft/types.ts";
import type { Applier } from "./applier.ts";
import type { LogWrite, ReplicaLog } from "./log/log.ts";
import { RaftOutbox } from "./peers/raft-outbox.ts";

interface RaftLoopOptions {
  id: NodeId;
  clock: Clock;
  node: RawNode;
  log: ReplicaLog;
  applier: Applier;
  /** Returns false if the frame cannot be sent now. */
  send(to: NodeId, messages: Message[]): boolean;
  onBegin(): void;
  onReads(reads: readonly ReadState[]): void;
  /** Called when the leader or this replica's Raft role has changed. */
  onSoftState(): void;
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
      if (!this.#closed) this.#guarded(() => this.#processReady());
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

  #processReady(): void {
    const { node } = this.#options;
    if (!this.#recovered) return;
    this.#options.onBegin();
    // Apply the entries that were waiting for disk space or a checkpoint.
    this.#options.applier.run();
    while (node.hasReady() && !this.#closed) {
      const ready = node.ready();
      this.#options.onReads(ready.readStates);
      this.#dispatch(ready.messages);
      if (ready.softState !== undefined) this.#options.onSoftState();
    }
  }

  /** Sends one frame to each peer, and only then appends and applies, so that peers do not wait for the local disk. */
  #dispatch(messages: Message[]): void {
    const { id, node, clock, applier } = this.#options;
    const outgoing: Message[] = [];
    const appends: Message[] = [];
    for (const message of messages) {
      if (message.to === localAppendThread) appends.push(message);
      else if (message.to === localApplyThread) applier.push(message);
      else if (message.to === id) node.step(message);
      else outgoing.push(message);
    }
    this.#outbox.send(outgoing);
    for (const message of appends) this.#append(message);
    // Flush before applying, because a commit is waiting for the flush.
    if (appends.length > 0) clock.setTimer(0, () => this.schedule());
    else applier.run();
  }

  #append(message: Message): void {
    const { entries = [], snapshot, responses = [] } = message;
    const write: LogWrite = {
      entries,
      done: () => {
        this.#guarded(() => this.#dispatch(responses.filter((each) => !isPreVoteResponse(each))));
        this.schedule();
      },
    };
    if (message.term !== undefined) {
      write.hardState = { term: message.term, vote: message.vote ?? 0, commit: message.commit ?? 0 };
    }
    if (snapshot !== undefined) {
      this.#options.onSnapshot(snapshot.token);
      write.reset = { index: snapshot.metadata.index, term: snapshot.metadata.term };
    }
    this.#options.log.write(write);
    // A pre-vote promises nothing. If it waited for the log, rivals would all win theirs when their flushes end.
    if (responses.some(isPreVoteResponse)) this.#dispatch(responses.filter(isPreVoteResponse));
  }

  #onSendFailed(to: NodeId, messages: Message[]): void {
    const { node } = this.#options;
    node.reportUnreachable(to);
    if (messages.some((message) => message.type === "snapshot")) node.reportSnapshot(to, false);
  }
}

function isPreVoteResponse({ type }: Message): boolean {
  return type === "preVoteResponse";
}
