/**
 * Defines and encodes the commands in the datastore's Raft log entries. Besides transactions, compactions and leases
 * there is `note`, which sets a metadata value outside the key space, such as the cluster's member list. Each command
 * carries a timestamp, so applying it needs no clock.
 */

import type { Transaction } from "#lib/backend/backend.ts";
import { readTransaction, writeTransaction } from "./backend-records.ts";
import { ByteReader, ByteWriter, MalformedError } from "./bytes.ts";

export type Command = { timeMs: number } & (
  | { type: "transact"; transaction: Transaction }
  | { type: "compact"; revision: number }
  | { type: "note"; name: string; value: string }
  | { type: "leaseGrant"; id: string; ttlSeconds: number }
  /**
   * With `fenceTerm`, the revocation fails unless it commits in that term, so a deposed leader cannot expire a lease.
   */
  | { type: "leaseRevoke"; id: string; fenceTerm?: number }
);

/** A replica crashes on a command that it cannot decode, so a new type needs a new format (format.ts). */
const types = ["transact", "compact", "note", "leaseGrant", "leaseRevoke"] as const;

export function writeCommand(out: ByteWriter, command: Command): void {
  out.byte(types.indexOf(command.type)).integer(command.timeMs);
  if (command.type === "transact") writeTransaction(out, command.transaction);
  else if (command.type === "compact") out.integer(command.revision);
  else if (command.type === "leaseGrant") out.key(command.id).integer(command.ttlSeconds);
  else if (command.type === "leaseRevoke") out.key(command.id).integer(command.fenceTerm ?? 0);
  else out.text(command.name).text(command.value);
}

export function readCommand(reader: ByteReader): Command {
  const type = types[reader.byte()];
  const timeMs = reader.integer();
  if (type === "transact") return { type, timeMs, transaction: readTransaction(reader) };
  if (type === "compact") return { type, timeMs, revision: reader.integer() };
  if (type === "note") return { type, timeMs, name: reader.text(), value: reader.text() };
  if (type === "leaseGrant") return { type, timeMs, id: reader.key(), ttlSeconds: reader.integer() };
  if (type === "leaseRevoke") {
    const id = reader.key();
    const fenceTerm = reader.integer();
    return fenceTerm === 0 ? { type, timeMs, id } : { type, timeMs, id, fenceTerm };
  }
  throw new MalformedError("unknown command");
}

export function encodeCommand(command: Command): Uint8Array {
  const out = new ByteWriter();
  writeCommand(out, command);
  return out.finish();
}

export function decodeCommand(bytes: Uint8Array): Command {
  return readCommand(new ByteReader(bytes));
}
