/**
 * Validates the structure of Raft messages from peers. A peer can run another version, or be faulty or malicious. Its
 * messages are checked here before they reach the core, so the core needs only the checks that depend on its own state.
 * Validation uses only the message and the receiver's ID and term.
 *
 * This does not protect against plausible but false messages. Raft does not tolerate Byzantine faults.
 */

import type { ConfChange, ConfState, Entry, Message, MessageType, NodeId, Snapshot } from "./types.ts";

/**
 * How far a peer's term may be ahead. Terms increase by one per election, so a correct peer would need over a hundred
 * years to get this far at one election per second. Adopting a corrupt term would raise all later terms permanently,
 * and no election is possible beyond the safe integers.
 */
const maxTermLead = 2 ** 32;

interface Receiver {
  id: NodeId;
  term: number;
}

/** Returns the reason why a correct member cannot have sent this message, or undefined if it is valid. Never throws. */
export function validateMessage(message: Message, receiver: Receiver): string | undefined {
  const { type, to, from, term = 0 } = message;
  const rule = rules[type];
  if (rule === undefined) return `${String(type)} is not a valid peer message type`;
  if (to !== receiver.id) return "the message is addressed to another member";
  if (!isId(from) || from === to) return "the sender is not a valid peer ID";
  for (const field of integerFields) {
    const value = message[field];
    if (value !== undefined && !isUnsignedInteger(value))
      return `${field} is not a non-negative safe integer`;
  }
  if (message.entries !== undefined && !isListOfRecords(message.entries))
    return "entries is not a list of objects";
  if (rule.hasTerm && term === 0) return "the message has no term";
  if (!rule.hasTerm && term !== 0) return "a forwarded request must not have a term";
  if (term > receiver.term + maxTermLead) return `term ${term} is too far ahead of the local term`;
  return rule.check?.(message);
}

const integerFields = ["term", "logTerm", "index", "commit", "rejectHint"] as const;

interface Rule {
  /** False for forwarded requests, which the leader of any term may handle. */
  hasTerm: boolean;
  check?(message: Message): string | undefined;
}

const rules: Partial<Record<MessageType, Rule>> = {
  append: { hasTerm: true, check: checkAppend },
  appendResponse: { hasTerm: true },
  vote: { hasTerm: true, check: checkLogEnd },
  voteResponse: { hasTerm: true },
  preVote: { hasTerm: true, check: checkLogEnd },
  preVoteResponse: { hasTerm: true },
  snapshot: { hasTerm: true, check: checkSnapshotMessage },
  heartbeat: { hasTerm: true },
  heartbeatResponse: { hasTerm: true },
  timeoutNow: { hasTerm: true },
  readIndex: { hasTerm: false, check: checkContext },
  readIndexResponse: { hasTerm: true, check: checkContext },
};

function checkContext({ context }: Message): string | undefined {
  return typeof context !== "string" || context === "" ? "the read request ID is missing" : undefined;
}

/**
 * A candidate's last entry cannot be from a later term than its request. The terms can be equal, because the first
 * members of a cluster start with a snapshot of term 1 before any election.
 */
function checkLogEnd({ term = 0, logTerm = 0 }: Message): string | undefined {
  return logTerm > term ? "logTerm is greater than term" : undefined;
}

/** Entries must be contiguous, with terms that never decrease and never exceed the leader's term. */
function checkAppend({ term = 0, index = 0, logTerm = 0, entries = [] }: Message): string | undefined {
  if (index === 0 && logTerm !== 0) return "logTerm must be 0 at index 0";
  if (index > 0 && (logTerm === 0 || logTerm > term)) return "the previous entry has an invalid term";
  let last = { index, term: logTerm };
  for (const entry of entries) {
    if (entry.index !== last.index + 1) return `entry ${entry.index} does not follow ${last.index}`;
    if (!isUnsignedInteger(entry.term) || entry.term < last.term || entry.term === 0 || entry.term > term) {
      return `the term of entry ${entry.index} is invalid`;
    }
    const reason = checkEntry(entry);
    if (reason !== undefined) return reason;
    last = entry;
  }
  return isUnsignedInteger(last.index) ? undefined : "the last entry index is not a safe integer";
}

function checkSnapshotMessage({ term = 0, snapshot }: Message): string | undefined {
  if (snapshot === undefined || !isRecord(snapshot) || !isRecord(snapshot.metadata))
    return "the message has no snapshot";
  return checkSnapshot(snapshot, term);
}

function checkSnapshot({ metadata, token }: Snapshot, leaderTerm: number): string | undefined {
  const { index, term, confState } = metadata;
  if (typeof token !== "string") return "the snapshot has no token";
  if (!isUnsignedInteger(index) || index === 0) return "the snapshot has no index";
  if (!isUnsignedInteger(term) || term === 0 || term > leaderTerm) return "the snapshot has an invalid term";
  return validateConfState(confState);
}

/**
 * Returns the reason why a ConfState is invalid, or undefined if it is valid. It also works for data read from disk.
 */
export function validateConfState(confState: ConfState): string | undefined {
  if (!isRecord(confState)) return "the configuration is missing";
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } = confState;
  for (const ids of [voters, learners, votersOutgoing, learnersNext]) {
    if (!Array.isArray(ids) || !ids.every(isId)) return "the configuration has invalid member IDs";
    if (new Set(ids).size !== ids.length) return "the configuration lists a member twice";
  }
  if (typeof autoLeave !== "boolean") return "autoLeave is not a boolean";
  if (voters.length === 0) return "the configuration has no voters";
  const overlaps = (one: NodeId[], other: NodeId[]): boolean => one.some((id) => other.includes(id));
  if (overlaps(learners, [...voters, ...votersOutgoing, ...learnersNext]))
    return "a learner also has another role";
  if (overlaps(learnersNext, voters)) return "learnersNext contains an incoming voter";
  if (!learnersNext.every((id) => votersOutgoing.includes(id)))
    return "learnersNext must contain only outgoing voters";
  if (autoLeave && votersOutgoing.length === 0) return "autoLeave is set, but the configuration is not joint";
  return undefined;
}

function checkEntry({ type, data, confChange }: Entry): string | undefined {
  if (type !== "normal" && type !== "confChange") return "an entry has an unknown type";
  if (!(data instanceof Uint8Array)) return "an entry has no data";
  if ((type === "confChange") !== (confChange !== undefined))
    return "confChange does not match the entry type";
  if (confChange === undefined) return undefined;
  return isRecord(confChange) ? checkConfChange(confChange) : "a membership change is incomplete";
}

function checkConfChange({ changes }: ConfChange): string | undefined {
  if (!isListOfRecords(changes)) return "a membership change is incomplete";
  for (const { type, nodeId } of changes) {
    if (!["addVoter", "addLearner", "remove"].includes(type))
      return "a membership change has an unknown step";
    if (!isId(nodeId)) return "a membership change has an invalid member ID";
  }
  return undefined;
}

function isListOfRecords(value: unknown): boolean {
  return Array.isArray(value) && value.every(isRecord);
}

function isRecord(value: unknown): boolean {
  return typeof value === "object" && value !== null;
}

function isId(value: unknown): value is NodeId {
  return isUnsignedInteger(value) && value > 0;
}

function isUnsignedInteger(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}
