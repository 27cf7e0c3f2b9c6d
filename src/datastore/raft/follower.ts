/** Makes a Raft member's log equal to its leader's (Ongaro's thesis, sections 3.5 and 5.1). */

import { isMember } from "./configuration.ts";
import type { RaftLog } from "./log.ts";
import type { Member, MessageBody } from "./member.ts";
import type { Message, Snapshot } from "./types.ts";

/** Processes a heartbeat, append or snapshot from the leader of the current term, and responds. */
export function replicateFromLeader(member: Member, message: Message): void {
  const { type, from, commit = 0, context = "", snapshot } = message;
  if (type === "heartbeat") {
    member.log.commit(commit);
    // The response says nothing about the log, so a slow disk delays neither reads nor the leader's quorum check.
    member.send(from, { type: "heartbeatResponse", context });
  } else if (type === "append") {
    member.sendWhenDurable(from, mergeEntries(member.log, message));
  } else if (snapshot !== undefined) {
    mergeSnapshot(member, snapshot);
    member.sendWhenDurable(from, { type: "appendResponse", index: member.log.commitIndex });
  }
}

function mergeEntries(
  log: RaftLog,
  { index = 0, logTerm = 0, entries = [], commit = 0 }: Message,
): MessageBody {
  // Every leader has the committed entries, so they need no comparison. They may also be discarded already.
  if (index >= log.commitIndex && !log.has(index, logTerm)) {
    const rejectHint = Math.max(log.lastPossibleMatch(index, logTerm), log.commitIndex);
    return { type: "appendResponse", reject: true, index, rejectHint, logTerm: log.termAt(rejectHint) };
  }
  for (const entry of entries) {
    // Skip known entries, so that a late or repeated append does not discard acknowledged entries after them.
    if (entry.index > log.commitIndex && !log.has(entry.index, entry.term)) log.put(entry);
  }
  // Entries above this index may be left over from another leader.
  const matchIndex = Math.max(index + entries.length, log.commitIndex);
  log.commit(Math.min(commit, matchIndex));
  return { type: "appendResponse", index: matchIndex };
}

/** Raises the commit index to the snapshot's index if possible. Otherwise the transfer times out and is repeated. */
function mergeSnapshot(member: Member, snapshot: Snapshot): void {
  const { log } = member;
  const { index, term, confState } = snapshot.metadata;
  if (index <= log.commitIndex || log.has(index, term)) {
    // Keep the log, because it may have acknowledged entries after the snapshot.
    log.commit(index);
  } else if (log.isApplying) {
    // A membership change in the batch would be applied on top of the snapshot's configuration.
    member.trace("ignored a snapshot: entries are being applied");
  } else if (isMember(confState, member.id)) {
    member.trace(`accepted snapshot at index ${index}, term ${term}`);
    log.replaceWith(snapshot);
    member.configure(confState);
  }
}
