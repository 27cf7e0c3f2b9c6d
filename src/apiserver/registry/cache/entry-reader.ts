/**
 * Reads evicted values from the datastore. It reads the latest value from the local copy first, which needs no quorum and
 * cannot have been compacted. A key's revision proves that a value is the one that the entry stands for.
 */
import type { Backend, KeyValue } from "#lib/backend/backend.ts";
import { compactedError } from "#lib/backend/transaction.ts";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import { Entry } from "./entry.ts";
import type { EvictableEntry, ListedEntry } from "./evictable-entry.ts";
import type { ResourceCache } from "./resource-cache.ts";

const maxConcurrentReads = 128;

export class EntryReader {
  readonly #backend: Pick<Backend, "range">;
  readonly #pending = new Map<EvictableEntry, Promise<Entry | undefined>>();

  constructor(backend: Pick<Backend, "range">) {
    this.#backend = backend;
  }

  /**
   * Returns the entry's value, or a later state of its key: undefined if the object has been deleted since. The cache
   * keeps the value.
   */
  readLatest(cache: ResourceCache, listed: ListedEntry): Entry | Promise<Entry | undefined> {
    if (listed instanceof Entry) return listed;
    if (listed.resident !== undefined) return listed.resident;
    const read = async (): Promise<Entry | undefined> => {
      const { key, revision } = listed;
      const local = await this.#backend.range({ key, serializable: true });
      // The member of an external etcd that responded can be behind the one that feeds the cache.
      const [kv] = (local.revision < revision ? await this.#backend.range({ key }) : local).kvs;
      const entry = kv && listed.entryFrom(kv);
      if (entry?.revision === revision) cache.keep(listed, entry, "evicting others");
      return entry;
    };
    return this.#pending.getOrInsertComputed(listed, () =>
      read().finally(() => this.#pending.delete(listed)),
    );
  }

  /**
   * Returns the values of entries that were current at `revision`. The caller must bound their size. Rejects with Expired
   * if an object has changed since, and that revision is compacted.
   */
  async readAll(
    cache: ResourceCache,
    entries: readonly ListedEntry[],
    revision: number,
  ): Promise<readonly Entry[]> {
    const residents = entries.map(({ resident }) => resident);
    if (residents.every((each) => each !== undefined)) return residents;
    const read = async (listed: ListedEntry): Promise<Entry> => {
      if (listed instanceof Entry) return listed;
      if (listed.resident !== undefined) return listed.resident;
      const entry = listed.entryFrom(await this.#storedValue(listed, revision));
      cache.keep(listed, entry, "if there is space");
      return entry;
    };
    const values: Entry[] = [];
    for (let start = 0; start < entries.length; start += maxConcurrentReads)
      values.push(...(await Promise.all(entries.slice(start, start + maxConcurrentReads).map(read))));
    collectAfterLargeValue(values.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
    return values;
  }

  async #storedValue({ key, revision }: EvictableEntry, listRevision: number): Promise<KeyValue> {
    const [latest] = (await this.#backend.range({ key, serializable: true })).kvs;
    if (latest?.modRevision === revision) return latest;
    // A cache that has just been loaded can be ahead of the list's revision.
    const [past] = (await this.#backend.range({ key, revision: Math.max(listRevision, revision) })).kvs;
    if (past?.modRevision !== revision) throw compactedError();
    return past;
  }
}

export function areLoaded(entries: readonly ListedEntry[]): entries is readonly Entry[] {
  return entries.every((each) => each instanceof Entry);
}
