/** The state that a Raft member has in every role, and its pending output. */

import { describeConfiguration } from "./configuration.ts";
import { RaftLog } from "./log.ts";
import type { ConfirmedRead, ConfState, Message, NodeId, RaftOptions } from "./types.ts";
import { WriteQueue } from "./write-queue.ts";

/** A message without its addresses. Its term defaults to the sender's current term. */
export type MessageBody = Omit<Message, "from" | "to">;

export class Member {
  readonly id: NodeId;
  readonly options: RaftOptions;
  readonly writes: WriteQueue;
  readonly log: RaftLog;
  /** Never decreases. A crash can lose a term, but only one in which no vote or acknowledgement was sent. */
  term: number;
  /** The candidate that this member voted for in `term`, or 0. Once set, it changes only with the term. */
  vote: NodeId;
  /** The leader of `term`, or 0 if it is unknown or presumed lost. */
  leader: NodeId = 0;
  /** Messages that can be sent immediately. */
  readonly outbox: Message[] = [];
  readonly confirmedReads: ConfirmedRead[] = [];
  /** From the last applied change or accepted snapshot. It is therefore committed, and is never rolled back. */
  #configuration: ConfState;

  constructor(options: RaftOptions) {
    const { hardState, confState } = options.recovered;
    this.id = options.id;
    this.options = options;
    this.writes = new WriteQueue(options.storedLog.lastIndex, hardState);
    this.log = new RaftLog(options, this.writes);
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.#configuration = confState;
  }

  get configuration(): ConfState {
    return this.#configuration;
  }

  configure(configuration: ConfState): void {
    this.#configuration = configuration;
    this.trace(`now has ${describeConfiguration(configuration)}`);
  }

  /** Sends a message that does no harm if this member then crashes and loses its queued writes. */
  send(to: NodeId, body: MessageBody): void {
    this.outbox.push({ to, from: this.id, term: this.term, ...body });
  }

  /** Sends a message that vouches for the present term, vote or log. */
  sendWhenDurable(to: NodeId, body: MessageBody): void {
    this.writes.hold({ to, from: this.id, term: this.term, ...body });
  }

  trace(line: string): void {
    this.options.trace(`${this.id.toString(16)} ${line}`);
  }
}
