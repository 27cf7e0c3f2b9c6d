/** Encodes and decodes Raft entries and messages for the log and for peer connections. Reserved fields are 0 or empty. */

import type { ByteReader, ByteWriter } from "#datastore/store/bytes.ts";
import { MalformedError } from "#datastore/store/bytes.ts";

import type { ConfChange, ConfState, Entry, Message, MessageType, Snapshot } from "#datastore/raft/types.ts";
import { decodePeerJson } from "../peers/peer-messages.ts";

const reserved = 0;
const confChangeTypes = ["addVoter", "addLearner", "remove"] as const;
/** The message types that peers exchange. Their order is part of the wire format. */
export const messageTypes: MessageType[] = [
  "reserved",
  "append",
  "appendResponse",
  "vote",
  "voteResponse",
  "preVote",
  "preVoteResponse",
  "snapshot",
  "heartbeat",
  "heartbeatResponse",
  "reserved",
  "timeoutNow",
  "readIndex",
  "readIndexResponse",
];

export function writeEntry(out: ByteWriter, entry: Entry): void {
  out
    .integer(entry.index)
    .integer(entry.term)
    .boolean(entry.type === "confChange");
  if (entry.type === "confChange" && entry.confChange !== undefined) writeConfChange(out, entry.confChange);
  else out.bytes(entry.data);
}

export function readEntry(reader: ByteReader): Entry {
  const index = reader.integer();
  const term = reader.integer();
  if (!reader.boolean()) return { index, term, type: "normal", data: reader.bytes() };
  return { index, term, type: "confChange", data: new Uint8Array(0), confChange: readConfChange(reader) };
}

export function writeMessage(out: ByteWriter, message: Message): void {
  const type = messageTypes.indexOf(message.type);
  if (type < 0) throw new MalformedError(`${message.type} is not a peer message type`);
  out.byte(type).integer(message.to).integer(message.from);
  out
    .integer(message.term ?? 0)
    .integer(message.logTerm ?? 0)
    .integer(message.index ?? 0);
  out
    .integer(message.commit ?? 0)
    .integer(reserved)
    .integer(message.rejectHint ?? 0);
  out.boolean(message.reject === true).text(message.context ?? "");
  out.list(message.entries ?? [], (entry) => writeEntry(out, entry));
  out.optional(message.snapshot, (snapshot) => writeSnapshot(out, snapshot));
}

export function readMessage(reader: ByteReader): Message {
  const type = messageTypes[reader.byte()];
  if (type === undefined) throw new MalformedError("unknown Raft message type");
  const message: Message = { type, to: reader.integer(), from: reader.integer() };
  for (const field of ["term", "logTerm", "index", "commit", "reserved", "rejectHint"] as const) {
    const value = reader.integer();
    if (value !== 0 && field !== "reserved") message[field] = value;
  }
  if (reader.boolean()) message.reject = true;
  const context = reader.text();
  if (context !== "") message.context = context;
  const entries = reader.list(() => readEntry(reader));
  if (entries.length > 0) message.entries = entries;
  const snapshot = reader.optional(() => readSnapshot(reader));
  if (snapshot !== undefined) message.snapshot = snapshot;
  return message;
}

function writeConfChange(out: ByteWriter, change: ConfChange): void {
  out.byte(reserved);
  out.list(change.changes, (each) => out.byte(confChangeTypes.indexOf(each.type)).integer(each.nodeId));
  out.bytes(new Uint8Array(0));
}

function readConfChange(reader: ByteReader): ConfChange {
  if (reader.byte() !== reserved) throw new MalformedError("unknown membership change");
  const changes = reader.list(() => {
    const type = confChangeTypes[reader.byte()];
    if (type === undefined) throw new MalformedError("unknown membership change");
    return { type, nodeId: reader.integer() };
  });
  // Skip the reserved bytes.
  reader.bytes();
  return { changes };
}

function writeSnapshot(out: ByteWriter, snapshot: Snapshot): void {
  const { index, term, confState } = snapshot.metadata;
  out.integer(index).integer(term).text(JSON.stringify(confState)).text(snapshot.token);
}

function readSnapshot(reader: ByteReader): Snapshot {
  const index = reader.integer();
  const term = reader.integer();
  const confState = decodePeerJson(reader.text(), "configuration") as ConfState;
  return { metadata: { index, term, confState }, token: reader.text() };
}
