/**
 * A Raft member's part in elections: its timer, its campaigns and its votes (Ongaro's thesis, sections 3.4 and 3.6). A
 * campaign starts with a pre-vote, which changes no term, so a member that cannot win disturbs nobody (section 9.6).
 */

import { hasQuorum, isVoter, membersOf } from "./configuration.ts";
import type { Member, MessageBody } from "./member.ts";
import type { Message, NodeId, RaftRole } from "./types.ts";

/** Marks vote requests that the leader asked for. */
const transferContext = "transfer";

/** Whether each member that has responded granted the request. */
type Tally = Map<NodeId, boolean>;

export class Election {
  readonly #member: Member;
  /** Ticks since this member last heard from the leader, voted, or changed its role. It stays 0 on the leader. */
  #idleTicks = 0;
  /** In [electionTicks, 2 * electionTicks). */
  #timeoutTicks = 0;
  /** Defined while this member asks whether it could win the next term. */
  #preVotes: Tally | undefined;
  /**
   * Defined while this member can still win the current term, in which it has voted for itself. The tally stays open
   * during later pre-votes, so a vote counts however long its flush took.
   */
  #votes: Tally | undefined;

  constructor(member: Member) {
    this.#member = member;
    this.#restartTimer();
  }

  get role(): Exclude<RaftRole, "leader"> {
    if (this.#preVotes !== undefined) return "preCandidate";
    return this.#votes === undefined ? "follower" : "candidate";
  }

  tick(extraTicks: number): void {
    // The candidate cannot win before the vote is sent, so a slow flush must not use up its time.
    if (this.#isFlushingVote) return;
    if (++this.#idleTicks >= this.#timeoutTicks + extraTicks) this.campaign();
  }

  campaign(): void {
    if (!this.#isEligible) return;
    const member = this.#member;
    member.leader = 0;
    this.#restartTimer();
    this.#preVotes = new Map([[member.id, true]]);
    member.trace(`requests pre-votes for term ${member.term + 1}`);
    this.#askVoters({ type: "preVote", term: member.term + 1 });
  }

  /** Campaigns without a pre-vote, and although the leader is alive (section 3.10). */
  takeOver(): void {
    if (this.#isEligible) this.#runForNextTerm(transferContext);
  }

  /** Ends any campaign, and recognizes `leader`, which is 0 if unknown. Every change of term must call this. */
  conclude(leader: NodeId): void {
    if (leader === 0 || leader !== this.#member.leader) this.#restartTimer();
    else this.#idleTicks = 0;
    this.#member.leader = leader;
    this.#preVotes = this.#votes = undefined;
  }

  /** Acts on the responses so far. Returns true if this member has just won the current term. */
  decide(): boolean {
    // A member whose own vote is not durable could forget the term in a crash, and lead it a second time.
    if (this.#isWon(this.#votes) && !this.#isFlushingVote) {
      this.conclude(this.#member.id);
      return true;
    }
    if (this.#isWon(this.#preVotes)) this.#runForNextTerm("");
    else if (this.#isLost(this.#votes) || this.#isLost(this.#preVotes)) this.conclude(0);
    return false;
  }

  /**
   * Whether a request would depose a leader that this member still hears from (section 4.2.3). A request from the leader
   * itself shows that it has stepped down.
   */
  isDisruptive({ from, term = 0, context }: Message): boolean {
    const member = this.#member;
    const hasLiveLeader = member.leader !== 0 && this.#idleTicks < member.options.electionTicks;
    return hasLiveLeader && term > member.term && from !== member.leader && context !== transferContext;
  }

  /** Responds to a request of any term. The response promises nothing, so it does not wait for the disk. */
  onPreVoteRequest(request: Message): void {
    const member = this.#member;
    const { from, term = 0, index = 0, logTerm = 0 } = request;
    // The election in which this member has just voted is still in progress.
    if (this.#isFlushingVote && term >= member.term) return;
    if (!this.#wouldVoteFor(request)) {
      member.send(from, this.#rejection("preVoteResponse"));
      return;
    }
    member.send(from, { type: "preVoteResponse", term });
    // Two pre-candidates that grant each other's requests would split the vote. The newer log or lower ID continues.
    const isOutranked = member.log.compareTo(index, logTerm) < 0 || from < member.id;
    if (this.#preVotes !== undefined && isOutranked) this.conclude(0);
  }

  /** Responds to a request of the current term. */
  onVoteRequest(request: Message): void {
    const member = this.#member;
    if (!this.#wouldVoteFor(request)) {
      member.sendWhenDurable(request.from, this.#rejection("voteResponse"));
      return;
    }
    member.vote = request.from;
    this.#idleTicks = 0;
    member.trace(`voted for ${request.from.toString(16)} in term ${member.term}`);
    member.sendWhenDurable(request.from, { type: "voteResponse" });
  }

  /** Records a response of any term to a vote or pre-vote request. */
  onResponse({ type, from, term, reject = false, index = 0, logTerm = 0 }: Message): void {
    const member = this.#member;
    const isPreVote = type === "preVoteResponse";
    const expectedTerm = isPreVote && !reject ? member.term + 1 : member.term;
    const tally = isPreVote ? this.#preVotes : this.#votes;
    if (term === expectedTerm && tally?.has(from) === false) tally.set(from, !reject);
    // See `#rejection`. A committed entry stays committed, so the term of the response does not matter.
    if (reject && member.log.has(index, logTerm)) member.log.commit(index);
    if (this.role !== "follower" && !this.#isEligible) this.conclude(0);
  }

  /**
   * Holds throughout a campaign. A member that has a change in its log knows that the previous change is committed. If
   * it has applied all committed changes, its configuration is thus at most one change behind its log.
   */
  get #isEligible(): boolean {
    const { id, configuration, log } = this.#member;
    return (
      isVoter(configuration, id) && !log.isInstallingSnapshot && !log.hasUnappliedChange(log.commitIndex)
    );
  }

  get #isFlushingVote(): boolean {
    const { term, vote, writes } = this.#member;
    return vote !== 0 && (writes.durableState.term !== term || writes.durableState.vote !== vote);
  }

  /** The configuration plays no part: a learner may have been promoted by a change that it has not received yet. */
  #wouldVoteFor({ from, term = 0, index = 0, logTerm = 0 }: Message): boolean {
    const { term: ownTerm, vote, leader, log } = this.#member;
    if (term < ownTerm || log.compareTo(index, logTerm) > 0) return false;
    return term > ownTerm || vote === from || (vote === 0 && leader === 0);
  }

  /**
   * A rejection names the last committed entry. A leader can apply its own removal and step down before the others know
   * that it is committed. They would then need its vote forever, which it refuses if its log is longer.
   */
  #rejection(type: "voteResponse" | "preVoteResponse"): MessageBody {
    const { log } = this.#member;
    return { type, reject: true, index: log.commitIndex, logTerm: log.termAt(log.commitIndex) };
  }

  #runForNextTerm(context: string): void {
    const member = this.#member;
    this.conclude(0);
    member.term++;
    member.vote = member.id;
    this.#votes = new Map([[member.id, true]]);
    member.trace(`requests votes for term ${member.term}`);
    this.#askVoters({ type: "vote", context });
  }

  #askVoters(body: MessageBody): void {
    const member = this.#member;
    const { configuration, log, writes } = member;
    const request = { ...body, index: log.lastIndex, logTerm: log.termAt(log.lastIndex) };
    // A vote request must describe a durable log. After a crash, this member may campaign for the same term with only
    // that log, and receive the votes for this request.
    const mustWait = body.type === "vote" && writes.durableIndex < log.lastIndex;
    for (const id of membersOf(configuration)) {
      if (id === member.id || !isVoter(configuration, id)) continue;
      if (mustWait) member.sendWhenDurable(id, request);
      else member.send(id, request);
    }
  }

  #isWon(tally: Tally | undefined): boolean {
    return tally !== undefined && hasQuorum(this.#member.configuration, (id) => tally.get(id) === true);
  }

  #isLost(tally: Tally | undefined): boolean {
    return tally !== undefined && !hasQuorum(this.#member.configuration, (id) => tally.get(id) !== false);
  }

  #restartTimer(): void {
    const { options } = this.#member;
    this.#idleTicks = 0;
    this.#timeoutTicks = options.electionTicks + options.randomInteger(options.electionTicks);
  }
}
