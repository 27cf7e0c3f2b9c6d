/**
 * Records as they stand in a reply. One about the question's name points to it instead of repeating it (RFC 1035,
 * section 4.1.4), so that 512 bytes hold 28 addresses and not 10. The library can't do that, and takes longer for a record
 * than the kernel for the datagram: so what is most frequent does without it. Pure.
 */
import { encode } from "dns-packet";
import type { Answer } from "dns-packet";
import { endOfName, headerBytes } from "./raw-reply.ts";

/** The pointer, the type A and the class IN; then four bytes of TTL, the length and the address. */
const addressRecord = Buffer.of(0xc0, headerBytes, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0);
const constants = new WeakMap<Answer, Buffer>();

/** For a record that many replies have, and that is not changed afterwards. */
export function constant(record: Answer): Answer {
  constants.set(record, whole(record));
  return record;
}

export function recordBytes(record: Answer, questionName: string): Buffer {
  if (record.name !== questionName || record.type === "OPT") return constants.get(record) ?? whole(record);
  if (record.type === "A") return addressBytes(record.data, record.ttl ?? 0);
  const bytes = whole(record);
  return Buffer.concat([addressRecord.subarray(0, 2), bytes.subarray(endOfName(bytes, 0))]);
}

function addressBytes(address: string, ttlSeconds: number): Buffer {
  const bytes = Buffer.from(addressRecord);
  bytes.writeUInt32BE(ttlSeconds, 6);
  address.split(".").forEach((part, at) => (bytes[12 + at] = Number(part)));
  return bytes;
}

function whole(record: Answer): Buffer {
  return encode({ answers: [record] }).subarray(headerBytes);
}
