/** Handles Raft messages for candidates and pre-candidates: counts votes, and steps down if another member leads. */

import { campaign } from "./election.ts";
import { handleAppend, handleHeartbeat, handleSnapshot } from "./follower.ts";
import { broadcastAppend } from "./replication.ts";
import type { RaftState } from "./raft-state.ts";
import { ProposalDroppedError } from "./types.ts";
import type { Message, NodeId } from "./types.ts";

export function stepCandidate(raft: RaftState, message: Message): void {
  switch (message.type) {
    case "propose":
      throw new ProposalDroppedError(`no leader at term ${raft.term}`);
    // These come from a leader of the current term, so the election is lost. `Raft.step` has handled other terms.
    case "append":
      raft.becomeFollower(raft.term, message.from);
      handleAppend(raft, message);
      break;
    case "heartbeat":
      raft.becomeFollower(raft.term, message.from);
      handleHeartbeat(raft, message);
      break;
    case "snapshot":
      raft.becomeFollower(raft.term, message.from);
      handleSnapshot(raft, message);
      break;
    case "voteResponse":
      if (raft.votes !== undefined) countVote(raft, raft.votes, message);
      break;
    case "preVoteResponse":
      if (raft.role === "preCandidate") countVote(raft, raft.preVotes, message);
      break;
    default:
      break;
  }
}

/** Only the first response of each member counts. */
function countVote(raft: RaftState, votes: Map<NodeId, boolean>, message: Message): void {
  const granted = message.reject !== true;
  raft.trace(
    `received ${granted ? "grant" : "rejection"} from ${message.from.toString(16)} at term ${raft.term}`,
  );
  if (!votes.has(message.from)) votes.set(message.from, granted);
  const result = raft.tracker.voteResult(votes);
  if (result === "lost") {
    // Keep the current term, because a pre-vote message can carry a future term.
    raft.becomeFollower(raft.term, 0);
  } else if (result === "won" && message.type === "preVoteResponse") {
    campaign(raft, "election");
  } else if (result === "won" && votes.has(raft.id)) {
    // The own vote proves that the term is durable. Otherwise this member could lead the same term again after a crash.
    raft.becomeLeader();
    broadcastAppend(raft);
  }
}
