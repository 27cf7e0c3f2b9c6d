/**
 * Implements campaigns and voting (the Raft paper, section 5.2; for pre-votes, Ongaro's thesis, section 9.6).
 * Leadership transfers, and clusters with `preVote` disabled, skip the pre-vote.
 */

import type { RaftState } from "./raft-state.ts";
import type { Message } from "./types.ts";

/** Marks the vote requests of a leadership transfer. Members respond to these even if they have an active leader. */
export const transferContext = "transfer";

export type CampaignType = "preVote" | "election" | "transfer";

/** Starts a campaign, unless this member is the leader, is not promotable, or has unapplied membership changes. */
export function startElection(raft: RaftState, type: CampaignType): void {
  if (raft.role === "leader") return;
  if (!raft.isPromotable) {
    raft.trace("is unpromotable and cannot campaign");
    return;
  }
  // The quorums of configurations that are two changes apart may not overlap. A member that has a change in its log
  // knows that the previous change is committed, because the same append carried the commit index.
  if (hasUnappliedConfChanges(raft)) {
    raft.trace(`cannot campaign at term ${raft.term}: there are configuration changes to apply`);
    return;
  }
  raft.trace(`is starting a new election at term ${raft.term}`);
  campaign(raft, type);
}

/** Requests votes from all voters. The candidate's own vote also counts only once it is durable. */
export function campaign(raft: RaftState, type: CampaignType): void {
  if (type === "preVote") raft.becomePreCandidate();
  else raft.becomeCandidate();
  const request = type === "preVote" ? "preVote" : "vote";
  const response = type === "preVote" ? "preVoteResponse" : "voteResponse";
  // A pre-vote is for the next term, which the candidate has not entered yet.
  const term = type === "preVote" ? raft.term + 1 : raft.term;
  for (const id of raft.tracker.voterIds()) {
    if (id === raft.id) {
      raft.send({ type: response, to: id, from: id, term });
      continue;
    }
    raft.send({
      type: request,
      to: id,
      from: raft.id,
      term,
      index: raft.log.lastIndex(),
      logTerm: raft.log.lastTerm(),
      ...(type === "transfer" ? { context: transferContext } : {}),
    });
  }
}

/**
 * Grants or rejects a vote. Learners grant votes too, because the candidate may have a newer configuration in which
 * they are voters (etcd-io/etcd#10998).
 */
export function handleVoteRequest(raft: RaftState, message: Message): void {
  const { from } = message;
  const term = message.term ?? 0;
  if (message.type === "preVote" && raft.isFlushingVote) {
    raft.trace(
      `ignored preVote from ${from.toString(16)}: the election of term ${raft.term} is still in progress`,
    );
    return;
  }
  const isRepeated = raft.vote === from;
  const hasNoVoteOrLeader = raft.vote === 0 && raft.leader === 0;
  const isFuturePreVote = message.type === "preVote" && term > raft.term;
  const canVote = isRepeated || hasNoVoteOrLeader || isFuturePreVote;
  const type = message.type === "preVote" ? "preVoteResponse" : "voteResponse";
  if (!canVote || !raft.log.isUpToDate(message.index ?? 0, message.logTerm ?? 0)) {
    raft.trace(`rejected ${message.type} from ${from.toString(16)} at term ${raft.term}`);
    const { committed: index } = raft.log;
    raft.send({
      type,
      to: from,
      from: raft.id,
      term: raft.term,
      reject: true,
      index,
      logTerm: raft.log.term(index),
    });
    return;
  }
  raft.trace(`cast ${message.type} for ${from.toString(16)} at term ${raft.term}`);
  // Respond with the requested term. For a pre-vote, it differs from the local term.
  raft.send({ type, to: from, from: raft.id, term });
  if (message.type === "vote") {
    raft.electionElapsed = 0;
    raft.vote = from;
  } else if (raft.role === "preCandidate" && isStrongerCandidate(raft, message)) {
    // Two pre-candidates that grant each other's requests would split the vote.
    raft.becomeFollower(raft.term, 0);
  }
}

/** Ranks the sender of a granted request against this member: by log, and then by ID. */
function isStrongerCandidate({ id, log }: RaftState, { from, index, logTerm }: Message): boolean {
  return index !== log.lastIndex() || logTerm !== log.lastTerm() || from < id;
}

/**
 * Advances the commit index from a vote rejection, as tikv/raft-rs does. This prevents a deadlock in which a leader
 * applies its own removal or demotion, and steps down before the followers learn that the change is committed. The
 * followers still need its vote, but it rejects them because its log is longer, and it cannot campaign itself.
 */
export function learnCommit(raft: RaftState, message: Message): void {
  const isVoteResponse = message.type === "voteResponse" || message.type === "preVoteResponse";
  if (!isVoteResponse || message.index === undefined || raft.role === "leader") return;
  // A committed entry stays committed, so the terms of the sender and the receiver do not matter.
  if (!raft.log.maybeCommit(message.index, message.logTerm ?? 0)) return;
  raft.trace(`learned commit index ${message.index} from a vote rejection`);
  // Abandon the campaign, because it counts votes under an outdated configuration.
  if (raft.role !== "follower" && hasUnappliedConfChanges(raft)) raft.becomeFollower(raft.term, 0);
}

const scanBytes = 1 << 20;

function hasUnappliedConfChanges(raft: RaftState): boolean {
  const { log } = raft;
  for (let next = Math.max(log.applied + 1, log.firstIndex()); next <= log.committed;) {
    const page = log.slice(next, log.committed + 1, scanBytes);
    if (page.some((entry) => entry.type === "confChange")) return true;
    next += page.length;
  }
  return false;
}
