/**
 * The watch cache of one resource: all its objects in key order, and the recent events from which a watch can resume.
 * WatchHub feeds it in revision order, and reads are synchronous. It does not depend on HTTP.
 */
import type { KeyValue, WatchEvent } from "#lib/backend/backend.ts";
import type { GroupResource } from "#lib/base/status.ts";
import { Entry } from "./entry.ts";
import type { ObjectCodec } from "./entry.ts";
import { OrderedEntries } from "./ordered-entries.ts";
import { UnreadableObjects } from "./unreadable-objects.ts";

export interface CacheEvent {
  type: "ADDED" | "MODIFIED" | "DELETED";
  /** The state after the event; for DELETED the last state, with the revision of the deletion. */
  entry: Entry;
  previous: Entry | undefined;
  revision: number;
  /** Encoded forms of the event, shared by all watchers while it is being dispatched. */
  frames: Map<string, Buffer> | undefined;
}

export interface CacheWatcher {
  onEvent(event: CacheEvent): void;
  /** Called if the backend watch fails or the resource is removed. No further events follow. */
  onBroken(): void;
}

/** Events kept per resource for watches that resume. Older ones are read from the backend. */
const historyLimit = 1024;
/** An event keeps the previous state of its object in memory. A large one counts once per this many bytes. */
const historyUnitBytes = 4 << 10;

export class ResourceCache {
  #codec: ObjectCodec;
  readonly keyPrefix: string;
  /** Objects that cannot be decrypted. Each keeps its last readable entry, if it had one. */
  readonly unreadable = new UnreadableObjects();
  readonly #entries = new Map<string, Entry>();
  readonly #ordered = new OrderedEntries();
  #history: CacheEvent[] = [];
  /** The sum of `weightOf` over `#history`. */
  #historyWeight = 0;
  /** `#history` contains every event after this revision. */
  #historyFloor = 0;
  #lastChange = 0;
  /** The history does not show when an object could not be decrypted. */
  #wasUnreadable = false;
  readonly #watchers = new Set<CacheWatcher>();
  readonly #listeners = new Set<(event: CacheEvent) => void>();

  constructor(codec: ObjectCodec, keyPrefix: string) {
    this.#codec = codec;
    this.keyPrefix = keyPrefix;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Revision of the last change of any object of this resource that this cache has seen. */
  get lastChange(): number {
    return this.#lastChange;
  }

  get(key: string): Entry | undefined {
    return this.#entries.get(key);
  }

  /** Returns the entries of one namespace ("" for all) in key order. The snapshot must not be modified. */
  list(namespace: string): readonly Entry[] {
    if (namespace === "") return this.#ordered.all();
    return this.#ordered.between(`${this.keyPrefix}${namespace}/`, `${this.keyPrefix}${namespace}0`);
  }

  /** Like `get`, but throws if the object cannot be decrypted. Use this for client requests. */
  getServed(key: string): Entry | undefined {
    this.unreadable.check(key);
    return this.get(key);
  }

  /** Throws if an object in the namespace ("" for all) cannot be decrypted. `name` limits the check to that name. */
  checkReadable(resource: GroupResource, namespace: string, name?: string): void {
    const prefix = namespace === "" ? this.keyPrefix : `${this.keyPrefix}${namespace}/`;
    this.unreadable.checkPrefix(resource, prefix, name);
  }

  /**
   * Replaces the contents with a full list at `revision`. Terminates all watchers, because they may have missed events.
   */
  replace(kvs: readonly KeyValue[], revision: number, codec = this.#codec): void {
    const before = new Map(this.#entries);
    const isSameCodec = codec === this.#codec;
    this.#codec = codec;
    this.terminateWatchers();
    this.#entries.clear();
    this.unreadable.clear();
    for (const kv of kvs) {
      const existing = before.get(kv.key);
      if (this.unreadable.track(kv)) {
        this.#wasUnreadable = true;
        if (existing !== undefined) this.#entries.set(kv.key, existing);
        continue;
      }
      const entry =
        existing?.revision === kv.modRevision && isSameCodec
          ? existing
          : Entry.fromKeyValue(codec, this.keyPrefix, kv);
      this.#entries.set(kv.key, entry);
    }
    this.#ordered.replace(this.#entries.values());
    this.#history = [];
    this.#historyWeight = 0;
    this.#historyFloor = revision;
    this.#lastChange = revision;
    this.#notifyReplacement(before);
  }

  #notifyReplacement(before: Map<string, Entry>): void {
    if (this.#listeners.size === 0) return;
    for (const entry of this.#entries.values()) {
      const previous = before.get(entry.key);
      before.delete(entry.key);
      if (previous?.revision === entry.revision) continue;
      this.#notify({
        type: previous === undefined ? "ADDED" : "MODIFIED",
        entry,
        previous,
        revision: entry.revision,
        frames: undefined,
      });
    }
    for (const entry of before.values()) {
      this.#notify({
        type: "DELETED",
        entry,
        previous: entry,
        revision: this.#historyFloor,
        frames: undefined,
      });
    }
  }

  apply(event: WatchEvent): void {
    const { kv } = event;
    const previous = this.#entries.get(kv.key);
    if (previous !== undefined && previous.revision >= kv.modRevision) return;
    if (this.unreadable.track(kv)) {
      this.#wasUnreadable = true;
      return this.terminateWatchers();
    }
    let change: CacheEvent;
    if (event.type === "put") {
      const entry = Entry.fromKeyValue(this.#codec, this.keyPrefix, kv);
      this.#entries.set(entry.key, entry);
      this.#ordered.put(entry);
      change = {
        type: previous === undefined ? "ADDED" : "MODIFIED",
        entry,
        previous,
        revision: kv.modRevision,
        frames: undefined,
      };
    } else {
      if (previous === undefined) return;
      this.#entries.delete(previous.key);
      this.#ordered.delete(previous.key);
      change = {
        type: "DELETED",
        entry: previous.atRevision(kv.modRevision),
        previous,
        revision: kv.modRevision,
        frames: undefined,
      };
    }
    this.#lastChange = change.revision;
    this.#appendToHistory(change);
    this.#notify(change);
    if (this.#watchers.size === 0) return;
    change.frames = new Map();
    for (const watcher of this.#watchers) watcher.onEvent(change);
    change.frames = undefined;
  }

  /** Returns the events after `revision`, or undefined if the history no longer has all of them. */
  since(revision: number): CacheEvent[] | undefined {
    if (revision < this.#historyFloor) return undefined;
    let start = this.#history.length;
    while (start > 0 && (this.#history[start - 1]?.revision ?? 0) > revision) start--;
    return this.#history.slice(start);
  }

  /**
   * Returns the entries with start <= key < end as they were at `revision`, by undoing the later events. Returns
   * undefined if the history cannot tell.
   */
  rangeAt(revision: number, start: string, end: string): readonly Entry[] | undefined {
    const later = this.#wasUnreadable ? undefined : this.since(revision);
    if (later === undefined) return undefined;
    if (later.length === 0) return this.#ordered.between(start, end);
    const earlier = new Map<string, Entry | undefined>();
    for (const { entry, previous } of later)
      if (entry.key >= start && entry.key < end) earlier.getOrInsert(entry.key, previous);
    const entries = this.#ordered.between(start, end).filter(({ key }) => !earlier.has(key));
    for (const entry of earlier.values()) if (entry !== undefined) entries.push(entry);
    return entries.sort((left, right) => (left.key < right.key ? -1 : 1));
  }

  /** Drops the events up to and including `revision` from the history. */
  expireHistory(revision: number): void {
    const expired = this.#history.findLastIndex((event) => event.revision <= revision) + 1;
    if (expired > 0) this.#dropOldest(expired);
  }

  /** Adds a watcher for events from now on. Returns the function that removes it. */
  watch(watcher: CacheWatcher): () => void {
    this.#watchers.add(watcher);
    return () => this.#watchers.delete(watcher);
  }

  /** Adds an internal listener (RBAC, quota, custom resources). Unlike a watcher, it survives a cache reload. */
  subscribe(listener: (event: CacheEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  terminateWatchers(): void {
    const watchers = [...this.#watchers];
    this.#watchers.clear();
    for (const watcher of watchers) watcher.onBroken();
  }

  #notify(event: CacheEvent): void {
    for (const listener of this.#listeners) listener(event);
  }

  #appendToHistory(event: CacheEvent): void {
    this.#history.push(event);
    this.#historyWeight += weightOf(event);
    if (this.#historyWeight < historyLimit * 2) return;
    let dropped = 0;
    for (let weight = this.#historyWeight; weight > historyLimit; dropped++)
      weight -= weightOf(this.#history[dropped]!);
    this.#dropOldest(dropped);
  }

  #dropOldest(dropped: number): void {
    this.#historyFloor = this.#history[dropped - 1]?.revision ?? this.#historyFloor;
    for (const event of this.#history.splice(0, dropped)) this.#historyWeight -= weightOf(event);
  }
}

function weightOf({ previous }: CacheEvent): number {
  return Math.max(1, Math.floor((previous?.item.length ?? 0) / historyUnitBytes));
}
