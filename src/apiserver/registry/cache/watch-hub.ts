/**
 * Feeds every resource's watch cache from a single backend watch, without polling. It loads the caches, applies events,
 * and tracks the revision up to which they are complete. If the backend watch fails, all watchers are terminated and
 * the caches are reloaded.
 */
import type { Backend, Watch, WatchEvent } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { hasReason, StatusError } from "#lib/base/errors.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { tooLargeResourceVersion } from "#lib/base/status.ts";
import { ResourceCache } from "./resource-cache.ts";
import type { Eviction } from "./resource-cache.ts";
import { EntryReader } from "./entry-reader.ts";
import { readStates, StoredStates } from "./stored-states.ts";
import { ValueBudget } from "./value-budget.ts";
import { ReadBatcher } from "./read-batcher.ts";
import type { ObjectCodec } from "./entry.ts";

const root = "/registry/";
/** A read starts again if its revision is compacted. Each attempt reads only the values that the earlier ones have not. */
const maxReadAttempts = 100;
const retryDelayMs = 200;
const unreadableRetryMs = 2000;
/** Events stay in a cache's history for one to two such periods. Each event retains two states of its object. */
const historyPeriodMs = 60_000;

interface Waiter {
  revision: number;
  resolve: () => void;
  reject: (error: Error) => void;
}

export class WatchHub {
  readonly reader: EntryReader;
  readonly budget: ValueBudget;
  readonly #backend: Backend;
  readonly #readRevisions: ReadBatcher<number>;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #caches = new Map<string, ResourceCache>();
  /** The caches that `load` is reading, by key prefix. */
  readonly #loading = new Map<string, StoredStates>();
  readonly #waiters = new Set<Waiter>();
  readonly #progressListeners = new Set<(revision: number) => void>();
  #revision = 0;
  #watch: Watch | undefined;
  #isSynced = false;
  #closed = false;
  #generation = 0;
  readonly #loggedFailures = new Set<string>();
  #unreadableRetry: Timer | undefined;
  #historyExpiry: Timer | undefined;

  constructor(options: { backend: Backend; clock: Clock; logger: Logger; cacheBytes?: number | undefined }) {
    this.reader = new EntryReader(options.backend);
    this.budget = new ValueBudget(options.cacheBytes);
    this.#backend = options.backend;
    this.#readRevisions = new ReadBatcher(options.clock, () => options.backend.readRevision());
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /** Everything up to this revision is in the caches. */
  get revision(): number {
    return this.#revision;
  }

  get isSynced(): boolean {
    return this.#isSynced;
  }

  /** Creates a resource's cache. `start` loads it; if the hub has already started, call `load`. */
  addCache(codec: ObjectCodec, keyPrefix: string, isEvictable?: Eviction["isEvictable"]): ResourceCache {
    const cache = new ResourceCache(codec, keyPrefix, isEvictable && { budget: this.budget, isEvictable });
    this.#caches.set(keyPrefix, cache);
    return cache;
  }

  removeCache(keyPrefix: string): void {
    this.#caches.get(keyPrefix)?.close();
    this.#caches.delete(keyPrefix);
    this.#loading.delete(keyPrefix);
  }

  /**
   * Reads a cache's objects while the hub runs, optionally with another codec. The cache keeps its old entries until the
   * read is complete. Then, in one tick, its entries are replaced, its watchers are terminated, and `swap` is called.
   * If the promise rejects, none of that has happened.
   */
  async load(cache: ResourceCache, codec?: ObjectCodec, swap?: () => void): Promise<void> {
    const { keyPrefix } = cache;
    if (this.#caches.get(keyPrefix) !== cache) throw interruptedError();
    const found = new StoredStates(cache, "cache", codec);
    this.#loading.set(keyPrefix, found);
    try {
      const readRevision = await this.#read(keyPrefix, new Map([[keyPrefix, found]]));
      if (this.#loading.get(keyPrefix) !== found) throw interruptedError();
      const { states, revision } = found.finish(readRevision);
      cache.replace(states, revision, codec);
      swap?.();
    } finally {
      if (this.#loading.get(keyPrefix) === found) this.#loading.delete(keyPrefix);
    }
    this.#retryUnreadable();
  }

  /** Loads all caches and starts the backend watch. Resolves when the caches are complete. */
  async start(): Promise<void> {
    await this.#reload();
  }

  /**
   * Resolves once the caches have reached `revision`. Rejects with upstream's "Too large resource version" after the
   * timeout, whose default matches upstream's watch cache.
   */
  async waitFor(revision: number, timeoutMs = 3000): Promise<void> {
    if (this.#revision >= revision && this.#isSynced) return;
    await new Promise<void>((resolve, reject) => {
      const waiter: Waiter = {
        revision,
        resolve: () => {
          timer.cancel();
          resolve();
        },
        reject: (error) => {
          timer.cancel();
          reject(error);
        },
      };
      const timer = this.#clock.setTimer(timeoutMs, () => {
        this.#waiters.delete(waiter);
        reject(tooLargeResourceVersion(revision, this.#revision));
      });
      this.#waiters.add(waiter);
    });
  }

  /** Reads the latest revision from a quorum and waits for it, so that the next cache read is consistent. */
  async waitForNewest(): Promise<number> {
    const revision = await this.#readRevisions.next();
    if (this.#revision < revision || !this.#isSynced) await this.waitFor(revision, 10_000);
    return this.#revision;
  }

  /** Calls `listener` with the hub's revision after each batch of events, even if no cache changed. */
  onProgress(listener: (revision: number) => void): () => void {
    this.#progressListeners.add(listener);
    return () => this.#progressListeners.delete(listener);
  }

  close(): void {
    this.#closed = true;
    this.#generation++;
    this.#watch?.cancel();
    this.#unreadableRetry?.cancel();
    this.#historyExpiry?.cancel();
    for (const cache of this.#caches.values()) cache.terminateWatchers();
    for (const waiter of this.#waiters) {
      waiter.reject(new StatusError("ServiceUnavailable", "the API server is shutting down"));
    }
    this.#waiters.clear();
  }

  async #reload(): Promise<void> {
    const generation = ++this.#generation;
    let found: Map<string, StoredStates>;
    let revision: number;
    // A custom resource can be added, or get another codec, during the read.
    do {
      found = new Map(
        this.#caches.entries().map(([prefix, cache]) => [prefix, new StoredStates(cache, "cache")]),
      );
      revision = await this.#read(root, found);
      if (this.#closed || generation !== this.#generation) return;
    } while (this.#caches.entries().some(([prefix, cache]) => found.get(prefix)?.isFor(cache) !== true));
    // A read in progress may be older, and would never get the events in between.
    this.#loading.clear();
    for (const [prefix, cache] of this.#caches)
      cache.replace(found.get(prefix)!.finish(revision).states, revision);
    this.#retryUnreadable();
    this.#isSynced = true;
    this.#advance(revision);
    this.#watch = this.#backend.watch(
      { key: "\0", end: "\0", fromRevision: revision + 1 },
      {
        onEvents: (events, seen) => {
          if (generation === this.#generation) this.#onEvents(events, seen);
        },
        onEnd: (error) => {
          if (generation === this.#generation && !this.#closed) this.#onWatchEnded(error);
        },
      },
    );
  }

  /** Reads the keys below `prefix` into the states of their key prefixes, and returns the revision. */
  async #read(prefix: string, found: ReadonlyMap<string, StoredStates>): Promise<number> {
    const statesOf = (key: string) => found.get(this.#prefixOf(key) ?? "");
    for (let attempt = 1; ; attempt++) {
      const { revision } = await this.#backend.range({ key: prefix, countOnly: true });
      try {
        await readStates(this.#backend, { key: prefix, end: prefixEnd(prefix), revision }, statesOf);
        return revision;
      } catch (error) {
        if (!hasReason(error, "Expired") || attempt === maxReadAttempts) throw error;
        for (const states of found.values()) states.restart();
      }
    }
  }

  #onEvents(events: readonly WatchEvent[], revision: number): void {
    for (const event of events) {
      const prefix = this.#prefixOf(event.kv.key);
      if (prefix === undefined) continue;
      this.#loading.get(prefix)?.addEvent(event);
      this.#caches.get(prefix)?.apply(event);
      if (event.kv.failure !== undefined) this.#retryUnreadable(true);
    }
    this.#advance(revision);
    if (events.length > 0) this.#scheduleHistoryExpiry();
  }

  #scheduleHistoryExpiry(): void {
    if (this.#historyExpiry !== undefined || this.#closed) return;
    const revision = this.#revision;
    this.#historyExpiry = this.#clock.setTimer(historyPeriodMs, () => {
      this.#historyExpiry = undefined;
      for (const cache of this.#caches.values()) cache.expireHistory(revision);
      if (this.#revision > revision) this.#scheduleHistoryExpiry();
    });
  }

  /** Retries unreadable objects, because a key or KMS plugin may recover. Reloads a cache when one becomes readable. */
  #retryUnreadable(isNeeded = this.#caches.values().some(({ unreadable }) => unreadable.size > 0)): void {
    if (!isNeeded || this.#closed) return;
    const retry = async (cache: ResourceCache): Promise<void> => {
      const next = cache.unreadable.next();
      if (next === undefined) return;
      const { key, failure } = next;
      if (!this.#loggedFailures.has(failure.message))
        this.#logger.error("failed to decrypt stored object", { key, error: failure.message });
      this.#loggedFailures.add(failure.message);
      const [found] = (await this.#backend.range({ key, serializable: true })).kvs;
      if (found?.failure === undefined && !this.#loading.has(cache.keyPrefix)) await this.load(cache);
    };
    this.#unreadableRetry ??= this.#clock.setTimer(unreadableRetryMs, () => {
      void Promise.allSettled(this.#caches.values().map(retry)).then(() => {
        this.#unreadableRetry = undefined;
        this.#retryUnreadable();
      });
    });
  }

  #advance(revision: number): void {
    if (revision > this.#revision) this.#revision = revision;
    if (this.#waiters.size > 0) {
      for (const waiter of this.#waiters) {
        if (waiter.revision <= this.#revision) {
          this.#waiters.delete(waiter);
          waiter.resolve();
        }
      }
    }
    for (const listener of this.#progressListeners) listener(this.#revision);
  }

  #onWatchEnded(error: Error | undefined): void {
    this.#isSynced = false;
    this.#logger.warn("datastore watch ended; reloading watch caches", {
      error: error?.message ?? "ended without an error",
    });
    for (const cache of this.#caches.values()) cache.terminateWatchers();
    this.#retry();
  }

  #retry(): void {
    if (this.#closed) return;
    this.#clock.setTimer(retryDelayMs, () => {
      if (this.#closed) return;
      this.#reload().catch((error: unknown) => {
        this.#logger.warn("failed to load watch caches", { error: String(error) });
        this.#retry();
      });
    });
  }

  /** Keys are /registry/<resource>/… or, for services and custom resources, /registry/<a>/<b>/…. */
  #prefixOf(key: string): string | undefined {
    if (!key.startsWith(root)) return undefined;
    const first = key.indexOf("/", root.length);
    if (first < 0) return undefined;
    const short = key.slice(0, first + 1);
    if (this.#caches.has(short)) return short;
    const second = key.indexOf("/", first + 1);
    if (second < 0) return undefined;
    const long = key.slice(0, second + 1);
    return this.#caches.has(long) ? long : undefined;
  }
}

function interruptedError(): StatusError {
  return new StatusError("ServiceUnavailable", "the watch cache was replaced while it was loading");
}
