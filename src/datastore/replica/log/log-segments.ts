/**
 * Manages the segment files of the Raft write-ahead log. Segments have a fixed size and are recycled: the blocks of a
 * used file are already allocated, so a flush writes only data. This file decides where records go and in which order
 * writes reach the disk. `log.ts` decides their content.
 */

import { toError } from "#lib/base/errors.ts";
import type { RecordPlace } from "./log-entries.ts";
import type { LogRecord } from "./log-record.ts";
import {
  encodeMarker,
  encodeRecord,
  encodeSegmentHeader,
  markerBytes,
  recordBytes,
  segmentHeaderBytes,
  segmentName,
} from "./log-record.ts";
import { isOutOfSpace } from "#datastore/store/tables.ts";
import type { RecoveredLog, Segment } from "./log-recovery.ts";
import type { Disk, DiskFile } from "../ports.ts";

/** A segment that is no longer written to. */
export interface ClosedSegment extends Segment {
  /** The running checksum after the segment's last record. */
  endChain: number;
}

export type NewRecord = Pick<LogRecord, "type" | "payload">;

interface NextSegment {
  number: number;
  name: string;
  file: DiskFile;
}

const spareName = "spare";
/** The space for the marker after the last batch, and for the trailer. */
const reservedBytes = 2 * markerBytes;

export class LogSegments {
  readonly #disk: Disk;
  readonly #segmentBytes: number;
  /** Oldest first, with consecutive numbers. Invariant: only the last is written to, and all others are fully durable. */
  #segments: Segment[];
  /** The file of the last segment. Invariant: its name is durable before any record is written to it. */
  #file: DiskFile | undefined;
  /** The file that `prepare` has created for the next `append`. It has no header yet, so recovery removes it. */
  #next: NextSegment | undefined;
  /** The offset of the next record in `#file`. Always a multiple of 8. */
  #position: number;
  /** The running checksum over all records before `#position`, across segments. */
  #chain: number;
  /** The number of the last batch written. */
  #batch: number;
  /** The cluster's storage format version, which new segments use. */
  format = 1;
  #segmentFormat: number;
  /** The segment before the last, until the last has had its first flush. */
  #previous: { number: number; file: DiskFile; position: number } | undefined;
  #isTailInDoubt: boolean;

  /** Continues after the recovered records. They do not count as durable until the next flush. */
  constructor(disk: Disk, segmentBytes: number, recovered: RecoveredLog) {
    this.#disk = disk;
    this.#segmentBytes = segmentBytes;
    this.#segments = recovered.segments;
    this.#position = recovered.position;
    this.#chain = recovered.chain;
    this.#batch = recovered.batch;
    this.#segmentFormat = recovered.format;
    this.#isTailInDoubt = recovered.tail !== "end";
    const current = this.#segments.at(-1);
    if (current === undefined) return;
    const file = (this.#file = disk.open(current.name));
    if (!recovered.hasTrailer && this.#position + reservedBytes <= file.sizeBytes)
      file.write(file.sizeBytes - markerBytes, encodeMarker("trailer", current.number));
    // Zero the remnants of a torn batch. They would look like corruption once the log continues in another segment.
    const leftoverBytes = recovered.leftoverEnd - this.#position;
    if (leftoverBytes === 0 && recovered.tail !== "unreadable") return;
    const cleared = Buffer.alloc(Math.max(leftoverBytes, markerBytes));
    cleared.set(this.#endMarker());
    file.write(this.#position, cleared);
  }

  /** Whether the log may have lost its last batches. This survives restarts. */
  get isTailInDoubt(): boolean {
    return this.#isTailInDoubt;
  }

  confirmTail(): void {
    if (!this.#isTailInDoubt) return;
    this.#isTailInDoubt = false;
    writeIfSpace(this.#file as DiskFile, this.#position, this.#endMarker());
  }

  /** Whether no segment exists yet. */
  get isEmpty(): boolean {
    return this.#file === undefined;
  }

  get diskBytes(): number {
    return this.#segments.length * this.#segmentBytes;
  }

  /** The closed segments, oldest first. */
  get closed(): ClosedSegment[] {
    return this.#segments
      .slice(0, -1)
      .map((segment, at) => ({ ...segment, endChain: (this.#segments[at + 1] as Segment).chain }));
  }

  /**
   * Returns true if the batch can be appended now. Otherwise, starts a segment in a recycled or new file, and the batch
   * must be appended after `done`. If the disk throws, the log's content is unchanged.
   */
  prepare(
    records: readonly NewRecord[],
    state: Uint8Array,
    done: (error: Error | undefined) => void,
  ): boolean {
    const size = sizeOf(records) + reservedBytes;
    const fits = this.#file !== undefined && this.#position + size <= this.#file.sizeBytes;
    if (fits && this.#segmentFormat === this.format) return true;
    const disk = this.#disk;
    const number = (this.#segments.at(-1)?.number ?? 0) + 1;
    const name = segmentName(number);
    const requiredBytes = segmentHeaderBytes + recordBytes(state.length) + size;
    const reused = disk.list().includes(spareName) && requiredBytes <= this.#segmentBytes;
    if (reused) disk.rename(spareName, name);
    const next = { number, name, file: disk.open(name) };
    this.#next = next;
    if (!reused)
      this.#discardNextOnError(next, () => allocate(next.file, Math.max(this.#segmentBytes, requiredBytes)));
    // Flush the name before writing. If a power cut undoes the rename, the file must still have its old content.
    disk.flushNames(done);
    return false;
  }

  /**
   * Writes a prepared batch, which becomes durable atomically with the next flush. A new segment starts with `state`,
   * so that it does not depend on older segments. Returns the places of the entries. If the disk throws, the log's
   * content is unchanged.
   */
  append(records: readonly NewRecord[], state: Uint8Array, lastIndex: number): RecordPlace[] {
    const size = sizeOf(records);
    const next = this.#next;
    if (next !== undefined) this.#discardNextOnError(next, () => this.#startSegment(next, state));
    const segment = this.#segments.at(-1) as Segment;
    const buffer = Buffer.alloc(size + markerBytes);
    const places: RecordPlace[] = [];
    let at = 0;
    let chain = this.#chain;
    records.forEach((record, index) => {
      const full = { ...record, batch: this.#batch + 1, endsBatch: index === records.length - 1 };
      chain = encodeRecord(buffer, at, full, segment.number, chain);
      const start = this.#position + at;
      at += recordBytes(record.payload.length);
      if (record.type === "entry") places.push({ segment: segment.number, start, end: this.#position + at });
    });
    buffer.set(this.#endMarker(), size);
    (this.#file as DiskFile).write(this.#position, buffer);
    this.#position += size;
    this.#chain = chain;
    this.#batch++;
    segment.lastIndex = Math.max(segment.lastIndex, lastIndex);
    return places;
  }

  /** Flushes the open segment. Must not be called while `isEmpty`. */
  flush(done: (error: Error | undefined) => void): void {
    (this.#file as DiskFile).flush((error) => {
      try {
        if (error === undefined) this.#closePrevious();
      } catch (failure) {
        done(toError(failure));
        return;
      }
      done(error);
    });
  }

  /** Deletes the segments whose entries are all compacted, but keeps one file for recycling. */
  releaseUpTo(compactIndex: number): void {
    while (this.#segments.length > 1) {
      const oldest = this.#segments[0] as Segment;
      if (oldest.lastIndex > compactIndex) return;
      this.#segments.shift();
      const file = this.#disk.open(oldest.name);
      const reusable = file.sizeBytes === this.#segmentBytes && !this.#disk.list().includes(spareName);
      file.close();
      if (reusable) this.#disk.rename(oldest.name, spareName);
      else this.#disk.remove(oldest.name);
    }
  }

  close(): void {
    this.#file?.close();
    this.#next?.file.close();
    this.#previous?.file.close();
  }

  #endMarker(): Buffer {
    const { number } = this.#segments.at(-1) as Segment;
    return encodeMarker(this.#isTailInDoubt ? "doubtfulEnd" : "end", number);
  }

  /**
   * Points from the previous segment to the last, so that the loss of the last file is noticed. No write waits for this
   * flush: until it ends, only such a loss together with a power cut goes unnoticed.
   */
  #closePrevious(): void {
    if (this.#previous === undefined) return;
    const { number, file, position } = this.#previous;
    writeIfSpace(file, position, encodeMarker("continued", number));
    this.#previous = undefined;
    file.flush(() => file.close());
  }

  /** Writes the header of the next segment, and continues in its file. */
  #startSegment({ number, name, file }: NextSegment, state: Uint8Array): void {
    const header = Buffer.alloc(segmentHeaderBytes + recordBytes(state.length));
    header.set(encodeSegmentHeader({ number, format: this.format, chain: this.#chain }));
    const record: LogRecord = { type: "state", payload: state, batch: this.#batch + 1, endsBatch: false };
    const chain = encodeRecord(header, segmentHeaderBytes, record, number, this.#chain);
    file.write(0, header);
    file.write(file.sizeBytes - markerBytes, encodeMarker("trailer", number));
    this.#previous?.file.close();
    this.#previous = this.#file && { number: number - 1, file: this.#file, position: this.#position };
    this.#file = file;
    this.#next = undefined;
    this.#segmentFormat = this.format;
    this.#position = header.length;
    this.#segments.push({ number, name, chain: this.#chain, lastIndex: 0 });
    this.#chain = chain;
  }

  #discardNextOnError({ name, file }: NextSegment, work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#next = undefined;
      file.close();
      this.#disk.remove(name);
      throw error;
    }
  }
}

/** For a marker that the log is safe without. A full copy-on-write file system rejects even an overwrite. */
function writeIfSpace(file: DiskFile, position: number, marker: Uint8Array): void {
  try {
    file.write(position, marker);
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
  }
}

function sizeOf(records: readonly NewRecord[]): number {
  let sizeBytes = 0;
  for (const { payload } of records) sizeBytes += recordBytes(payload.length);
  return sizeBytes;
}

/** Fills a file with zeros. This detects a full disk early, and later flushes do not need to allocate blocks. */
function allocate(file: DiskFile, sizeBytes: number): void {
  const zeros = Buffer.alloc(1 << 20);
  for (let at = 0; at < sizeBytes; at += zeros.length) {
    file.write(at, zeros.subarray(0, Math.min(zeros.length, sizeBytes - at)));
  }
}
