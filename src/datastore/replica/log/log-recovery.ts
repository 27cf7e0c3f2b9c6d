/**
 * Reads the Raft write-ahead log at startup. The log is corrupt if anything proves that an unreadable part was durable
 * (see log-record.ts). Without such proof, an unreadable end may be a torn write or lost entries. It is truncated, and
 * stays in doubt until the other members have confirmed it (`damage/tail-guard.ts`).
 */

import type { Logger } from "#lib/base/ports.ts";
import type { HardState } from "#datastore/raft/types.ts";
import { ByteReader } from "#datastore/store/bytes.ts";
import type { ByteWriter } from "#datastore/store/bytes.ts";
import { corruptError } from "#datastore/store/corruption.ts";
import { checkFormat, supportedFormats } from "#datastore/store/format.ts";
import type { RecordPlace, StoredEntry } from "./log-entries.ts";
import { storedEntry } from "./log-entries.ts";
import type { LogRecord } from "./log-record.ts";
import {
  extendChain,
  decodeMarker,
  decodeRecord,
  markerBytes,
  decodeSegmentHeader,
  storedChecksum,
  segmentHeaderBytes,
  segmentName,
} from "./log-record.ts";
import type { Disk } from "../ports.ts";
import { readEntry } from "./raft-records.ts";

/** The log's persistent state besides its entries. */
export interface LogState {
  hardState: HardState;
  /** The index of the last compacted entry. */
  compactIndex: number;
  compactTerm: number;
}

export interface RecoveredLog {
  state: LogState;
  /** Without their data, so that recovery needs the memory of one segment. */
  entries: StoredEntry[];
  segments: Segment[];
  /** The offset of the next write in the newest segment. */
  position: number;
  /** The newest segment may contain remnants of an unflushed batch up to this offset. */
  leftoverEnd: number;
  chain: number;
  batch: number;
  /** The format of the newest segment. */
  format: number;
  /** What follows the last complete batch of the newest segment. */
  tail: "end" | "doubtfulEnd" | "continued" | "unreadable";
  hasTrailer: boolean;
}

export function writeLogState(out: ByteWriter, state: LogState, reset: boolean): void {
  const { term, vote, commit } = state.hardState;
  out.integer(term).integer(vote).integer(commit);
  out.integer(state.compactIndex).integer(state.compactTerm).boolean(reset);
}

/**
 * Throws FatalError "corrupt" if entries that may have been acknowledged are unreadable, and "unsupported" if a
 * segment's format is outside `formats`.
 */
export function recoverLog(disk: Disk, logger: Logger, formats = supportedFormats): RecoveredLog {
  const log: RecoveredLog = {
    state: { hardState: { term: 0, vote: 0, commit: 0 }, compactIndex: 0, compactTerm: 0 },
    entries: [],
    segments: [],
    position: 0,
    leftoverEnd: 0,
    chain: 0,
    batch: 0,
    format: 0,
    tail: "end",
    hasTrailer: false,
  };
  const numbers = disk
    .list()
    .filter((name) => /^log-\d{12}$/.test(name))
    .map((name) => Number(name.slice(4)))
    .toSorted((a, b) => a - b);
  for (const number of numbers) {
    const bytes = readAll(disk, segmentName(number));
    const header = decodeSegmentHeader(bytes);
    if (header === undefined || header.number !== number) {
      // The power failed while this segment was being created, unless it has records of a later batch.
      if (log.tail === "continued" || hasLaterBatch(bytes, number, log.batch + 1))
        throw corruptLogError(segmentName(number), 0);
      disk.remove(segmentName(number));
      continue;
    }
    checkFormat(header.format, formats, `Raft log segment ${segmentName(number)}`);
    log.format = header.format;
    const previous = log.segments.at(-1);
    if (previous !== undefined && (previous.number !== number - 1 || header.chain !== log.chain)) {
      throw corruptLogError(segmentName(number), 0);
    }
    const { chain } = header;
    log.segments.push({ number, name: segmentName(number), chain, lastIndex: 0 });
    log.chain = chain;
    recoverSegment(log, bytes);
  }
  const newest = log.segments.at(-1)?.number ?? 0;
  if (log.tail === "continued") throw corruptError(`Raft log segment ${segmentName(newest + 1)} is missing`);
  checkFirstIndex(log);
  if (log.tail === "unreadable")
    logger.warn("truncated torn or corrupt write at the end of the Raft log", {
      file: segmentName(newest),
      at: log.position,
    });
  return log;
}

/** Replays the complete batches of a segment. */
function recoverSegment(log: RecoveredLog, bytes: Buffer): void {
  const segment = log.segments.at(-1) as Segment;
  let offset = segmentHeaderBytes;
  let chain = log.chain;
  let batch: [LogRecord, RecordPlace][] = [];
  /** The number of batches with markers since the last one without. */
  let markedBatches = 0;
  log.position = offset;
  for (;;) {
    const decoded = decodeRecord(bytes, offset, segment.number);
    if (decoded === undefined || decoded.chain !== extendChain(storedChecksum(bytes, offset), chain)) break;
    batch.push([decoded.record, { segment: segment.number, start: offset, end: offset + decoded.sizeBytes }]);
    chain = decoded.chain;
    offset += decoded.sizeBytes;
    if (!decoded.record.endsBatch) continue;
    for (const [record, place] of batch) replayRecord(log, record, place);
    segment.lastIndex = Math.max(segment.lastIndex, log.entries.at(-1)?.index ?? 0);
    log.chain = chain;
    log.batch = decoded.record.batch;
    log.position = offset;
    batch = [];
    markedBatches = decoded.hasMarkers ? markedBatches + 1 : 0;
  }
  if (hasLaterBatch(bytes.subarray(log.position), segment.number, log.batch + 1)) {
    throw corruptLogError(segment.name, log.position);
  }
  log.leftoverEnd = leftoverEnd(bytes, log.position, segment.number);
  log.hasTrailer = decodeMarker(bytes, bytes.length - markerBytes, segment.number) === "trailer";
  const marker = decodeMarker(bytes, log.position, segment.number);
  if (marker !== undefined && marker !== "trailer") {
    log.tail = marker;
    return;
  }
  const isEmpty = log.position === segmentHeaderBytes;
  const isBatchStarted = isRecordHeader(bytes, log.position, segment.number);
  const isAnnounced = log.tail === "continued";
  // The trailer is durable once the segment's first flush has ended, as the next batch or the previous segment proves.
  const isTrailerDue = markedBatches + Number(isBatchStarted || isAnnounced) > 1;
  if ((isTrailerDue && !log.hasTrailer) || (isEmpty && isAnnounced))
    throw corruptLogError(segment.name, log.position);
  const isUnmarkedEnd =
    markedBatches === 0 && !isEmpty && !isBatchStarted && log.position + 32 <= bytes.length;
  log.tail = isUnmarkedEnd ? "end" : "unreadable";
}

/** Replays one record. The oldest entries may be missing, as long as a later record marks them as compacted. */
function replayRecord(log: RecoveredLog, record: LogRecord, place: RecordPlace): void {
  const reader = new ByteReader(record.payload);
  if (record.type === "entry") {
    const entry = readEntry(reader);
    if (entry.index <= log.state.compactIndex) return;
    const slot = entry.index - (log.entries[0]?.index ?? entry.index);
    if (slot > log.entries.length) throw corruptLogError("entries", entry.index);
    log.entries.length = Math.max(slot, 0);
    log.entries.push(storedEntry(entry, place));
    return;
  }
  const hardState = { term: reader.integer(), vote: reader.integer(), commit: reader.integer() };
  const compactIndex = reader.integer();
  const compactTerm = reader.integer();
  const reset = reader.boolean();
  log.entries = reset ? [] : log.entries.filter((entry) => entry.index > compactIndex);
  log.state = { hardState, compactIndex, compactTerm };
}

function checkFirstIndex(log: RecoveredLog): void {
  const first = log.entries[0];
  if (first !== undefined && first.index !== log.state.compactIndex + 1)
    throw corruptLogError("entries", first.index);
}

/** Whether `bytes` contains an intact record of a batch later than `batch`. */
function hasLaterBatch(bytes: Buffer, segment: number, batch: number): boolean {
  for (let offset = 0; offset + 32 <= bytes.length; offset += 8) {
    if (!isRecordHeader(bytes, offset, segment)) continue;
    const found = decodeRecord(bytes, offset, segment);
    if (found !== undefined && found.record.batch > batch) return true;
  }
  return false;
}

/** Returns the end of the last record header at or after `position`, or `position` if there is none. */
function leftoverEnd(bytes: Buffer, position: number, segment: number): number {
  let end = position;
  for (let offset = position; offset + 32 <= bytes.length; offset += 8)
    if (isRecordHeader(bytes, offset, segment)) end = offset + 32;
  return end;
}

/** Whether a record of this segment seems to start at `offset`. This is cheap, because it skips the checksums. */
function isRecordHeader(bytes: Buffer, offset: number, segment: number): boolean {
  return (
    offset + 32 <= bytes.length &&
    bytes.readUInt32LE(offset) === 0x5452_4543 &&
    bytes.readUIntLE(offset + 24, 6) === segment
  );
}

function readAll(disk: Disk, name: string): Buffer {
  const file = disk.open(name);
  const bytes = file.read(0, file.sizeBytes);
  file.close();
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function corruptLogError(file: string, offset: number): Error {
  return corruptError(
    `the Raft log is corrupt in ${file} at position ${offset}, where it had durable entries`,
  );
}

export interface Segment {
  number: number;
  name: string;
  /** The running checksum before the segment's first record. */
  chain: number;
  /** The segment can be released once the log is compacted up to this index. */
  lastIndex: number;
}
