/**
 * The Raft state machine of one member. It receives messages and ticks, applies the term rules that hold in every role,
 * and dispatches to `leader.ts`, `candidate.ts` or `follower.ts`. It has no I/O, clock or randomness of its own.
 */

import { stepCandidate } from "./candidate.ts";
import { handleVoteRequest, learnCommit, startElection, transferContext } from "./election.ts";
import { entriesBytes, payloadBytes } from "./entry-size.ts";
import { stepFollower } from "./follower.ts";
import { stepLeader } from "./leader.ts";
import { restoreConfiguration } from "./membership.ts";
import { RaftState, isVoteRequest } from "./raft-state.ts";
import type { Entry, Message, RaftConfig, Snapshot, ConfChange } from "./types.ts";
import { ProposalDroppedError } from "./types.ts";

export class Raft extends RaftState {
  constructor(config: RaftConfig) {
    super(config);
    const { hardState, confState } = config.storage.initialState();
    restoreConfiguration(this, confState);
    this.term = hardState.term;
    this.vote = hardState.vote;
    // Applied entries are committed, even if the latest commit index was not flushed.
    this.log.commitTo(Math.max(hardState.commit, config.applied));
    if (config.applied > 0) this.log.appliedTo(config.applied, 0);
    this.becomeFollower(this.term, 0);
  }

  /** Advances the logical clock by one tick. */
  tick(): void {
    if (this.role === "leader") this.#tickLeader();
    // The election timeout starts when this member's vote is delivered.
    else if (!this.isFlushingVote) this.#tickElection();
  }

  #tickElection(): void {
    if (++this.electionElapsed < this.randomizedElectionTicks + this.extraElectionTicks) return;
    if (!this.isPromotable) return;
    this.electionElapsed = 0;
    this.step({ type: "hup", to: this.id, from: this.id });
  }

  #tickLeader(): void {
    this.heartbeatElapsed++;
    // A transfer's target may need two flushes and a round trip to catch up.
    const extraTicks = this.extraElectionTicks * (this.transferTarget === 0 ? 1 : 3);
    if (++this.electionElapsed >= this.config.electionTicks + extraTicks) {
      this.electionElapsed = 0;
      if (this.config.checkQuorum) this.step({ type: "checkQuorum", to: this.id, from: this.id });
      // Abort a leadership transfer that did not finish within an election timeout.
      if (this.role === "leader") this.transferTarget = 0;
    }
    if (this.role === "leader" && this.heartbeatElapsed >= this.config.heartbeatTicks) {
      this.heartbeatElapsed = 0;
      this.step({ type: "beat", to: this.id, from: this.id });
    }
  }

  /** Processes a message. Throws ProposalDroppedError if it is a proposal that is rejected. */
  step(message: Message): void {
    const term = message.term ?? 0;
    learnCommit(this, message);
    if (term > this.term && !this.#acceptHigherTerm(message, term)) return;
    // Local messages and forwarded requests carry no term.
    if (term > 0 && term < this.term) {
      this.#handleLowerTerm(message);
      return;
    }
    switch (message.type) {
      case "hup":
        startElection(this, this.config.preVote ? "preVote" : "election");
        break;
      case "storageAppendResponse":
        if (message.index !== undefined) this.log.unstable.stableTo(message.index, message.logTerm ?? 0);
        if (message.snapshot !== undefined) this.#snapshotApplied(message.snapshot);
        break;
      case "storageApplyResponse":
        this.#entriesApplied(message.entries ?? []);
        break;
      case "vote":
      case "preVote":
        handleVoteRequest(this, message);
        break;
      default:
        this.#stepRole(message);
    }
  }

  #stepRole(message: Message): void {
    if (this.role === "leader") stepLeader(this, message);
    else if (this.role === "follower") stepFollower(this, message);
    else stepCandidate(this, message);
  }

  /** Returns false if the message is to be ignored. */
  #acceptHigherTerm(message: Message, term: number): boolean {
    const { type, from } = message;
    if (isVoteRequest(message)) {
      // A member that cannot reach the leader must not depose it while others still can (Ongaro's thesis, section
      // 4.2.3). This does not apply to a vote request from the leader itself, because that leader has stepped down.
      const hasActiveLeader =
        this.config.checkQuorum &&
        this.leader !== 0 &&
        this.leader !== from &&
        this.electionElapsed < this.config.electionTicks;
      if (hasActiveLeader && message.context !== transferContext) {
        this.trace(
          `ignored ${type} from ${from.toString(16)} at term ${this.term}: the leader is still active`,
        );
        return false;
      }
    }
    // A pre-vote request or grant carries a future term, which must not be adopted. A rejection carries the sender's
    // actual term.
    if (type === "preVote" || (type === "preVoteResponse" && message.reject !== true)) return true;
    this.trace(`received ${type} with higher term ${term} from ${from.toString(16)} at term ${this.term}`);
    const isFromLeader = type === "append" || type === "heartbeat" || type === "snapshot";
    this.becomeFollower(term, isFromLeader ? from : 0);
    return true;
  }

  #handleLowerTerm(message: Message): void {
    const { type, from: to } = message;
    if ((type === "append" || type === "heartbeat") && (this.config.checkQuorum || this.config.preVote)) {
      // A member that returns with a higher term ignores the leader. With checkQuorum or preVote, its campaigns do not
      // spread that term either. This response makes the leader learn the term.
      this.send({ type: "appendResponse", to, from: this.id });
    } else if (type === "preVote") {
      // Without a response, a candidate with an older term but a newer log could wait forever.
      this.send({ type: "preVoteResponse", to, from: this.id, term: this.term, reject: true });
    } else if (type === "storageAppendResponse") {
      // The entries may have been overwritten in a newer term. A snapshot is committed and stays valid.
      if (message.snapshot !== undefined) this.#snapshotApplied(message.snapshot);
    }
  }

  #entriesApplied(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    this.#appliedTo(last.index, entriesBytes(entries));
    // Clamp at 0, because entries from earlier leaders were never added to the count.
    this.uncommittedBytes = Math.max(0, this.uncommittedBytes - payloadBytes(entries));
  }

  #snapshotApplied(snapshot: Snapshot): void {
    const { index } = snapshot.metadata;
    this.log.unstable.stableSnapshotTo(index);
    this.#appliedTo(index, 0);
  }

  #appliedTo(index: number, bytes: number): void {
    const applied = Math.max(index, this.log.applied);
    this.log.appliedTo(applied, bytes);
    const canLeave = this.tracker.configuration.autoLeave && applied >= this.pendingConfIndex;
    // A new leader reaches this point again when it applies the first entry of its term.
    if (canLeave && this.role === "leader" && this.hasCommittedInTerm) proposeLeavingJoint(this);
  }
}

/** Proposes leaving a joint configuration with `autoLeave`, after the leader has applied it. */
function proposeLeavingJoint(raft: Raft): void {
  const confChange: ConfChange = { transition: "auto", changes: [], context: new Uint8Array(0) };
  const entries = [{ index: 0, term: 0, type: "confChange" as const, data: new Uint8Array(0), confChange }];
  try {
    raft.step({ type: "propose", to: raft.id, from: raft.id, entries });
    raft.trace("initiating automatic transition out of joint configuration");
  } catch (error) {
    // The proposal is dropped during a leadership transfer. The next leader proposes it, or this leader retries on its
    // next apply.
    if (!(error instanceof ProposalDroppedError)) throw error;
  }
}
