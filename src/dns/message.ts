/** DNS messages as bytes: decoding what comes, and fitting what goes into what the asker can take. Pure. */
import { decode, encode } from "dns-packet";
import type { Answer, DecodedPacket, OptAnswer, Question } from "dns-packet";
import { headerBytes, questionBytes } from "./raw-reply.ts";
import { constant, recordBytes } from "./record-bytes.ts";

export type Rcode = "NOERROR" | "FORMERR" | "SERVFAIL" | "NXDOMAIN" | "NOTIMP" | "REFUSED";

export const rcodes: Record<Rcode, number> = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
};

export interface Query {
  id: number;
  question: Question;
  /** As it was written. */
  questionBytes: Buffer;
  /** What the asker can take over UDP. */
  udpSizeBytes: number;
  edns: boolean;
  dnssec: boolean;
  recursionDesired: boolean;
}

export interface Reply {
  rcode: Rcode;
  authoritative: boolean;
  answers: Answer[];
  authorities?: Answer[];
  additionals?: Answer[];
}

/** Largest UDP answer that no path fragments (DNS flag day 2020). */
const udpSizeBytesMax = 1232;
const udpSizeBytesMin = 512;
const flag = {
  response: 1 << 15,
  authoritative: 1 << 10,
  truncated: 1 << 9,
  desired: 1 << 8,
  available: 1 << 7,
};
const optWithDnssec = constant(optRecord(true));
const optWithoutDnssec = constant(optRecord(false));

/** The query, or the code to refuse it with, or undefined for what deserves no answer (no header, or an answer). */
export function readQuery(bytes: Buffer): Query | { id: number; refuse: Rcode } | undefined {
  if (bytes.length < headerBytes) return undefined;
  const id = bytes.readUInt16BE(0);
  const flags = bytes.readUInt16BE(2);
  if (flags & flag.response) return undefined;
  if (((flags >> 11) & 15) !== 0) return { id, refuse: "NOTIMP" };
  let packet: DecodedPacket;
  try {
    packet = decode(bytes);
  } catch {
    return { id, refuse: "FORMERR" };
  }
  const question = packet.questions?.[0];
  if (question === undefined || packet.questions!.length !== 1) return { id, refuse: "FORMERR" };
  if (question.class !== undefined && question.class !== "IN") return { id, refuse: "REFUSED" };
  const opt = packet.additionals?.find((record): record is OptAnswer => record.type === "OPT");
  return {
    id,
    question,
    questionBytes: questionBytes(bytes),
    udpSizeBytes: Math.min(Math.max(opt?.udpPayloadSize ?? 0, udpSizeBytesMin), udpSizeBytesMax),
    edns: opt !== undefined,
    dnssec: opt?.flag_do ?? false,
    recursionDesired: (flags & flag.desired) !== 0,
  };
}

/** Within the limit: additional records are left out first, then answers, and then the asker is told to come by TCP. */
export function writeReply(query: Query, reply: Reply, limitBytes: number): Buffer {
  const full = encodeReply(query, reply, false);
  if (full.length <= limitBytes) return full;
  const lean = encodeReply(query, { ...reply, additionals: [] }, false);
  if (lean.length <= limitBytes) return lean;
  let { answers } = reply;
  for (;;) {
    answers = answers.slice(0, Math.floor(answers.length / 2));
    const cut = encodeReply(query, { ...reply, answers, authorities: [], additionals: [] }, true);
    if (cut.length <= limitBytes || answers.length === 0) return cut;
  }
}

/** A refusal of what could not be read: only a header. */
export function writeRefusal(id: number, rcode: Rcode): Buffer {
  return encode({ id, type: "response", flags: rcodes[rcode] });
}

function encodeReply(query: Query, reply: Reply, truncated: boolean): Buffer {
  const { answers, authorities = [], additionals = [] } = reply;
  const options = query.edns ? [query.dnssec ? optWithDnssec : optWithoutDnssec] : [];
  const sections = [answers, authorities, options.length > 0 ? [...additionals, ...options] : additionals];
  const header = Buffer.allocUnsafe(headerBytes);
  header.writeUInt16BE(query.id, 0);
  header.writeUInt16BE(
    flag.response |
      flag.available |
      rcodes[reply.rcode] |
      (reply.authoritative ? flag.authoritative : 0) |
      (truncated ? flag.truncated : 0) |
      (query.recursionDesired ? flag.desired : 0),
    2,
  );
  header.writeUInt16BE(1, 4);
  const parts = [header, query.questionBytes];
  sections.forEach((records, at) => {
    header.writeUInt16BE(records.length, 6 + 2 * at);
    for (const record of records) parts.push(recordBytes(record, query.question.name));
  });
  return Buffer.concat(parts);
}

/** The same query about another name. */
export function askingFor(query: Query, name: string): Query {
  const question = { ...query.question, name };
  return { ...query, question, questionBytes: encode({ questions: [question] }).subarray(headerBytes) };
}

export function optRecord(dnssec: boolean): Answer {
  return {
    type: "OPT",
    name: ".",
    udpPayloadSize: udpSizeBytesMax,
    flags: dnssec ? 1 << 15 : 0,
    options: [],
  } as unknown as Answer;
}
