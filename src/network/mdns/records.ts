/** Builds and reads the records of mDNS messages (RFC 6762). Pure. */
import { encode, encodingLength } from "dns-packet";
import type { Answer, Packet, Question } from "dns-packet";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";

export interface Publication {
  addresses: string[];
  /**
   * True if this node reaches less than half of the name's nodes. It may be the one that is cut off, so its records
   * must not displace those of other nodes from clients' caches.
   */
  isPartial: boolean;
}

/** Marks a packet as a node's. Its source address cannot, because the host's own responder has the same one. */
export interface Signature {
  cluster: string;
  /** The resourceVersion of the sender's name table. */
  revision: number;
  /** Identifies one responder, which also receives its own packets. */
  sender: string;
}

/** The RFC suggests 120 s. A short TTL limits the harm if a client misses an update, as is common on Wi-Fi. */
export const ttlSeconds = 10;
const signatureName = "_trivet.local";
/** This leaves space for the signature in the smallest IPv6 MTU. */
const packetBytesMax = 1100;
/** The length of a message header, plus that of a record with the root name up to its data. */
const dataOffset = 12 + 11;

export function addressRecord(name: string, address: string, ttl: number, flush: boolean): Answer {
  return { name, type: familyOf(address) === "IPv4" ? "A" : "AAAA", ttl, flush, data: address };
}

/** The NSEC record tells clients not to wait for other record types (section 6.1). */
export function responseFor(name: string, { addresses, isPartial }: Publication): Packet {
  const answers = addresses.map((each) => addressRecord(name, each, ttlSeconds, !isPartial));
  if (isPartial || answers.length === 0) return { answers };
  const data = { nextDomain: name, rrtypes: [...new Set(answers.map(({ type }) => type))] };
  return { answers, additionals: [{ name, type: "NSEC", ttl: ttlSeconds, flush: true, data }] };
}

/** The probe requests a multicast response, because a unicast one would go to the host's responder (section 15.1). */
export function probeFor(name: string, { addresses }: Publication): Packet {
  return {
    questions: [{ name, type: "ANY" as Question["type"] }],
    authorities: addresses.map((each) => addressRecord(name, each, ttlSeconds, false)),
  };
}

/** Merges the parts into as few packets as fit the link, without splitting a part. */
export function mergePackets(parts: readonly Packet[]): Packet[] {
  const groups: { parts: Packet[]; bytes: number }[] = [];
  for (const part of parts) {
    const bytes = encodingLength(part);
    if ((groups.at(-1)?.bytes ?? Infinity) + bytes > packetBytesMax) groups.push({ parts: [], bytes: 0 });
    groups.at(-1)!.parts.push(part);
    groups.at(-1)!.bytes += bytes;
  }
  return groups.map((group) => ({
    questions: group.parts.flatMap(({ questions = [] }) => questions),
    answers: group.parts.flatMap(({ answers = [] }) => answers),
    authorities: group.parts.flatMap(({ authorities = [] }) => authorities),
    additionals: group.parts.flatMap(({ additionals = [] }) => additionals),
  }));
}

/** The record's TTL is zero, so that no client caches it. */
export function sign(packet: Packet, { cluster, revision, sender }: Signature): Packet {
  const data = [cluster, String(revision), sender];
  const record: Answer = { name: signatureName, type: "TXT", ttl: 0, data };
  return { ...packet, additionals: [...(packet.additionals ?? []), record] };
}

export function signatureOf({ additionals = [] }: Packet): Signature | undefined {
  const record = additionals.find(({ name }) => name === signatureName);
  if (record?.type !== "TXT") return undefined;
  const [cluster = "", revision, sender = ""] = [record.data].flat().map(String);
  return Number.isSafeInteger(Number(revision)) ? { cluster, revision: Number(revision), sender } : undefined;
}

export function recordsByName(records: readonly Answer[] = []): Map<string, Answer[]> {
  return Map.groupBy(records, ({ name }) => name.toLowerCase());
}

export function ttlOf(record: Answer): number {
  return record.type === "OPT" ? 0 : (record.ttl ?? 0);
}

export function addressOf(record: Answer): string | undefined {
  const ip = record.type === "A" || record.type === "AAAA" ? parseIp(record.data) : undefined;
  return ip && formatIp(ip);
}

/**
 * Breaks the tie between simultaneous probes (section 8.2). Returns a negative number if `own` loses, and zero if the
 * records are identical. Every other type sorts after A, so such a record is treated as the latest.
 */
export function compareProbes(own: readonly Answer[], other: readonly Answer[]): number {
  const keyOf = (record: Answer): Buffer => {
    const address = addressOf(record);
    if (address === undefined) return Buffer.of(0xff);
    const data = encode({ answers: [addressRecord(".", address, 0, false)] }).subarray(dataOffset);
    return Buffer.concat([Buffer.of(data.length), data]);
  };
  const sorted = (records: readonly Answer[]): Buffer =>
    Buffer.concat(records.map(keyOf).sort((a, b) => a.compare(b)));
  return sorted(own).compare(sorted(other));
}
