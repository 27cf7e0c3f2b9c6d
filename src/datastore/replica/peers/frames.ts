/**
 * Encodes and decodes the frames (network messages) between datastore members: Raft messages, forwarded proposals,
 * leader reports and RPCs.
 */

import { StatusError } from "#lib/base/errors.ts";
import type { StatusReason } from "#lib/base/errors.ts";
import type { Message } from "#datastore/raft/types.ts";
import { ByteReader, ByteWriter, MalformedError } from "#datastore/store/bytes.ts";
import { readMessage, writeMessage } from "../log/raft-records.ts";
import { readDetails } from "./peer-messages.ts";

export type Frame =
  | { type: "raft"; messages: Message[] }
  /** A proposal that only the leader of `term` may accept. The sender has no pending sequence number below `floor`. */
  | { type: "forward"; term: number; floor: number; data: Uint8Array }
  /** Rejects the proposal that was forwarded with this term and sequence number. */
  | { type: "refused"; term: number; sequence: number }
  /** The leader's periodic report of membership and health to all members, as JSON. */
  | { type: "report"; text: string }
  /**
   * The response to a report. `text` is the number of milliseconds for which the sender still offers to hold the
   * virtual IP, or empty. `health` is a MemberHealth as JSON. A frame that only tests the connection has none.
   */
  | { type: "alive"; text: string; health?: string }
  | { type: "call"; id: number; method: string; body: Uint8Array }
  | { type: "answer"; id: number; body: Uint8Array }
  | { type: "failure"; id: number; error: StatusError }
  /** Key-value API traffic that a member without data proxies to another member (see backend-session.ts). */
  | { type: "session"; session: number; toServer: boolean; body: Uint8Array };

/** A type's index is its first byte on the wire, so the order must not change. */
const types: Frame["type"][] = [
  "raft",
  "forward",
  "refused",
  "report",
  "alive",
  "call",
  "answer",
  "failure",
  "session",
];

export function encodeFrame(frame: Frame): Uint8Array {
  const out = new ByteWriter(frame.type === "answer" ? frame.body.length + 32 : 512);
  out.byte(types.indexOf(frame.type));
  switch (frame.type) {
    case "raft":
      out.list(frame.messages, (message) => writeMessage(out, message));
      break;
    case "forward":
      out.integer(frame.term).integer(frame.floor).bytes(frame.data);
      break;
    case "refused":
      out.integer(frame.term).integer(frame.sequence);
      break;
    case "report":
      out.text(frame.text);
      break;
    case "alive":
      out.text(frame.text);
      if (frame.health !== undefined) out.text(frame.health);
      break;
    case "call":
      out.integer(frame.id).text(frame.method).bytes(frame.body);
      break;
    case "answer":
      out.integer(frame.id).bytes(frame.body);
      break;
    case "failure":
      out.integer(frame.id);
      writeError(out, frame.error);
      break;
    case "session":
      out.integer(frame.session).boolean(frame.toServer).bytes(frame.body);
      break;
  }
  return out.finish();
}

/** Throws MalformedError. */
export function decodeFrame(bytes: Uint8Array): Frame {
  const reader = new ByteReader(bytes);
  const type = types[reader.byte()];
  switch (type) {
    case "raft":
      return { type, messages: reader.list(() => readMessage(reader)) };
    case "forward":
      return { type, term: reader.integer(), floor: reader.integer(), data: reader.bytes() };
    case "refused":
      return { type, term: reader.integer(), sequence: reader.integer() };
    case "report":
      return { type, text: reader.text() };
    case "alive":
      return { type, text: reader.text(), ...(!reader.done && { health: reader.text() }) };
    case "call":
      return { type, id: reader.integer(), method: reader.text(), body: reader.bytes() };
    case "answer":
      return { type, id: reader.integer(), body: reader.bytes() };
    case "failure":
      return { type, id: reader.integer(), error: readError(reader) };
    case "session":
      return { type, session: reader.integer(), toServer: reader.boolean(), body: reader.bytes() };
    default:
      throw new MalformedError("unknown frame type");
  }
}

export function writeError(out: ByteWriter, error: Error): void {
  const status =
    error instanceof StatusError ? error : new StatusError("InternalError", error.message, { cause: error });
  out
    .text(status.reason)
    .integer(status.code)
    .text(status.message)
    .text(JSON.stringify(status.details ?? null));
}

export function readError(reader: ByteReader): StatusError {
  const reason = reader.text() as StatusReason;
  const code = reader.integer();
  const message = reader.text();
  const details = readDetails(reader.text());
  return new StatusError(reason, message, details === null ? { code } : { code, details: details ?? {} });
}
