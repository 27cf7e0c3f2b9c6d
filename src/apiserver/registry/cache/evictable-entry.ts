/**
 * A watch cache entry whose value may leave memory. It always keeps what selectors and the server's own checks need.
 * Snapshots and the history refer to this object and not to the value, so they never keep an evicted value alive.
 */
import type { KeyValue } from "#lib/backend/backend.ts";
import { assert } from "#lib/base/assert.ts";
import { toError } from "#lib/base/errors.ts";
import type { Labels } from "#kube/kinds/label-selector.ts";
import { Entry } from "./entry.ts";
import type { MetadataSummary, ObjectCodec } from "./entry.ts";

/** One version of an object in a watch cache. `EntryReader` provides its value if `resident` is undefined. */
export type ListedEntry = Entry | EvictableEntry;

export class EvictableEntry {
  readonly key: string;
  readonly namespace: string;
  readonly name: string;
  readonly revision: number;
  readonly sizeBytes: number;
  /** Set by a request for this one object, and cleared by `ValueBudget`. Lists do not set it. */
  wasRequested = false;
  readonly #codec: ObjectCodec;
  readonly #keyPrefix: string;
  #resident: Entry | undefined;
  /** Set at the first eviction. The error of a value that is not JSON is left to the requests that need the object. */
  #summary: MetadataSummary | Error | undefined;
  #fields: Readonly<Record<string, string>> | undefined;

  /** `entry` must have been created with this codec and key prefix. */
  constructor(entry: Entry, codec: ObjectCodec, keyPrefix: string) {
    this.key = entry.key;
    this.namespace = entry.namespace;
    this.name = entry.name;
    this.revision = entry.revision;
    this.sizeBytes = entry.sizeBytes;
    this.#codec = codec;
    this.#keyPrefix = keyPrefix;
    this.#resident = entry;
  }

  get resident(): Entry | undefined {
    return this.#resident;
  }

  get summary(): MetadataSummary {
    if (this.#summary instanceof Error) throw this.#summary;
    return this.#summary ?? this.#resident!.summary;
  }

  get labels(): Labels {
    return this.#summary === undefined ? this.#resident!.labels : this.summary.labels;
  }

  /** See `Entry.field`. */
  field(name: string): string | undefined {
    if (this.#resident !== undefined) return this.#resident.field(name);
    if (name === "metadata.name") return this.name;
    if (name === "metadata.namespace") return this.namespace;
    if (this.#summary instanceof Error) throw this.#summary;
    return this.#fields?.[name];
  }

  /** Converts a stored value of this key. It uses the original codec, so the same revision gives the same bytes. */
  entryFrom(kv: KeyValue): Entry {
    return Entry.fromKeyValue(this.#codec, this.#keyPrefix, kv);
  }

  /** Only `ValueBudget` calls this. */
  restore(entry: Entry): void {
    assert(entry.revision === this.revision, "an entry must get the value of its own revision");
    this.#resident = entry;
  }

  /** Only `ValueBudget` calls this. */
  evict(): void {
    const entry = this.#resident;
    this.#resident = undefined;
    if (entry === undefined || this.#summary !== undefined) return;
    try {
      this.#fields = entry.fields;
      this.#summary = entry.summary;
    } catch (error) {
      this.#summary = toError(error);
    }
  }
}

/** For entries that cannot have been evicted. */
export function residentOf({ resident, key }: ListedEntry): Entry {
  assert(resident !== undefined, `the value of ${key} must be in memory`);
  return resident;
}

/** Returns the index after the entry with which the entries from `start` on reach `limitBytes`, or their length. */
export function endOfBatch(entries: readonly ListedEntry[], start: number, limitBytes: number): number {
  let end = start;
  for (let bytes = 0; end < entries.length && bytes < limitBytes; end++) bytes += entries[end]!.sizeBytes;
  return end;
}

/** The size of the values that a list or watch has in memory at a time. */
export const batchBytes = 512 << 10;

export function* batchesOf(entries: readonly ListedEntry[]): Generator<readonly ListedEntry[]> {
  for (let start = 0; start < entries.length;) {
    const end = endOfBatch(entries, start, batchBytes);
    yield entries.slice(start, end);
    start = end;
  }
}

export function exceedsBytes(entries: readonly ListedEntry[], limitBytes: number): boolean {
  let bytes = 0;
  return entries.some((entry) => (bytes += entry.sizeBytes) > limitBytes);
}
