/**
 * Holds one member's Raft state, its role transitions, and its two outgoing queues.
 *
 * Durability depends on keeping the queues separate. `messages` can be sent immediately. `messagesAfterAppend` (votes
 * and append acknowledgements) refer to the unstable log or the hard state. They may be delivered, even to this member
 * itself, only once everything that was unstable at their creation is durable.
 */

import { assert } from "#lib/base/assert.ts";
import { payloadBytes } from "./entry-size.ts";
import { RaftLog } from "./log.ts";
import { Progress } from "./progress.ts";
import { ReadOnly } from "./read-only.ts";
import type { ReadRequest } from "./read-only.ts";
import { Tracker } from "./tracker.ts";
import type {
  Entry,
  HardState,
  Message,
  NodeId,
  RaftConfig,
  RaftRole,
  ReadState,
  SoftState,
} from "./types.ts";

export class RaftState {
  readonly config: RaftConfig;
  readonly id: NodeId;
  readonly log: RaftLog;
  readonly tracker = new Tracker();

  term = 0;
  vote: NodeId = 0;
  role: RaftRole = "follower";
  leader: NodeId = 0;

  /** Messages that can be sent immediately. */
  messages: Message[] = [];
  /** Messages to deliver once the current unstable state is durable. */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];

  /**
   * Ticks since the last election timeout or message from the leader. On the leader, ticks since the last quorum check.
   */
  electionElapsed = 0;
  /** Ticks since the last heartbeat. Only the leader uses this. */
  heartbeatElapsed = 0;
  /** A random value in [electionTicks, 2 * electionTicks), chosen again at each role change. */
  randomizedElectionTicks = 0;
  /** How much the application has extended the election timeout, because disks or links are slow. */
  extraElectionTicks = 0;
  /**
   * The responses to this member's candidacy in the current term, or undefined if it has none. They outlast an election
   * timeout, so a vote counts however long its flush took.
   */
  votes: Map<NodeId, boolean> | undefined;
  /** The responses to the current pre-vote. */
  preVotes = new Map<NodeId, boolean>();

  // Only the leader uses the following fields. They are reset when the term or role changes.
  /** The target of the leadership transfer in progress, or 0. Proposals are rejected during a transfer. */
  transferTarget: NodeId = 0;
  /**
   * No membership change may be proposed until this index is applied. A new leader sets it to the end of its log, which
   * may contain unapplied changes. Inherited entries commit only together with an entry of the new term, so new changes
   * also wait for such an entry.
   */
  pendingConfIndex = 0;
  /** The payload size of the entries that are proposed but not yet applied. */
  uncommittedBytes = 0;
  readOnly = new ReadOnly();
  /** Reads that arrived before this leader had committed an entry of its own term. */
  earlyReads: ReadRequest[] = [];

  constructor(config: RaftConfig) {
    assert(config.id > 0, "id must be positive");
    assert(config.heartbeatTicks > 0, "heartbeatTicks must be positive");
    assert(config.electionTicks > config.heartbeatTicks, "electionTicks must be greater than heartbeatTicks");
    assert(config.maxInflightMessages > 0, "maxInflightMessages must be positive");
    assert(config.readOnlyOption === "safe" || config.checkQuorum, "lease reads need checkQuorum");
    this.config = config;
    this.id = config.id;
    this.log = new RaftLog(config.storage, config.maxCommittedSizePerReadyBytes);
  }

  get softState(): SoftState {
    return { leader: this.leader, role: this.role };
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  /**
   * True if this member may campaign: it is a voter without a pending snapshot. Learners grant votes but never request
   * them.
   */
  get isPromotable(): boolean {
    const ownProgress = this.tracker.progress.get(this.id);
    return ownProgress !== undefined && !ownProgress.isLearner && !this.log.hasNextOrInProgressSnapshot();
  }

  /** True once an entry of the current term is committed. Until then, a new leader's commit index may be stale. */
  get hasCommittedInTerm(): boolean {
    return this.log.termIfKnown(this.log.committed) === this.term;
  }

  /** True while this member's vote in the current term is not durable, and so has not been delivered. */
  get isFlushingVote(): boolean {
    if (this.vote === 0 || !this.config.asyncStorageWrites) return false;
    const { term, vote } = this.config.storage.initialState().hardState;
    return term !== this.term || vote !== this.vote;
  }

  trace(line: string): void {
    this.config.trace(`${this.id.toString(16)} ${line}`);
  }

  /**
   * Queues a message and sets its term. Vote messages keep their own term, which can differ, and forwarded requests
   * have none.
   */
  send(message: Message): void {
    const { type } = message;
    const isVote = isVoteRequest(message) || type === "voteResponse" || type === "preVoteResponse";
    if (isVote) {
      assert(message.term !== undefined && message.term > 0, "a vote message must have a term");
    } else if (type !== "propose" && type !== "readIndex") {
      message = { ...message, term: this.term };
    }
    const isPromise = type === "appendResponse" || type === "voteResponse" || type === "preVoteResponse";
    // A vote request must describe a durable log. After a crash, this member may campaign for the same term with only
    // that log, and receive the votes for this request.
    const describesUnstableLog =
      type === "vote" && this.config.asyncStorageWrites && this.log.hasNextOrInProgressEntries();
    if (isPromise || describesUnstableLog) {
      this.messagesAfterAppend.push(message);
    } else {
      assert(message.to !== this.id, "a member may send only votes and acknowledgements to itself");
      this.messages.push(message);
    }
  }

  becomeFollower(term: number, leader: NodeId): void {
    this.#reset(term);
    this.role = "follower";
    this.leader = leader;
    this.trace(`became follower at term ${this.term}`);
  }

  /** A pre-vote changes neither the term nor the vote. */
  becomePreCandidate(): void {
    assert(this.role !== "leader", "a leader must not campaign");
    this.preVotes = new Map();
    this.role = "preCandidate";
    this.leader = 0;
    this.trace(`became pre-candidate at term ${this.term}`);
  }

  becomeCandidate(): void {
    assert(this.role !== "leader", "a leader must not campaign");
    this.#reset(this.term + 1);
    this.role = "candidate";
    this.vote = this.id;
    this.votes = new Map();
    this.trace(`became candidate at term ${this.term}`);
  }

  becomeLeader(): void {
    assert(this.role !== "follower", "only a candidate can become leader");
    this.#reset(this.term);
    this.role = "leader";
    this.leader = this.id;
    const ownProgress = this.tracker.progress.get(this.id);
    assert(ownProgress !== undefined, "the leader must be a member");
    ownProgress.becomeReplicate();
    ownProgress.recentActive = true;
    this.pendingConfIndex = this.log.lastIndex();
    const accepted = this.appendEntries([{ type: "normal", data: new Uint8Array(0) }]);
    assert(accepted, "a new leader's empty entry must be accepted");
    this.trace(`became leader at term ${this.term}`);
  }

  /**
   * Appends new entries on the leader. Returns false and appends nothing if too much data is uncommitted. Like a
   * follower, the leader acknowledges the entries with a message after it has flushed them.
   */
  appendEntries(proposals: readonly Omit<Entry, "index" | "term">[]): boolean {
    let index = this.log.lastIndex();
    const entries: Entry[] = proposals.map((proposal) => ({ ...proposal, index: ++index, term: this.term }));
    const bytes = payloadBytes(entries);
    // Accept the first proposal regardless of its size. Otherwise a large proposal could never succeed.
    const exceedsLimit = this.uncommittedBytes + bytes > this.config.maxUncommittedBytes;
    if (this.uncommittedBytes > 0 && bytes > 0 && exceedsLimit) return false;
    this.uncommittedBytes += bytes;
    this.send({ type: "appendResponse", to: this.id, from: this.id, index: this.log.append(entries) });
    return true;
  }

  #reset(term: number): void {
    if (this.term !== term) {
      assert(term > this.term, "the term must not decrease");
      this.term = term;
      this.vote = 0;
    }
    this.leader = 0;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.randomizedElectionTicks =
      this.config.electionTicks + this.config.randomInteger(this.config.electionTicks);
    this.transferTarget = 0;
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.readOnly = new ReadOnly();
    this.earlyReads = [];
    this.votes = undefined;
    this.tracker.progress = new Map(
      [...this.tracker.progress].map(([id, { isLearner }]) => [id, this.#newProgress(id, isLearner)]),
    );
  }

  #newProgress(id: NodeId, isLearner: boolean): Progress {
    const { maxInflightMessages, maxInflightBytes } = this.config;
    return new Progress({
      // The leader counts only the durable part of its own log. See `appendEntries`.
      match: id === this.id ? this.log.unstable.offset - 1 : 0,
      next: this.log.lastIndex() + 1,
      isLearner,
      recentActive: false,
      maxInflightMessages,
      maxInflightBytes,
    });
  }
}

export function isVoteRequest(message: Message): boolean {
  return message.type === "vote" || message.type === "preVote";
}
