/**
 * Formats and parses the compact notation of a scenario (a scripted multi-member Raft test, see `scenario.ts`). An
 * entry is `index@term "text"`, and a message is `from>to type term` followed by its details.
 */

import { describeConfiguration } from "../configuration.ts";
import type { RaftLog } from "../log.ts";
import type { ConfChange, Entry, Message, MessageType } from "../types.ts";
import type { ScenarioMember } from "./scenario-member.ts";

/** Returns true for heartbeats and heartbeat responses without a read round. Transcripts omit them. */
export function isPlainHeartbeat({ type, context = "" }: Message): boolean {
  return (type === "heartbeat" || type === "heartbeatResponse") && context === "";
}

export function formatMessage(message: Message): string {
  const { type, from, to, term = 0 } = message;
  const details = formatDetails(message);
  const words = [
    `${from}>${to}`,
    message.reject === true ? `${shortNames[type] ?? type} rejected` : (shortNames[type] ?? type),
  ];
  if (term > 0) words.push(`term ${term}`);
  return details === "" ? words.join(" ") : `${words.join(" ")}: ${details}`;
}

const shortNames: Partial<Record<MessageType, string>> = {
  appendResponse: "ack",
};

function formatDetails(message: Message): string {
  const { type, index = 0, logTerm = 0, entries = [], commit = 0, context = "" } = message;
  switch (type) {
    case "append":
      return `${entries.map(formatEntry).join(", ") || "nothing"} after ${index}@${logTerm}, commit ${commit}`;
    case "appendResponse":
      if (message.reject === true) return `not ${index}, try ${message.rejectHint ?? 0}@${logTerm}`;
      return `up to ${index}`;
    case "vote":
    case "preVote":
      return `log ends ${index}@${logTerm}${context === "" ? "" : `, ${context}`}`;
    case "voteResponse":
    case "preVoteResponse":
      return message.reject === true ? `commit ${index}@${logTerm}` : "";
    case "snapshot":
      return `state at ${message.snapshot?.metadata.index}@${message.snapshot?.metadata.term}`;
    case "heartbeat":
    case "heartbeatResponse":
      return `round ${context}`;
    case "readIndex":
      return context;
    case "readIndexResponse":
      return `${context} at ${index}`;
    default:
      return "";
  }
}

export function formatEntry(entry: Entry): string {
  const position = `${entry.index}@${entry.term}`;
  if (entry.confChange !== undefined) return `${position} ${formatChange(entry.confChange)}`;
  return entry.data.length === 0 ? `${position} -` : `${position} "${new TextDecoder().decode(entry.data)}"`;
}

const signs = { addVoter: "+", addLearner: "~", remove: "-" };

/** Formats a change: `+4` adds voter 4, `-3` removes member 3, and `~4` makes member 4 a learner. */
function formatChange({ changes }: ConfChange): string {
  if (changes.length === 0) return "leave";
  return changes.map(({ type, nodeId }) => `${signs[type]}${nodeId}`).join(" ");
}

export function parseChange(words: string[]): ConfChange {
  const changes = words.map((word) => {
    const type = (["addVoter", "addLearner", "remove"] as const).find((each) => signs[each] === word[0]);
    if (type === undefined) throw new Error(`invalid membership change: ${word}`);
    return { type, nodeId: Number(word.slice(1)) };
  });
  return { changes };
}

/**
 * Returns a line with the role, term, commit index, configuration and log. A leader gets one more line per follower.
 */
export function formatMember(member: ScenarioMember): string[] {
  const { id, node } = member;
  if (node === undefined) return [`${id} is down`];
  const { log } = node.member;
  const { role, term, commitIndex, confState, progress } = node.status();
  const entries = entriesOf(log).map(formatEntry).join(", ");
  const before = log.baseIndex > 0 ? `(snapshot ${log.baseIndex}) ` : "";
  progress.delete(id);
  return [
    `${id} ${role} term ${term} commit ${commitIndex} (${describeConfiguration(confState)}) log ${before}${entries}`,
    ...[...progress].map(([other, { state, match }]) => `  ${other} ${state} match ${match}`),
  ];
}

export function entriesOf(log: RaftLog): Entry[] {
  const entries: Entry[] = [];
  while (log.baseIndex + entries.length < log.lastIndex)
    entries.push(...log.batchAfter(log.baseIndex + entries.length));
  return entries;
}
