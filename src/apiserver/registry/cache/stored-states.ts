/**
 * Reads the state of a resource at one revision from the datastore, in pages that are bounded in bytes. It lists the keys
 * first, and reads only the values that the watch cache does not know. Repeating a read is therefore cheap.
 */
import type { Backend, KeyValue, WatchEvent } from "#lib/backend/backend.ts";
import { readPages } from "#lib/backend/pages.ts";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import type { ObjectCodec } from "./entry.ts";
import type { ResourceCache, StoredState } from "./resource-cache.ts";

/** The objects of one resource that a read has found. */
export class StoredStates {
  readonly #cache: ResourceCache;
  readonly #codec: ObjectCodec;
  readonly #isForCache: boolean;
  #found = new Map<string, StoredState>();
  /** What earlier attempts have read. */
  #earlier = new Map<string, StoredState>();
  /** The last change of each key during the read. A deletion has no state. */
  readonly #changes = new Map<string, { revision: number; state: StoredState | undefined }>();

  /** Only states that will replace the cache's contents may use its budget. */
  constructor(cache: ResourceCache, purpose: "cache" | "response", codec = cache.codec) {
    this.#cache = cache;
    this.#codec = codec;
    this.#isForCache = purpose === "cache";
  }

  isFor(cache: ResourceCache): boolean {
    return cache === this.#cache && cache.codec === this.#codec;
  }

  /** Prepares for another attempt, at a later revision. */
  restart(): void {
    this.#earlier = new Map([...this.#earlier, ...this.#found]);
    this.#found = new Map();
  }

  /** Adds the key if its value at that revision is known. Otherwise returns false. */
  addIfKnown({ key, modRevision }: KeyValue): boolean {
    const cached = this.#codec === this.#cache.codec ? this.#cache.find(key) : undefined;
    const known = cached?.revision === modRevision ? cached : this.#earlier.get(key);
    if (known === undefined || "failure" in known || known.revision !== modRevision) return false;
    this.#found.set(key, known);
    return true;
  }

  add(kv: KeyValue): void {
    this.#found.set(kv.key, this.#stateOf(kv));
  }

  /** Records an event that arrives during the read. */
  addEvent({ type, kv }: WatchEvent): void {
    const state = type === "put" ? this.#stateOf(kv) : undefined;
    this.#changes.set(kv.key, { revision: kv.modRevision, state });
  }

  /** Returns the states in key order, including the events after the revision of the read. */
  finish(readRevision: number): { states: StoredState[]; revision: number } {
    let newest = readRevision;
    for (const [key, { revision, state }] of this.#changes) {
      if (revision <= readRevision) continue;
      newest = Math.max(newest, revision);
      if (state === undefined) this.#found.delete(key);
      else this.#found.set(key, state);
    }
    const states = [...this.#found.values()].sort((left, right) => (left.key < right.key ? -1 : 1));
    return { states, revision: newest };
  }

  #stateOf(kv: KeyValue): StoredState {
    if (kv.failure !== undefined) return { key: kv.key, failure: kv.failure };
    return this.#cache.createEntry(kv, this.#codec, this.#isForCache);
  }
}

/** Adds the first `limit` keys of the range to their states. A key without states is skipped. */
export async function readStates(
  backend: Pick<Backend, "range">,
  range: { key: string; end: string; revision: number },
  statesOf: (key: string) => StoredStates | undefined,
  limit = Infinity,
): Promise<void> {
  let remaining = limit;
  for await (const page of readPages(backend, { ...range, keysOnly: true })) {
    const heads = page.kvs.slice(0, remaining);
    for (const run of runsOf(heads, (head) => statesOf(head.key)?.addIfKnown(head) === false)) {
      for await (const { kvs } of readPages(backend, { ...range, ...run })) {
        for (const kv of kvs) statesOf(kv.key)?.add(kv);
        collectAfterLargeValue(kvs.reduce((sum, { value }) => sum + value.length, 0));
      }
    }
    remaining -= heads.length;
    if (remaining === 0) return;
  }
}

/** Returns the ranges of adjacent keys that are wanted. */
function runsOf(heads: KeyValue[], isWanted: (head: KeyValue) => boolean): { key: string; end: string }[] {
  const runs: { key: string; end: string }[] = [];
  let isInRun = false;
  for (const head of heads) {
    const wasInRun = isInRun;
    isInRun = isWanted(head);
    if (isInRun) runs.push({ key: wasInRun ? runs.pop()!.key : head.key, end: `${head.key}\0` });
  }
  return runs;
}
