/** Handles Raft messages for the leader: proposals, follower responses, quorum checks and leadership transfers. */

import { validateConfChange } from "./membership.ts";
import type { Progress } from "./progress.ts";
import type { RaftState } from "./raft-state.ts";
import { confirmOwnRound, handleReadIndex, handleReadRoundResponse, releaseEarlyReads } from "./reads.ts";
import { broadcastAppend, broadcastHeartbeat, sendAppend } from "./replication.ts";
import { ProposalDroppedError } from "./types.ts";
import type { Entry, Message, NodeId } from "./types.ts";

export function stepLeader(raft: RaftState, message: Message): void {
  switch (message.type) {
    case "beat":
      broadcastHeartbeat(raft);
      confirmOwnRound(raft);
      return;
    case "checkQuorum":
      checkQuorum(raft);
      return;
    case "propose":
      handleProposal(raft, message);
      return;
    case "readIndex":
      handleReadIndex(raft, { from: message.from, context: message.context ?? "" });
      return;
    default:
      break;
  }
  // The remaining message types concern one member's progress.
  const progress = raft.tracker.progress.get(message.from);
  if (progress === undefined) return;
  switch (message.type) {
    case "appendResponse":
      progress.recentActive = true;
      if (message.reject === true) handleRejection(raft, progress, message);
      else handleAcknowledgement(raft, progress, message);
      break;
    case "heartbeatResponse":
      handleHeartbeatResponse(raft, progress, message);
      break;
    case "snapshotStatus":
      handleSnapshotStatus(progress, message.reject !== true);
      break;
    case "unreachable":
      // The in-flight appends were probably lost.
      if (progress.state === "replicate") progress.becomeProbe();
      break;
    case "transferLeader":
      handleTransfer(raft, progress, message.from);
      break;
    default:
      break;
  }
}

/**
 * Steps down if no quorum has responded for an election timeout, so that clients do not wait for a leader that cannot
 * commit.
 */
function checkQuorum(raft: RaftState): void {
  if (!raft.tracker.isQuorumActive()) {
    raft.trace("stepped down to follower since quorum is not active");
    raft.becomeFollower(raft.term, 0);
    return;
  }
  for (const [id, progress] of raft.tracker.progress) {
    if (id !== raft.id) progress.recentActive = false;
  }
}

function handleProposal(raft: RaftState, message: Message): void {
  const entries = message.entries ?? [];
  if (entries.length === 0) throw new ProposalDroppedError("the proposal has no entries");
  if (!raft.tracker.progress.has(raft.id)) throw new ProposalDroppedError("this leader has been removed");
  if (raft.transferTarget !== 0) {
    throw new ProposalDroppedError(`leadership is being transferred to ${raft.transferTarget.toString(16)}`);
  }
  const pendingBefore = raft.pendingConfIndex;
  const accepted = entries.map((entry, position): Entry => {
    if (entry.confChange === undefined) return entry;
    const reason = validateConfChange(raft, entry.confChange);
    if (reason === undefined) {
      // Set this immediately, so that a second change in the same message is rejected.
      raft.pendingConfIndex = raft.log.lastIndex() + position + 1;
      return entry;
    }
    // Replace the change with an empty entry, so that the other entries are appended as proposed.
    raft.trace(`ignoring conf change: ${reason}`);
    return { index: 0, term: 0, type: "normal", data: new Uint8Array(0) };
  });
  if (!raft.appendEntries(accepted)) {
    raft.pendingConfIndex = pendingBefore;
    throw new ProposalDroppedError("too much uncommitted data");
  }
  broadcastAppend(raft);
}

function handleRejection(raft: RaftState, progress: Progress, message: Message): void {
  const hint = message.rejectHint ?? 0;
  const hintTerm = message.logTerm ?? 0;
  // Up to `hint`, the follower has no term above `hintTerm`, so the leader's entries with higher terms cannot match.
  const probe = hintTerm > 0 ? raft.log.findConflictByTerm(hint, hintTerm).index : hint;
  if (!progress.reject(message.index ?? 0, probe)) return;
  if (progress.state === "replicate") progress.becomeProbe();
  sendAppend(raft, message.from, "evenIfEmpty");
}

/** Handles an acknowledgement from a follower or from the leader's own storage. */
function handleAcknowledgement(raft: RaftState, progress: Progress, message: Message): void {
  const { from } = message;
  const index = message.index ?? 0;
  if (index > raft.log.lastIndex()) {
    // No follower can match more entries than its leader has. Counting this could commit entries that are on no disk.
    raft.trace(
      `ignored an acknowledgement of ${index} from ${from.toString(16)}: the index is beyond the end of the log`,
    );
    return;
  }
  const hasAdvanced = progress.acknowledge(index);
  // A duplicate acknowledgement still lets a probed follower resume replication.
  if (!hasAdvanced && !(progress.match === index && progress.state === "probe")) return;

  if (progress.state === "probe") {
    progress.becomeReplicate();
  } else if (progress.state === "snapshot" && progress.match + 1 >= raft.log.firstIndex()) {
    // The follower can continue from the log, regardless of where it got its state.
    progress.becomeProbe();
    progress.becomeReplicate();
  } else if (progress.state === "replicate") {
    progress.inflights.freeUpTo(index);
  }

  if (raft.log.maybeCommit(raft.tracker.committedIndex(), raft.term)) {
    releaseEarlyReads(raft);
    broadcastAppend(raft);
  } else if (from !== raft.id && progress.canBumpCommit(raft.log.committed)) {
    sendAppend(raft, from, "evenIfEmpty");
  }
  if (from === raft.id) return;
  // The window may now have space for several messages.
  while (sendAppend(raft, from, "entriesOnly"));
  continueTransfer(raft, progress, from);
}

function handleHeartbeatResponse(raft: RaftState, progress: Progress, message: Message): void {
  progress.recentActive = true;
  progress.appendsPaused = false;
  // Also send to a probed follower that is up to date, because its response returns it to "replicate".
  if (progress.match < raft.log.lastIndex() || progress.state === "probe") {
    sendAppend(raft, message.from, "evenIfEmpty");
  }
  continueTransfer(raft, progress, message.from);
  handleReadRoundResponse(raft, message);
}

function handleSnapshotStatus(progress: Progress, delivered: boolean): void {
  if (progress.state !== "snapshot") return;
  // A failed snapshot gives no information about the follower's log.
  if (!delivered) progress.pendingSnapshot = 0;
  progress.becomeProbe();
  // After a success, wait for the acknowledgement. After a failure, wait for a heartbeat before retrying.
  progress.appendsPaused = true;
}

function handleTransfer(raft: RaftState, progress: Progress, target: NodeId): void {
  if (progress.isLearner || target === raft.transferTarget) return;
  raft.transferTarget = 0;
  if (target === raft.id) return;
  raft.trace(`started to transfer leadership to ${target.toString(16)}`);
  // The transfer must finish within one election timeout. See `Raft.tick`.
  raft.electionElapsed = 0;
  raft.transferTarget = target;
  if (progress.match === raft.log.lastIndex()) sendTimeoutNow(raft, target);
  else sendAppend(raft, target, "evenIfEmpty");
}

/** The request is repeated, because a target ignores it until it has applied all membership changes. */
function continueTransfer(raft: RaftState, progress: Progress, from: NodeId): void {
  if (from === raft.transferTarget && progress.match === raft.log.lastIndex()) sendTimeoutNow(raft, from);
}

function sendTimeoutNow(raft: RaftState, to: NodeId): void {
  raft.send({ type: "timeoutNow", to, from: raft.id });
}
