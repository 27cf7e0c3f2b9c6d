/**
 * Protects acknowledged writes if a replica's Raft log has an unreadable end. A torn write, which nobody was told of,
 * looks exactly like the later corruption of entries or votes that the replica did acknowledge ("Protocol-Aware Recovery
 * for Consensus-Based Storage", section 3.3.3). Only the other voters can tell which it was:
 *
 * 1. The replica ignores Raft until enough voters have reported their term and the end of their log. Every quorum that
 *    the replica was part of includes one of them.
 * 2. It then replicates, but supports only candidates whose log reaches the newest reported end.
 * 3. Once its own log reaches that end, it has everything that it may have lost.
 */

import type { Clock, Logger } from "#lib/base/ports.ts";
import { hasQuorum, isVoter } from "#datastore/raft/configuration.ts";
import type { Raft } from "#datastore/raft/raft.ts";
import type { Message, NodeId } from "#datastore/raft/types.ts";
import type { ReplicaLog } from "../log/log.ts";
import type { LogEnd } from "../peers/peer-messages.ts";
import { readLogEnd } from "../peers/peer-messages.ts";
import type { PeerRpc } from "../peers/peer-rpc.ts";

interface TailGuardOptions {
  clock: Clock;
  logger: Logger;
  node: Raft;
  log: ReplicaLog;
  rpc: PeerRpc;
  peers(): NodeId[];
}

type LogPosition = Pick<LogEnd, "index" | "logTerm">;

const pollIntervalMs = 200;
const pollTimeoutMs = 5000;

export class TailGuard {
  readonly #options: TailGuardOptions;
  /** The latest response of each peer. */
  readonly #ends = new Map<NodeId, LogEnd>();
  readonly #polling = new Set<NodeId>();
  #nextPollMs = 0;
  /** The term and the log position that cover what may be lost. Undefined in the first phase. */
  #target: (LogPosition & { term: number }) | undefined;

  constructor(options: TailGuardOptions) {
    this.#options = options;
    const { id, configuration } = options.node.member;
    // The only voter has nobody to ask. A replica without a configuration has never stored an entry.
    if (configuration.voters.length === 0 || hasQuorum(configuration, (each) => each === id))
      options.log.confirmTail();
    else if (options.log.isTailInDoubt)
      options.logger.warn(
        "the end of the Raft log is unreadable; comparing it with the other voters before voting",
      );
  }

  /** Whether Raft may process the message. */
  admits({ type, index = 0, logTerm = 0 }: Message): boolean {
    if (!this.#options.log.isTailInDoubt) return true;
    if (this.#target === undefined || type === "preVoteResponse" || type === "timeoutNow") return false;
    return (type !== "vote" && type !== "preVote") || compare({ index, logTerm }, this.#target) >= 0;
  }

  /** Responds to another replica's guard. */
  serve(): Uint8Array {
    return Buffer.from(JSON.stringify(this.#ownEnd()));
  }

  tick(): void {
    const { clock, log } = this.#options;
    if (!log.isTailInDoubt) return;
    this.#updateTarget();
    if (this.#hasReachedTarget()) {
      this.#options.logger.info("the Raft log is complete again");
      log.confirmTail();
    } else if (clock.monotonicMs() >= this.#nextPollMs) {
      this.#nextPollMs = clock.monotonicMs() + pollIntervalMs;
      for (const peer of this.#options.peers()) if (!this.#polling.has(peer)) void this.#poll(peer);
    }
  }

  async #poll(peer: NodeId): Promise<void> {
    this.#polling.add(peer);
    try {
      this.#ends.set(
        peer,
        readLogEnd(await this.#options.rpc.call(peer, "logEnd", new Uint8Array(0), pollTimeoutMs)),
      );
    } catch {
      // The next tick polls again.
    }
    this.#polling.delete(peer);
  }

  #updateTarget(): void {
    const { node } = this.#options;
    const own = this.#ownEnd();
    const { confState } = [own, ...this.#ends.values()].toSorted((a, b) => b.commit - a.commit)[0]!;
    if (hasQuorum(confState, (id) => !this.#ends.has(id))) return;
    const ends = [own, ...[...this.#ends].flatMap(([id, end]) => (isVoter(confState, id) ? [end] : []))];
    const { index, logTerm } = ends.toSorted(compare).at(-1)!;
    if (this.#target === undefined) {
      this.#target = { index, logTerm, term: Math.max(...ends.map(({ term }) => term)) };
      node.abstain(this.#target.term);
    } else if (compare({ index, logTerm }, this.#target) < 0) {
      // A voter has lost the entries that it had not flushed yet.
      Object.assign(this.#target, { index, logTerm });
    }
  }

  /** Whether the durable state has reached the target. */
  #hasReachedTarget(): boolean {
    const { log } = this.#options;
    const { term, vote } = log.hardState;
    const target = this.#target;
    if (target === undefined || term < target.term || (term === target.term && vote === 0)) return false;
    return compare({ index: log.lastIndex, logTerm: log.term(log.lastIndex) }, target) >= 0;
  }

  #ownEnd(): LogEnd {
    const { term, log, configuration: confState } = this.#options.node.member;
    return {
      term,
      index: log.lastIndex,
      logTerm: log.termAt(log.lastIndex),
      commit: log.commitIndex,
      confState,
    };
  }
}

/** Orders logs as an election does. */
function compare(a: LogPosition, b: LogPosition): number {
  return a.logTerm - b.logTerm || a.index - b.index;
}
