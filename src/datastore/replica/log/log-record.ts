/**
 * Encodes and decodes the segment headers and records of the Raft write-ahead log.
 *
 * Each record has its own checksum, which covers the segment number, so stale data in a recycled file is never mistaken
 * for a record. A running checksum over all records detects missing records. Each record also has a batch number. A
 * batch is flushed before the next is written, so a record of a later batch proves that the earlier batch was durable
 * and may have been acknowledged.
 *
 * Nothing follows the last batch to vouch for it. Each batch therefore ends with a marker, which the next batch
 * overwrites. A log that stops anywhere else may have lost batches.
 */

import { crc32 } from "node:zlib";

export const segmentHeaderBytes = 32;
const recordHeaderBytes = 32;
const segmentMagic = 0x5452_4c47;
const recordMagic = 0x5452_4543;

/** A marker is as long as the alignment of records, so it never spans two sectors and cannot be torn. */
export const markerBytes = 8;
const markerMagics = {
  /** The log ends here. */
  end: 0x5452_454e,
  /** The log ends here, but an earlier end was unreadable, and the other members have not confirmed it yet. */
  doubtfulEnd: 0x5452_4442,
  /** The log continues in the next segment, whose first batch is durable. */
  continued: 0x5452_4e58,
  /** The last bytes of the file. A file without them was shortened or zeroed. */
  trailer: 0x5452_544c,
};
export type Marker = keyof typeof markerMagics;

export type RecordType = "entry" | "state";
const recordTypes: RecordType[] = ["entry", "state"];

export interface LogRecord {
  type: RecordType;
  /** The number of the batch. All records of a batch share one flush. */
  batch: number;
  /** Whether this is the last record of its batch. */
  endsBatch: boolean;
  payload: Uint8Array;
}

export interface SegmentHeader {
  number: number;
  /** The format of all records in the segment. */
  format: number;
  /** The running checksum before the first record. */
  chain: number;
}

export function segmentName(number: number): string {
  return `log-${String(number).padStart(12, "0")}`;
}

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const bytes = Buffer.alloc(segmentHeaderBytes);
  bytes.writeUInt32LE(segmentMagic, 0);
  bytes.writeUIntLE(header.number, 4, 6);
  bytes.writeUInt32LE(header.chain, 12);
  bytes.writeUInt16LE(header.format, 16);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, 28)), 28);
  return bytes;
}

export function decodeSegmentHeader(bytes: Uint8Array): SegmentHeader | undefined {
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (view.length < segmentHeaderBytes || view.readUInt32LE(0) !== segmentMagic) return undefined;
  if (view.readUInt32LE(28) !== crc32(view.subarray(0, 28))) return undefined;
  return { number: view.readUIntLE(4, 6), format: view.readUInt16LE(16), chain: view.readUInt32LE(12) };
}

/** Returns a record's size on disk. Records are aligned to 8 bytes. */
export function recordBytes(payloadBytes: number): number {
  return recordHeaderBytes + Math.ceil(payloadBytes / 8) * 8;
}

/** Writes a record at `position` and returns the running checksum after it. */
export function encodeRecord(
  target: Buffer,
  position: number,
  record: LogRecord,
  segment: number,
  chain: number,
): number {
  const header = target.subarray(position, position + recordHeaderBytes);
  header.fill(0);
  header.writeUInt32LE(recordMagic, 0);
  header.writeUInt32LE(record.payload.length, 4);
  header.writeUIntLE(record.batch, 16, 6);
  header.writeUInt8(recordTypes.indexOf(record.type), 22);
  header.writeUInt8(record.endsBatch ? 1 : 0, 23);
  header.writeUIntLE(segment, 24, 6);
  header.writeUInt8(1, 30);
  const checksum = crc32(record.payload, crc32(header.subarray(16, 32), record.payload.length));
  const next = extendChain(checksum, chain);
  header.writeUInt32LE(checksum, 8);
  header.writeUInt32LE(next, 12);
  target.set(record.payload, position + recordHeaderBytes);
  return next;
}

export interface DecodedRecord {
  record: LogRecord;
  chain: number;
  sizeBytes: number;
  /** Whether its writer also wrote markers. A stored log can lack them, and is read before any migration runs. */
  hasMarkers: boolean;
}

/** Returns the record at `position` if it is intact and belongs to `segment`. The caller must verify `chain`. */
export function decodeRecord(bytes: Buffer, position: number, segment: number): DecodedRecord | undefined {
  if (position + recordHeaderBytes > bytes.length) return undefined;
  const header = bytes.subarray(position, position + recordHeaderBytes);
  if (header.readUInt32LE(0) !== recordMagic || header.readUIntLE(24, 6) !== segment) return undefined;
  const length = header.readUInt32LE(4);
  if (position + recordHeaderBytes + length > bytes.length) return undefined;
  const type = recordTypes[header.readUInt8(22)];
  const start = position + recordHeaderBytes;
  const payload = new Uint8Array(bytes.buffer, bytes.byteOffset + start, length);
  const checksum = crc32(payload, crc32(header.subarray(16, 32), length));
  if (type === undefined || header.readUInt32LE(8) !== checksum) return undefined;
  return {
    record: {
      type,
      batch: header.readUIntLE(16, 6),
      endsBatch: header.readUInt8(23) === 1,
      payload,
    },
    chain: header.readUInt32LE(12),
    sizeBytes: recordBytes(length),
    hasMarkers: header.readUInt8(30) === 1,
  };
}

export function encodeMarker(marker: Marker, segment: number): Buffer {
  const bytes = Buffer.allocUnsafe(markerBytes);
  bytes.writeUInt32LE(markerMagics[marker], 0);
  bytes.writeUInt32LE(segment >>> 0, 4);
  return bytes;
}

export function decodeMarker(bytes: Buffer, position: number, segment: number): Marker | undefined {
  const found = bytes.subarray(position, position + markerBytes);
  return (Object.keys(markerMagics) as Marker[]).find((marker) =>
    encodeMarker(marker, segment).equals(found),
  );
}

/** Reads the record size from the header at the start of `bytes`. Returns undefined if there is no header. */
export function recordSizeBytes(bytes: Buffer): number | undefined {
  if (bytes.length < recordHeaderBytes || bytes.readUInt32LE(0) !== recordMagic) return undefined;
  return recordBytes(bytes.readUInt32LE(4));
}

/** Extends the running checksum with a record's checksum. */
export function extendChain(checksum: number, chain: number): number {
  const word = Buffer.allocUnsafe(4);
  word.writeUInt32LE(checksum, 0);
  return crc32(word, chain);
}

/** Returns the stored checksum of the record at `position`. */
export function storedChecksum(bytes: Buffer, position: number): number {
  return bytes.readUInt32LE(position + 8);
}
