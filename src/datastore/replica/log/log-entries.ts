/**
 * The flushed entries of the Raft log. Only the newest have their data in memory, and the others are read from their
 * segment files. A log of any size can therefore be kept and replayed.
 */

import { assert } from "#lib/base/assert.ts";
import type { Entry } from "#datastore/raft/types.ts";
import { ByteReader } from "#datastore/store/bytes.ts";
import { corruptError } from "#datastore/store/corruption.ts";
import type { Disk } from "../ports.ts";
import type { SlabRef } from "./entry-slabs.ts";
import { copyFromSlabs, EntrySlabs } from "./entry-slabs.ts";
import { decodeRecord, segmentName } from "./log-record.ts";
import { readEntry } from "./raft-records.ts";

/** The position of a record in the segment files. */
export interface RecordPlace {
  segment: number;
  start: number;
  end: number;
}

export interface StoredEntry extends RecordPlace {
  index: number;
  term: number;
  confChange: Entry["confChange"];
  /** The size of the entry's data. */
  sizeBytes: number;
  cached: SlabRef | undefined;
}

/** Twice a follower's window, so that only a lagging member causes reads. */
const maxCachedBytes = 16 << 20;

export function storedEntry(entry: Entry, { segment, start, end }: RecordPlace): StoredEntry {
  const { index, term, confChange, data } = entry;
  return { index, term, confChange, sizeBytes: data.length, segment, start, end, cached: undefined };
}

/** Entries are addressed by their position in the list, which starts at 0. */
export class LogEntries {
  readonly #disk: Disk;
  readonly #list: StoredEntry[];
  readonly #slabs = new EntrySlabs();
  /** Invariant: exactly the entries from this position on are cached. */
  #firstCached: number;
  #cachedBytes = 0;
  #sizeBytes: number;

  /** Takes ownership of `recovered`. */
  constructor(disk: Disk, recovered: StoredEntry[]) {
    this.#disk = disk;
    this.#list = recovered;
    this.#firstCached = recovered.length;
    // The entries that a start usually needs are loaded now, while they are known to be intact.
    let bytes = 0;
    const lastUncached = recovered.findLastIndex(({ sizeBytes }) => (bytes += sizeBytes) > maxCachedBytes);
    for (const [at, { data }] of this.read(lastUncached + 1, recovered.length, Infinity).entries())
      this.#cache(recovered[lastUncached + 1 + at]!, data);
    this.#firstCached = lastUncached + 1;
    this.#sizeBytes = recovered.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  get length(): number {
    return this.#list.length;
  }

  /** The total size of the entries' data. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  term(at: number): number {
    const entry = this.#list[at];
    assert(entry !== undefined, "the index must be within the log");
    return entry.term;
  }

  /**
   * Returns copies of the entries in [from, to) whose data fits in `maxBytes`, but always the first. Throws FatalError
   * "corrupt" if one is unreadable.
   */
  read(from: number, to: number, maxBytes: number): Entry[] {
    let end = from;
    for (let bytes = 0; end < to; end++) {
      bytes += this.#list[end]!.sizeBytes;
      if (end > from && bytes > maxBytes) break;
    }
    const split = Math.min(Math.max(this.#firstCached, from), end);
    const cached = copyCached(this.#list.slice(split, end));
    if (split === from) return cached;
    const bySegment = Map.groupBy(this.#list.slice(from, split), ({ segment }) => segment);
    return [...bySegment.values().flatMap((entries) => this.#readFromSegment(entries)), ...cached];
  }

  push(entry: Entry, place: RecordPlace): void {
    const stored = storedEntry(entry, place);
    this.#cache(stored, entry.data);
    this.#list.push(stored);
    this.#sizeBytes += stored.sizeBytes;
    while (this.#cachedBytes > maxCachedBytes) this.#evict(this.#list[this.#firstCached++]!);
  }

  /** Keeps only the first `length` entries. */
  truncate(length: number): void {
    this.#forget(this.#list.splice(length));
    this.#firstCached = Math.min(this.#firstCached, length);
  }

  removeFirst(count: number): void {
    this.#forget(this.#list.splice(0, count));
    this.#firstCached = Math.max(this.#firstCached - count, 0);
  }

  /** Frees the memory that is reserved for future entries. */
  releaseSpare(): void {
    this.#slabs.releaseSpare();
  }

  #forget(entries: readonly StoredEntry[]): void {
    for (const entry of entries) {
      this.#sizeBytes -= entry.sizeBytes;
      this.#evict(entry);
    }
    assert(this.#list.length > 0 || this.#sizeBytes === 0, "an empty log must have no entry bytes");
  }

  #cache(entry: StoredEntry, data: Uint8Array): void {
    entry.cached = this.#slabs.add(data);
    this.#cachedBytes += entry.sizeBytes;
  }

  #evict(entry: StoredEntry): void {
    if (entry.cached === undefined) return;
    this.#slabs.release(entry.cached);
    this.#cachedBytes -= entry.sizeBytes;
    entry.cached = undefined;
  }

  #readFromSegment(entries: readonly StoredEntry[]): Entry[] {
    const { segment, start: offset } = entries[0]!;
    const file = this.#disk.open(segmentName(segment));
    try {
      const read = file.read(offset, entries.at(-1)!.end - offset);
      const bytes = Buffer.from(read.buffer, read.byteOffset, read.byteLength);
      return entries.map(({ index, term, start }) => {
        const record = decodeRecord(bytes, start - offset, segment)?.record;
        const entry = record?.type === "entry" ? readEntry(new ByteReader(record.payload)) : undefined;
        if (entry?.index === index && entry.term === term) return entry;
        throw corruptError(`entry ${index} of the Raft log is unreadable in ${segmentName(segment)}`);
      });
    } finally {
      file.close();
    }
  }
}

function copyCached(entries: readonly StoredEntry[]): Entry[] {
  const copies = copyFromSlabs(entries.map(({ cached }) => cached!));
  return entries.map(({ index, term, confChange }, at): Entry => {
    const data = copies[at]!;
    return confChange === undefined
      ? { index, term, type: "normal", data }
      : { index, term, type: "confChange", data, confChange };
  });
}
