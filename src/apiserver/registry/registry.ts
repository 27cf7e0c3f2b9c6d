/**
 * The registry of served resources, by group and version, and their storage. Built-in kinds are registered at startup;
 * custom resources are added and removed at run time. All versions of a resource share one storage and one cache.
 */
import { assert } from "#lib/base/assert.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";
import type { Decoded } from "#kube/kinds/decode.ts";
import type { ExtensionResource } from "#kube/kinds/extension.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import type { Compare, Operation } from "#lib/backend/backend.ts";
import type { ConvertedEntries } from "./cache/converted-entries.ts";
import { ObjectCodec } from "./cache/entry.ts";
import type { EntryReader } from "./cache/entry-reader.ts";
import type { ResourceCache } from "./cache/resource-cache.ts";
import type { WatchHub } from "./cache/watch-hub.ts";
import { evictableKeys } from "./evictable.ts";
import type { GroupResource } from "#lib/base/status.ts";

/** Converts between a served version and a different storage version. */
export interface VersionConversion {
  /** Both methods may modify and return their argument. */
  fromStorage(object: KubeObject): KubeObject;
  toStorage(object: KubeObject): KubeObject;
}

export interface StoredResource {
  keyPrefix: string;
  codec: ObjectCodec;
  cache: ResourceCache;
}

/** One resource in one served version. */
export interface Resource {
  kind: AnyKind;
  groupResource: GroupResource;
  groupVersion: string;
  namespaced: boolean;
  /** Undefined for virtual resources, such as reviews, which are not stored. */
  stored: StoredResource | undefined;
  /**
   * True for custom resources. Their list items include kind and apiVersion, and unknown fields follow the CRD's rules.
   */
  custom: boolean;
  conversion: VersionConversion | undefined;
  /**
   * Set if a conversion webhook is used. Provides the stored objects in this version for lists, watches and responses.
   */
  converted: ConvertedEntries | undefined;
  /** `schema` and `decode` are set for custom resources. */
  schema: Schema | undefined;
  decode: ((value: Record<string, unknown>) => Decoded) | undefined;
  /**
   * Returns the allocations, such as a Service's addresses, to reserve in the object's transaction. Releases them if
   * `object` is undefined. For a custom resource, it returns only a condition.
   */
  companions:
    | ((object: KubeObject | undefined, old: KubeObject | undefined, dryRun?: boolean) => Companions)
    | undefined;
  /** True while the resource's CRD is being deleted. New objects are then rejected. */
  terminating: boolean;
  /** Set if another module computes the resource's objects. */
  extension: ExtensionResource | undefined;
}

export class ResourceRegistry {
  readonly #hub: WatchHub;
  readonly #resources = new Map<string, Resource>();
  /** Caches the results of `findAnyVersion` until the registry changes. */
  readonly #anyVersion = new Map<string, Resource>();
  readonly #stored = new Map<string, StoredResource>();
  readonly #listeners = new Set<(removed?: Resource) => void>();

  constructor(hub: WatchHub) {
    this.#hub = hub;
  }

  get reader(): EntryReader {
    return this.#hub.reader;
  }

  /** Returns the datastore key prefix of a resource, following upstream's etcd layout. */
  static keyPrefixOf(group: string, plural: string, custom: boolean): string {
    const special = specialPrefixes[group === "" ? plural : `${plural}.${group}`];
    if (special !== undefined) return special;
    return custom ? `/registry/${group}/${plural}/` : `/registry/${plural}/`;
  }

  /**
   * Registers a kind and returns its resource. `storage` is the kind of the storage version, and defaults to `kind`. If
   * the hub is already running, call this from `load`.
   */
  add(
    kind: AnyKind,
    options: {
      custom?: boolean;
      storage?: AnyKind;
      conversion?: VersionConversion | undefined;
      converted?: ConvertedEntries | undefined;
      /** Overrides the codec that is derived from the storage kind. */
      codec?: ObjectCodec;
      schema?: Schema | undefined;
      decode?: Resource["decode"];
      extension?: ExtensionResource;
    } = {},
  ): Resource {
    const custom = options.custom ?? false;
    const resource: Resource = {
      kind,
      groupResource: { group: kind.group, resource: kind.plural },
      groupVersion: kind.group === "" ? kind.version : `${kind.group}/${kind.version}`,
      namespaced: kind.namespaced,
      stored:
        kind.stored === false ? undefined : this.#storageOf(options.storage ?? kind, custom, options.codec),
      custom,
      conversion: options.conversion,
      converted: options.converted,
      schema: options.schema,
      decode: options.decode,
      companions: undefined,
      terminating: false,
      extension: options.extension,
    };
    this.#resources.set(keyOf(kind.group, kind.version, kind.plural), resource);
    this.#notifyChange();
    return resource;
  }

  /**
   * Reads a custom resource's objects with `codec`, and in the same tick calls `register` to add its versions. A new
   * resource is therefore never served without its objects. If the promise rejects, nothing has changed.
   */
  async load(kind: AnyKind, codec: ObjectCodec, register: () => void): Promise<void> {
    const stored = this.#storageOf(kind, true, codec);
    try {
      await this.#hub.load(stored.cache, codec, () => {
        stored.codec = codec;
        register();
      });
    } finally {
      this.#removeIfUnused(stored);
    }
  }

  remove(group: string, version: string, plural: string): void {
    const key = keyOf(group, version, plural);
    const resource = this.#resources.get(key);
    if (resource === undefined) return;
    this.#resources.delete(key);
    if (resource.stored !== undefined) this.#removeIfUnused(resource.stored);
    this.#notifyChange(resource);
  }

  find(group: string, version: string, plural: string): Resource | undefined {
    return this.#resources.get(keyOf(group, version, plural));
  }

  /** Finds a resource in any version. The preferred version is checked first. */
  findAnyVersion(group: string, plural: string): Resource | undefined {
    const key = keyOf(group, "", plural);
    const existing = this.#anyVersion.get(key);
    if (existing !== undefined) return existing;
    for (const resource of this.#resources.values()) {
      if (resource.kind.group !== group || resource.kind.plural !== plural) continue;
      this.#anyVersion.set(key, resource);
      return resource;
    }
    return undefined;
  }

  /** Returns a built-in resource that the server depends on. Asserts that it exists. */
  builtIn(group: string, plural: string): Resource {
    const resource = this.findAnyVersion(group, plural);
    assert(resource !== undefined, `built-in resource ${plural}.${group} must be registered`);
    return resource;
  }

  all(): Iterable<Resource> {
    return this.#resources.values();
  }

  /** Calls `listener` after each change to the served resources. It receives the resource if one was removed. */
  onChange(listener: (removed?: Resource) => void): void {
    this.#listeners.add(listener);
  }

  #storageOf(kind: AnyKind, custom: boolean, customCodec: ObjectCodec | undefined): StoredResource {
    const keyPrefix = ResourceRegistry.keyPrefixOf(kind.group, kind.plural, custom);
    const existing = this.#stored.get(keyPrefix);
    if (existing !== undefined) return existing;
    const codec = customCodec ?? new ObjectCodec(kind);
    const cache = this.#hub.addCache(codec, keyPrefix, evictableKeys(kind, custom));
    const stored = { keyPrefix, codec, cache };
    this.#stored.set(keyPrefix, stored);
    return stored;
  }

  #removeIfUnused(stored: StoredResource): void {
    if (this.#resources.values().some((each) => each.stored === stored)) return;
    this.#stored.delete(stored.keyPrefix);
    this.#hub.removeCache(stored.keyPrefix);
  }

  #notifyChange(removed?: Resource): void {
    this.#anyVersion.clear();
    for (const listener of this.#listeners) listener(removed);
  }
}

/** Resources whose upstream key prefix differs from /registry/<plural>/. */
const specialPrefixes: Readonly<Record<string, string>> = {
  nodes: "/registry/minions/",
  services: "/registry/services/specs/",
  endpoints: "/registry/services/endpoints/",
  replicationcontrollers: "/registry/controllers/",
  "ingresses.networking.k8s.io": "/registry/ingress/",
  "events.events.k8s.io": "/registry/events/",
  "customresourcedefinitions.apiextensions.k8s.io":
    "/registry/apiextensions.k8s.io/customresourcedefinitions/",
  "apiservices.apiregistration.k8s.io": "/registry/apiregistration.k8s.io/apiservices/",
};

function keyOf(group: string, version: string, plural: string): string {
  return `${group}/${version}/${plural}`;
}

/** Returns an object's datastore key. */
export function objectKey(stored: StoredResource, namespace: string, name: string): string {
  return namespace === "" ? stored.keyPrefix + name : `${stored.keyPrefix}${namespace}/${name}`;
}

/** Additional conditions and operations for the transaction that writes an object. */
export interface Companions {
  compare: Compare[];
  operations: Operation[];
}
