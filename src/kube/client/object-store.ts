/**
 * The indexed cache of an informer. An update is ignored unless its resource version is newer than the cached one, so
 * watch events, lists and write responses may arrive in any order.
 */
import type { KubeObject } from "#kube/kinds/object.ts";

export type Indexers<T> = Readonly<Record<string, (object: T) => readonly string[]>>;

export function objectKey(object: KubeObject): string {
  const { namespace, name } = object.metadata;
  return namespace === undefined || namespace === "" ? (name ?? "") : `${namespace}/${name ?? ""}`;
}

const maxTombstones = 1000;

export class ObjectStore<T extends KubeObject> {
  readonly #indexers: Indexers<T>;
  readonly #notify: (object: T | undefined, old: T | undefined) => void;
  readonly #objects = new Map<string, T>();
  readonly #byNamespace = new Map<string, Map<string, T>>();
  readonly #indexes = new Map<string, Map<string, Map<string, T>>>();
  /**
   * The UIDs of deleted objects, newest last. They prevent a late write response or a stale event from resurrecting an
   * object. UIDs are never reused, so the set is limited only to save memory.
   */
  readonly #tombstones = new Set<string>();

  constructor(indexers: Indexers<T>, notify: (object: T | undefined, old: T | undefined) => void) {
    this.#indexers = indexers;
    this.#notify = notify;
    for (const name of Object.keys(indexers)) this.#indexes.set(name, new Map());
  }

  get size(): number {
    return this.#objects.size;
  }

  get(key: string): T | undefined {
    return this.#objects.get(key);
  }

  list(namespace?: string): T[] {
    if (namespace === undefined) return [...this.#objects.values()];
    return [...(this.#byNamespace.get(namespace)?.values() ?? [])];
  }

  /** Returns the objects that have all the values. The work depends only on the rarest one. */
  byIndex(index: string, ...values: string[]): T[] {
    const byValue = this.#indexes.get(index);
    if (byValue === undefined) throw new Error(`informer index ${index} does not exist`);
    const [rarest, ...others] = values
      .map((value) => byValue.get(value))
      .sort((a, b) => (a?.size ?? 0) - (b?.size ?? 0));
    if (rarest === undefined) return [];
    const found: T[] = [];
    for (const [key, object] of rarest) if (others.every((each) => each?.has(key))) found.push(object);
    return found;
  }

  put(object: T): void {
    const key = objectKey(object);
    const old = this.#objects.get(key);
    if (this.#tombstones.has(object.metadata.uid ?? "")) return;
    if (old !== undefined && version(old) >= version(object)) return;
    this.#objects.set(key, object);
    this.#index(key, object, old);
    this.#notify(object, old);
  }

  /** Applies a deletion reported by the server. It is final for this UID, whichever version is cached. */
  remove(object: T): void {
    this.#addTombstone(object.metadata.uid);
    const key = objectKey(object);
    const old = this.#objects.get(key);
    if (old === undefined) return;
    if (old.metadata.uid === object.metadata.uid || version(old) <= version(object)) this.#drop(key, old);
  }

  /** Applies a deletion made by this process before the server reports it. */
  markDeleted(object: T): void {
    const key = objectKey(object);
    const old = this.#objects.get(key);
    if (old === undefined || old.metadata.uid !== object.metadata.uid) return;
    this.#addTombstone(old.metadata.uid);
    this.#drop(key, old);
  }

  /** Replaces the contents with a list result, but keeps objects that are newer than the list. */
  replace(objects: readonly T[], listVersion: number): void {
    const listed = new Set(objects.map(objectKey));
    for (const [key, old] of this.#objects) {
      if (!listed.has(key) && version(old) <= listVersion) this.#drop(key, old);
    }
    for (const object of objects) this.put(object);
  }

  #addTombstone(uid: string | undefined): void {
    if (uid === undefined) return;
    this.#tombstones.add(uid);
    if (this.#tombstones.size > maxTombstones)
      this.#tombstones.delete(this.#tombstones.values().next().value!);
  }

  #drop(key: string, old: T): void {
    this.#objects.delete(key);
    this.#unindex(key, old);
    this.#notify(undefined, old);
  }

  /**
   * Replaces `old`, which has the same key, in all indexes. Most updates change no index value, and then no entry
   * moves.
   */
  #index(key: string, object: T, old: T | undefined): void {
    const { namespace } = object.metadata;
    if (namespace !== undefined) addToIndex(this.#byNamespace, namespace, key, object);
    for (const [name, values] of this.#indexes) {
      const current = this.#indexers[name]!(object);
      if (old !== undefined)
        for (const value of this.#indexers[name]!(old))
          if (!current.includes(value)) removeFromIndex(values, value, key);
      for (const value of current) addToIndex(values, value, key, object);
    }
  }

  #unindex(key: string, object: T): void {
    const { namespace } = object.metadata;
    if (namespace !== undefined) removeFromIndex(this.#byNamespace, namespace, key);
    for (const [name, values] of this.#indexes) {
      for (const value of this.#indexers[name]!(object)) removeFromIndex(values, value, key);
    }
  }
}

function version(object: KubeObject): number {
  return Number(object.metadata.resourceVersion ?? 0);
}

function addToIndex<T>(map: Map<string, Map<string, T>>, value: string, key: string, object: T): void {
  const members = map.get(value);
  if (members === undefined) map.set(value, new Map([[key, object]]));
  else members.set(key, object);
}

function removeFromIndex<T>(map: Map<string, Map<string, T>>, value: string, key: string): void {
  const members = map.get(value);
  if (members === undefined) return;
  members.delete(key);
  if (members.size === 0) map.delete(value);
}
