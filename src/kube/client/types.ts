/**
 * Defines the interfaces that components use to access the API: a typed client over an HttpHandler (in-process, or
 * HTTPS with several endpoints), and informers. Pure code in the controllers, scheduler, kubelet and network modules
 * receives plain objects instead.
 */
import type { Int64 } from "#lib/base/exact-json.ts";
import type { KubeObject, Unsaved } from "#kube/kinds/object.ts";

/** A group, version and resource, from which the request path is built. */
export interface ResourceName {
  group: string;
  version: string;
  plural: string;
}

/** A descriptor from `kinds/resources.ts` also gives the type of its objects. */
export type TypedResource<T extends KubeObject> = ResourceName & { readonly object?: T };

export interface ListOptions {
  namespace?: string;
  labelSelector?: string;
  fieldSelector?: string;
  /** A page also ends at 4 MiB, so it can have fewer objects. */
  limit?: number;
  /** Lists only: the items may lack everything but their metadata, including their kind. */
  isMetadataOnly?: boolean;
  continue?: string;
  resourceVersion?: string;
  /** Watches only: the server ends the watch after this time. */
  timeoutSeconds?: number;
}

export interface WriteOptions {
  subresource?: string;
  fieldManager?: string;
  dryRun?: boolean;
  /** Rejects unknown fields, instead of dropping them. */
  isStrict?: boolean;
  /**
   * The write is rejected with Conflict unless the node's replica is the leader in this Raft term (header
   * "Trivet-Fence-Term").
   */
  fenceTerm?: number;
}

export type PatchType = "json" | "merge" | "strategic" | "apply";

export interface DeleteOptions {
  gracePeriodSeconds?: Int64;
  propagationPolicy?: "Orphan" | "Background" | "Foreground";
  preconditions?: { uid?: string; resourceVersion?: string };
  fenceTerm?: number;
}

export interface WatchEvent<T extends KubeObject = KubeObject> {
  type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK";
  object: T;
}

/** If the server returns an error Status, every method rejects with a StatusError. */
export interface Client {
  get<T extends KubeObject>(
    resource: TypedResource<T>,
    namespace: string | undefined,
    name: string,
  ): Promise<T>;
  list<T extends KubeObject>(
    resource: TypedResource<T>,
    options?: ListOptions,
  ): Promise<{ items: T[]; resourceVersion: string; continue?: string }>;
  create<T extends KubeObject>(
    resource: ResourceName,
    object: T | Unsaved<T>,
    options?: WriteOptions,
  ): Promise<T>;
  /** The name and namespace are taken from `object.metadata`. */
  update<T extends KubeObject>(resource: ResourceName, object: T, options?: WriteOptions): Promise<T>;
  patch<T extends KubeObject>(
    resource: TypedResource<T>,
    namespace: string | undefined,
    name: string,
    type: PatchType,
    patch: unknown,
    options?: WriteOptions & { force?: boolean },
  ): Promise<T>;
  /** Resolves with the object if it still exists because of a grace period or finalizers. */
  delete(
    resource: ResourceName,
    namespace: string | undefined,
    name: string,
    options?: DeleteOptions,
  ): Promise<KubeObject | void>;
  /** Posts to a subresource that takes a different kind, such as binding, eviction or token. */
  post<T extends KubeObject>(
    resource: ResourceName,
    namespace: string | undefined,
    name: string,
    subresource: string,
    body: KubeObject,
    options?: WriteOptions,
  ): Promise<T>;
  /** Ends when the server ends the watch; throws a StatusError for an ERROR event. */
  watch<T extends KubeObject>(
    resource: TypedResource<T>,
    options: ListOptions & { signal: AbortSignal },
  ): AsyncIterable<WatchEvent<T>>;
}

/** The full client. Only the garbage collector, the namespace controller and tools need its extra methods. */
export interface ApiClient extends Client {
  /** Deletes one page at a time, so that the deadline and the size of a response do not depend on the collection. */
  deleteCollection(
    resource: ResourceName,
    options?: Pick<ListOptions, "namespace" | "labelSelector" | "fieldSelector"> & DeleteOptions,
  ): Promise<void>;
  /** Gets any path, such as discovery, version or OpenAPI, and decodes the JSON response. Large integers are rounded. */
  getPath(path: string, options?: { query?: string; accept?: string }): Promise<unknown>;
}

/** A read-only cache of a set of objects, kept current by a watch. Tests freeze the cached objects. */
export interface Informer<T extends KubeObject = KubeObject> {
  /** `key` is "namespace/name", or "name" for cluster-scoped kinds. */
  get(key: string): T | undefined;
  list(namespace?: string): T[];
  /** True once the first list is complete. */
  readonly synced: boolean;
  whenSynced(): Promise<void>;
  /**
   * Handlers are called in order, after the cache has changed. `old` is undefined for an addition, and `object` for a
   * deletion. Returns a function that unsubscribes.
   */
  onChange(handler: (object: T | undefined, old: T | undefined) => void): () => void;
  stop(): void;
}
