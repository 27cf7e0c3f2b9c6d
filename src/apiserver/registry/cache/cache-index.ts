/**
 * A reference-counted set of keys that are derived from the objects in a watch cache. It is built on the first query.
 * After that, each change processes only the changed object.
 */
import type { Entry } from "./entry.ts";
import { residentOf } from "./evictable-entry.ts";
import type { ResourceCache } from "./resource-cache.ts";

export class CacheIndex {
  readonly #cache: () => ResourceCache;
  readonly #keysOf: (entry: Entry) => readonly string[];
  readonly #counts = new Map<string, number>();
  readonly #keysByObject = new Map<string, readonly string[]>();
  #started = false;

  /** `keysOf` must depend only on the entry. */
  constructor(cache: () => ResourceCache, keysOf: (entry: Entry) => readonly string[]) {
    this.#cache = cache;
    this.#keysOf = keysOf;
  }

  has(key: string): boolean {
    if (!this.#started) this.#start();
    return this.#counts.has(key);
  }

  #start(): void {
    this.#started = true;
    const cache = this.#cache();
    for (const entry of cache.list("")) this.#setKeys(entry.key, this.#keysOf(entry));
    cache.subscribe((event) => {
      this.#setKeys(event.entry.key, event.type === "DELETED" ? [] : this.#keysOf(residentOf(event.entry)));
    });
  }

  #setKeys(owner: string, keys: readonly string[]): void {
    for (const key of this.#keysByObject.get(owner) ?? []) {
      const remaining = (this.#counts.get(key) ?? 0) - 1;
      if (remaining > 0) this.#counts.set(key, remaining);
      else this.#counts.delete(key);
    }
    for (const key of keys) this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
    if (keys.length > 0) this.#keysByObject.set(owner, keys);
    else this.#keysByObject.delete(owner);
  }
}
