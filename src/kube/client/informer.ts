/**
 * Implements informers: read-only caches that are kept current by a list and a watch with bookmarks. Every failure is
 * logged and retried with jittered exponential backoff. An idle watch is restarted, and an expired watch causes a
 * relist. A writer can `apply` the server's response to read its own write before the watch delivers it.
 */
import { backoffMs } from "#lib/base/backoff.ts";
import { StatusError, toError } from "#lib/base/errors.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { listPages } from "./list-pages.ts";
import { ObjectStore } from "./object-store.ts";
import type { Indexers } from "./object-store.ts";
import { systemRandom } from "#lib/async/system-clock.ts";
import type { Client, Informer, ListOptions, TypedResource } from "./types.ts";

export interface InformerOptions<T extends KubeObject> {
  client: Client;
  resource: TypedResource<T>;
  namespace?: string;
  labelSelector?: string;
  fieldSelector?: string;
  clock: Clock;
  logger: Logger;
  random?: Random;
  /**
   * Transforms each object before it is cached, so that unused fields take no memory. The default drops managedFields.
   */
  transform?: (object: T) => T;
  /** Lists only the metadata. `transform` must then not depend on an object's other fields or kind. */
  isMetadataOnly?: boolean;
  /** Named index functions for `byIndex`. Each returns the index values of an object. */
  indexes?: Indexers<T>;
  /** A watch is restarted if it delivers no event or bookmark for this long. Defaults to 150 s. */
  idleTimeoutMs?: number;
  /** Freezes cached objects, so that tests detect mutation. */
  freeze?: boolean;
}

/** An informer that also has indexes and accepts the results of its owner's writes. */
export interface IndexedInformer<T extends KubeObject = KubeObject> extends Informer<T> {
  /** Returns the objects that have all the values. */
  byIndex(index: string, ...values: string[]): T[];
  /** Caches the response to a write immediately, unless the cached object is already newer. */
  apply(object: T): void;
  /** Immediately removes an object that this process has permanently deleted, and ignores stale events for it. */
  forget(object: T): void;
  readonly size: number;
  /** The cache reflects all changes up to this resourceVersion. */
  readonly resourceVersion: string;
}

export function createInformer<T extends KubeObject = KubeObject>(
  options: InformerOptions<T>,
): IndexedInformer<T> {
  const informer = new ListWatch<T>(options);
  informer.start();
  return informer;
}

export function dropManagedFields<T extends KubeObject>(object: T): T {
  // After `delete`, V8 would store the metadata as a hash table, which is larger and slower.
  const { managedFields, ...metadata } = object.metadata;
  if (managedFields !== undefined) object.metadata = metadata;
  return object;
}

/**
 * Earlier failures are logged at debug level. They span two seconds, enough for the informers of a deleted CRD to be
 * stopped.
 */
const warnAfterFailures = 5;
const retryBackoff = { initialMs: 200, maxMs: 10_000 };
/**
 * A watch that fails after this long is retried with the minimum backoff, even if no event has reset the failure count.
 */
const stableWatchMs = 5_000;
const watchSeconds = 300;

class ListWatch<T extends KubeObject> implements IndexedInformer<T> {
  readonly #options: InformerOptions<T>;
  readonly #store: ObjectStore<T>;
  readonly #handlers = new Set<(object: T | undefined, old: T | undefined) => void>();
  readonly #stopped = new AbortController();
  readonly #whenSynced: Promise<void>;
  #markSynced!: () => void;
  #synced = false;
  #resourceVersion = "";

  constructor(options: InformerOptions<T>) {
    this.#options = options;
    this.#store = new ObjectStore(options.indexes ?? {}, (object, old) => this.#notify(object, old));
    this.#whenSynced = new Promise((resolve) => {
      this.#markSynced = resolve;
    });
  }

  get synced(): boolean {
    return this.#synced;
  }

  get size(): number {
    return this.#store.size;
  }

  get resourceVersion(): string {
    return this.#resourceVersion;
  }

  whenSynced(): Promise<void> {
    return this.#whenSynced;
  }

  get(key: string): T | undefined {
    return this.#store.get(key);
  }

  list(namespace?: string): T[] {
    return this.#store.list(namespace);
  }

  byIndex(index: string, ...values: string[]): T[] {
    return this.#store.byIndex(index, ...values);
  }

  apply(object: T): void {
    this.#store.put(this.#prepare(object));
  }

  forget(object: T): void {
    this.#store.markDeleted(object);
  }

  onChange(handler: (object: T | undefined, old: T | undefined) => void): () => void {
    this.#handlers.add(handler);
    return () => this.#handlers.delete(handler);
  }

  start(): void {
    void this.#run();
  }

  stop(): void {
    this.#stopped.abort();
    this.#handlers.clear();
  }

  async #run(): Promise<void> {
    let failures = 0;
    while (!this.#stopped.signal.aborted) {
      let watchStartMs = Infinity;
      try {
        if (this.#resourceVersion === "") await this.#list();
        watchStartMs = this.#options.clock.monotonicMs();
        await this.#watch(() => {
          failures = 0;
        });
        failures = 0;
      } catch (error) {
        if (this.#stopped.signal.aborted) return;
        if (error instanceof StatusError && error.code === 410) this.#resourceVersion = "";
        failures++;
        this.#logFailure(failures, toError(error));
        const wasStable = this.#options.clock.monotonicMs() - watchStartMs > stableWatchMs;
        await this.#backOff(wasStable ? 1 : failures);
      }
    }
  }

  async #list(): Promise<void> {
    const { client, resource, isMetadataOnly = false } = this.#options;
    const items: T[] = [];
    let resourceVersion = "";
    for await (const page of listPages<T>(client, resource, { ...this.#selection(), isMetadataOnly })) {
      if (this.#stopped.signal.aborted) return;
      for (const item of page.items) items.push(this.#prepare(item));
      ({ resourceVersion } = page);
    }
    this.#store.replace(items, Number(resourceVersion));
    this.#resourceVersion = resourceVersion;
    this.#synced = true;
    this.#markSynced();
  }

  async #watch(onEvent: () => void): Promise<void> {
    const { client, clock, resource } = this.#options;
    const abort = new AbortController();
    const idleTimeoutMs = this.#options.idleTimeoutMs ?? 150_000;
    let lastEventMs = clock.monotonicMs();
    let isIdle = false;
    const check = (): void => {
      const remainingMs = idleTimeoutMs - (clock.monotonicMs() - lastEventMs);
      isIdle = remainingMs <= 0;
      if (isIdle) abort.abort();
      // Round up: a remainder below the clock's resolution would make the timer fire at the same instant forever.
      else timer = clock.setTimer(Math.ceil(remainingMs), check);
    };
    let timer = clock.setTimer(idleTimeoutMs, check);
    const onStop = (): void => abort.abort();
    this.#stopped.signal.addEventListener("abort", onStop, { once: true });
    try {
      const watch = client.watch<T>(resource, {
        ...this.#selection(),
        resourceVersion: this.#resourceVersion,
        timeoutSeconds: watchSeconds + this.#random(watchSeconds),
        signal: abort.signal,
      });
      for await (const event of watch) {
        lastEventMs = clock.monotonicMs();
        onEvent();
        if (this.#stopped.signal.aborted) return;
        if (event.type === "DELETED") this.#store.remove(event.object);
        else if (event.type !== "BOOKMARK") this.#store.put(this.#prepare(event.object));
        this.#resourceVersion = event.object.metadata.resourceVersion ?? this.#resourceVersion;
      }
    } catch (error) {
      if (!isIdle) throw error;
    } finally {
      timer.cancel();
      this.#stopped.signal.removeEventListener("abort", onStop);
    }
    if (isIdle)
      throw new StatusError("Timeout", `the watch received no events or bookmarks for ${idleTimeoutMs} ms`);
    // Avoid a busy loop if the server closes watches immediately.
    if (clock.monotonicMs() - lastEventMs < 5) await this.#backOff(1);
  }

  #selection(): ListOptions {
    const { namespace, labelSelector, fieldSelector } = this.#options;
    return {
      ...(namespace === undefined ? {} : { namespace }),
      ...(labelSelector === undefined ? {} : { labelSelector }),
      ...(fieldSelector === undefined ? {} : { fieldSelector }),
    };
  }

  #prepare(object: T): T {
    const transformed = (this.#options.transform ?? dropManagedFields)(object);
    return this.#options.freeze === true ? deepFreeze(transformed) : transformed;
  }

  #notify(object: T | undefined, old: T | undefined): void {
    for (const handler of this.#handlers) handler(object, old);
  }

  #logFailure(failures: number, error: Error): void {
    const { resource, logger } = this.#options;
    const expired = error instanceof StatusError && error.code === 410;
    const message = "failed to list and watch resource; retrying";
    const fields = { resource: resource.plural, failures, error: error.message };
    if (expired || failures < warnAfterFailures) logger.debug(message, fields);
    else logger.warn(message, fields);
  }

  #backOff(failures: number): Promise<void> {
    const limitMs = backoffMs(retryBackoff, failures - 1);
    const delayMs = limitMs / 2 + this.#random(Math.ceil(limitMs / 2));
    return new Promise((resolve) => {
      const done = (): void => {
        timer.cancel();
        this.#stopped.signal.removeEventListener("abort", done);
        resolve();
      };
      const timer = this.#options.clock.setTimer(delayMs, done);
      this.#stopped.signal.addEventListener("abort", done, { once: true });
    });
  }

  #random(bound: number): number {
    return (this.#options.random ?? systemRandom).integer(bound);
  }
}

function deepFreeze<T>(value: T): T {
  if (typeof value !== "object" || value === null || Object.isFrozen(value)) return value;
  for (const part of Object.values(value)) deepFreeze(part);
  return Object.freeze(value);
}
