/**
 * The watch cache of one resource: all its objects in key order, and the recent changes from which a watch can resume.
 * WatchHub feeds it in revision order, and reads are synchronous. The values of some resources may be evicted
 * (`../evictable.ts`). It does not depend on HTTP.
 */
import type { KeyValue, WatchEvent } from "#lib/backend/backend.ts";
import { assert } from "#lib/base/assert.ts";
import type { GroupResource } from "#lib/base/status.ts";
import { Entry } from "./entry.ts";
import type { ObjectCodec } from "./entry.ts";
import { EvictableEntry, residentOf } from "./evictable-entry.ts";
import type { ListedEntry } from "./evictable-entry.ts";
import { OrderedEntries } from "./ordered-entries.ts";
import { UnreadableObjects } from "./unreadable-objects.ts";
import type { ValueBudget } from "./value-budget.ts";

export interface CacheChange {
  type: "ADDED" | "MODIFIED" | "DELETED";
  /** The state after the change; for DELETED the last state. */
  entry: ListedEntry;
  previous: ListedEntry | undefined;
  revision: number;
}

/** A change with its values, as watchers receive it. */
export interface CacheEvent extends CacheChange {
  /** For DELETED, it has the revision of the deletion. */
  entry: Entry;
  previous: Entry | undefined;
  /** Encoded forms of the event, shared by all watchers while it is being dispatched. */
  frames: Map<string, Buffer> | undefined;
}

/** A stored object, or the reason why it cannot be decrypted. */
export type StoredState = ListedEntry | { key: string; failure: Error };

export interface Eviction {
  budget: ValueBudget;
  /** Tests the part of a key after the resource's prefix. */
  isEvictable(relativeKey: string): boolean;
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
  readonly #entries = new Map<string, ListedEntry>();
  readonly #ordered = new OrderedEntries();
  #history: CacheChange[] = [];
  /** The sum of `weightOf` over `#history`. */
  #historyWeight = 0;
  /** `#history` contains every event after this revision. */
  #historyFloor = 0;
  #lastChange = 0;
  /** The history does not show when an object could not be decrypted. */
  #wasUnreadable = false;
  readonly #watchers = new Set<CacheWatcher>();
  readonly #listeners = new Set<(change: CacheChange) => void>();
  readonly #eviction: Eviction | undefined;

  constructor(codec: ObjectCodec, keyPrefix: string, eviction?: Eviction) {
    this.#codec = codec;
    this.keyPrefix = keyPrefix;
    this.#eviction = eviction;
  }

  get codec(): ObjectCodec {
    return this.#codec;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Revision of the last change of any object of this resource that this cache has seen. */
  get lastChange(): number {
    return this.#lastChange;
  }

  /** For a key that is never evicted. */
  get(key: string): Entry | undefined {
    assert(!this.#isEvictable(key), "an evictable object must be read with `find`");
    return this.find(key) as Entry | undefined;
  }

  /** Like `scan`, for a resource that is never evicted. */
  list(namespace: string): readonly Entry[] {
    assert(this.#eviction === undefined, "an evictable resource must be listed with `scan`");
    return this.scan(namespace) as readonly Entry[];
  }

  find(key: string): ListedEntry | undefined {
    return this.#entries.get(key);
  }

  /** Returns the entries of one namespace ("" for all) in key order. The snapshot must not be modified. */
  scan(namespace: string): readonly ListedEntry[] {
    if (namespace === "") return this.#ordered.all();
    return this.#ordered.between(`${this.keyPrefix}${namespace}/`, `${this.keyPrefix}${namespace}0`);
  }

  /** Like `find`, but throws if the object cannot be decrypted, and delays its eviction. Use this for client requests. */
  findServed(key: string): ListedEntry | undefined {
    this.unreadable.check(key);
    const listed = this.find(key);
    if (listed instanceof EvictableEntry) listed.wasRequested = true;
    return listed;
  }

  /** Offers a value that was read from the datastore. It is ignored unless the entry is still current. */
  keep(listed: EvictableEntry, entry: Entry, condition: "evicting others" | "if there is space"): void {
    const budget = this.#eviction?.budget;
    if (this.find(listed.key) !== listed) return;
    if (condition === "evicting others" || budget?.hasSpaceFor(listed)) budget?.hold(listed, entry);
  }

  /** Converts a stored value without adding it. An evictable value stays only if `mayStay` is set and there is space. */
  createEntry(kv: KeyValue, codec: ObjectCodec, mayStay: boolean): ListedEntry {
    const entry = Entry.fromKeyValue(codec, this.keyPrefix, kv);
    if (!this.#isEvictable(kv.key)) return entry;
    const listed = new EvictableEntry(entry, codec, this.keyPrefix);
    if (mayStay && this.#eviction?.budget.hasSpaceFor(listed)) this.#hold(listed, entry);
    else this.#release(listed);
    return listed;
  }

  /** Throws if an object in the namespace ("" for all) cannot be decrypted. `name` limits the check to that name. */
  checkReadable(resource: GroupResource, namespace: string, name?: string): void {
    const prefix = namespace === "" ? this.keyPrefix : `${this.keyPrefix}${namespace}/`;
    this.unreadable.checkPrefix(resource, prefix, name);
  }

  /**
   * Replaces the contents with a full list at `revision`. Terminates all watchers, because they may have missed events.
   */
  replace(states: readonly StoredState[], revision: number, codec = this.#codec): void {
    const before = new Map(this.#entries);
    this.#codec = codec;
    this.#entries.clear();
    this.unreadable.clear();
    for (const state of states) {
      const isUnreadable = "failure" in state;
      if (isUnreadable) this.#wasUnreadable = this.unreadable.track(state);
      const entry = isUnreadable ? before.get(state.key) : state;
      if (entry !== undefined) this.#entries.set(state.key, entry);
    }
    for (const entry of before.values()) this.#release(entry);
    this.#ordered.replace(this.#entries.values());
    this.#breakHistory(revision);
    this.#notifyReplacement(before);
  }

  /** Terminates all watchers, and returns the cache's memory to the budget. */
  close(): void {
    this.#breakHistory(this.#lastChange);
    for (const entry of this.#entries.values())
      if (entry instanceof EvictableEntry) this.#eviction?.budget.release(entry);
  }

  #notifyReplacement(before: Map<string, ListedEntry>): void {
    if (this.#listeners.size === 0) return;
    for (const entry of this.#entries.values()) {
      const previous = before.get(entry.key);
      before.delete(entry.key);
      if (previous?.revision === entry.revision) continue;
      const type = previous === undefined ? "ADDED" : "MODIFIED";
      this.#notify({ type, entry, previous, revision: entry.revision });
    }
    for (const entry of before.values())
      this.#notify({ type: "DELETED", entry, previous: entry, revision: this.#historyFloor });
  }

  apply(event: WatchEvent): void {
    const { kv } = event;
    const previous = this.#entries.get(kv.key);
    if (previous !== undefined && previous.revision >= kv.modRevision) return;
    if (this.unreadable.track(kv)) {
      this.#wasUnreadable = true;
      return this.terminateWatchers();
    }
    const before = previous && previousValue(previous, event);
    const after = event.type === "put" ? Entry.fromKeyValue(this.#codec, this.keyPrefix, kv) : undefined;
    const entry = after === undefined ? previous : this.#put(after);
    if (entry === undefined) return;
    if (after === undefined) {
      this.#entries.delete(kv.key);
      this.#ordered.delete(kv.key);
    }
    const type = after === undefined ? "DELETED" : previous === undefined ? "ADDED" : "MODIFIED";
    const change: CacheChange = { type, entry, previous, revision: kv.modRevision };
    this.#lastChange = change.revision;
    if (previous !== undefined && before === undefined) {
      // Without the previous value, a watcher could not be told what was deleted or has left its selection.
      this.#breakHistory(change.revision);
      return this.#notify(change);
    }
    if (previous !== undefined) this.#hold(previous, before!);
    this.#appendToHistory(change);
    this.#notify(change);
    if (this.#watchers.size === 0) return;
    const live = eventOf({ ...change, entry: after ?? before!, previous: before });
    live.frames = new Map();
    for (const watcher of this.#watchers) watcher.onEvent(live);
    live.frames = undefined;
  }

  /**
   * Returns the changes after `revision`, or undefined unless the history has all of them with their values. The values
   * stay until the caller yields.
   */
  since(revision: number): CacheChange[] | undefined {
    const changes = this.#changesAfter(revision);
    return this.#eviction === undefined || changes?.every(hasValues) ? changes : undefined;
  }

  /**
   * Returns the entries with start <= key < end as they were at `revision`, by undoing the later changes. Returns
   * undefined if the history cannot tell.
   */
  rangeAt(revision: number, start: string, end: string): readonly ListedEntry[] | undefined {
    const later = this.#wasUnreadable ? undefined : this.#changesAfter(revision);
    if (later === undefined) return undefined;
    const earlier = new Map<string, ListedEntry | undefined>();
    for (const { entry, previous } of later)
      if (entry.key >= start && entry.key < end) earlier.getOrInsert(entry.key, previous);
    if (earlier.size === 0) return this.#ordered.between(start, end);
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
  subscribe(listener: (change: CacheChange) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  terminateWatchers(): void {
    const watchers = [...this.#watchers];
    this.#watchers.clear();
    for (const watcher of watchers) watcher.onBroken();
  }

  #notify(change: CacheChange): void {
    for (const listener of this.#listeners) listener(change);
  }

  #isEvictable(key: string): boolean {
    return this.#eviction?.isEvictable(key.slice(this.keyPrefix.length)) === true;
  }

  #put(entry: Entry): ListedEntry {
    const listed = this.#isEvictable(entry.key)
      ? new EvictableEntry(entry, this.#codec, this.keyPrefix)
      : entry;
    this.#entries.set(entry.key, listed);
    this.#ordered.put(listed);
    this.#hold(listed, entry);
    return listed;
  }

  #hold(listed: ListedEntry, entry: Entry): void {
    if (listed instanceof EvictableEntry) this.#eviction?.budget.hold(listed, entry);
  }

  /** Evicts the value, unless the entry is current. */
  #release(listed: ListedEntry | undefined): void {
    if (listed instanceof EvictableEntry && this.find(listed.key) !== listed)
      this.#eviction?.budget.release(listed);
  }

  #changesAfter(revision: number): CacheChange[] | undefined {
    if (revision < this.#historyFloor) return undefined;
    let start = this.#history.length;
    while (start > 0 && (this.#history[start - 1]?.revision ?? 0) > revision) start--;
    return this.#history.slice(start);
  }

  /** Ends the history and all watchers, because they may lack changes up to `revision`. */
  #breakHistory(revision: number): void {
    this.#dropOldest(this.#history.length);
    this.#historyFloor = revision;
    this.#lastChange = revision;
    this.terminateWatchers();
  }

  #appendToHistory(change: CacheChange): void {
    this.#history.push(change);
    this.#historyWeight += weightOf(change);
    if (this.#historyWeight < historyLimit * 2) return;
    let dropped = 0;
    for (let weight = this.#historyWeight; weight > historyLimit; dropped++)
      weight -= weightOf(this.#history[dropped]!);
    this.#dropOldest(dropped);
  }

  #dropOldest(dropped: number): void {
    this.#historyFloor = this.#history[dropped - 1]?.revision ?? this.#historyFloor;
    for (const change of this.#history.splice(0, dropped)) {
      this.#historyWeight -= weightOf(change);
      this.#release(change.previous);
    }
  }
}

/** The change must have its values. */
export function eventOf({ type, entry, previous, revision }: CacheChange): CacheEvent {
  const state = type === "DELETED" ? residentOf(entry).atRevision(revision) : residentOf(entry);
  return { type, entry: state, previous: previous && residentOf(previous), revision, frames: undefined };
}

function hasValues({ entry, previous = entry }: CacheChange): boolean {
  return entry.resident !== undefined && previous.resident !== undefined;
}

/** Takes an evicted value from the event. Returns undefined if it was compacted or cannot be decrypted. */
function previousValue(listed: ListedEntry, { previous }: WatchEvent): Entry | undefined {
  if (listed instanceof Entry || listed.resident !== undefined) return listed.resident;
  const isUsable = previous?.modRevision === listed.revision && previous.failure === undefined;
  return isUsable ? listed.entryFrom(previous) : undefined;
}

function weightOf({ previous }: CacheChange): number {
  return Math.max(1, Math.floor((previous?.sizeBytes ?? 0) / historyUnitBytes));
}
