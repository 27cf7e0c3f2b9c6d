/**
 * Implements the cache that all controllers share during one term, with one informer per resource. Fields that no
 * controller reads are removed to save memory. An add-on whose controllers need other fields has a view of its own.
 */
import { createInformer, dropManagedFields } from "#kube/client/informer.ts";
import type { IndexedInformer, InformerOptions } from "#kube/client/informer.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { View } from "#control-plane/controllers/controller.ts";
import { viewIndexes } from "#control-plane/controllers/indexes.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import { copyOf } from "#kube/kinds/equality.ts";
import { apiVersionOf } from "#kube/kinds/object.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";

export type ChangeHandler = (
  resource: Resource,
  object: KubeObject | undefined,
  old: KubeObject | undefined,
) => void;

export interface SharedViewOptions {
  client: ApiClient;
  clock: Clock;
  random?: Random;
  logger: Logger;
  /** Selects the objects, fields and indexes to cache, in place of those that the built-in controllers need. */
  cachingOf?(
    resource: Resource,
  ): Pick<InformerOptions<KubeObject>, "labelSelector" | "transform" | "indexes">;
}

export class SharedView implements View {
  readonly #options: SharedViewOptions;
  readonly #informers = new Map<string, { resource: Resource; informer: IndexedInformer }>();
  readonly #handlers = new Map<string, Set<ChangeHandler>>();
  readonly #globalHandlers = new Set<ChangeHandler>();

  constructor(options: SharedViewOptions) {
    this.#options = options;
  }

  /** Starts the resource's informer if it is not running. Only the first call's `metadataOnly` takes effect. */
  ensure(resource: Resource, metadataOnly = false): void {
    const key = keyOf(resource);
    if (this.#informers.has(key)) return;
    const caching = this.#options.cachingOf?.(resource) ?? {
      indexes: viewIndexes,
      isMetadataOnly: metadataOnly,
      transform: metadataOnly ? (object: KubeObject) => onlyMetadata(resource, object) : stripUnusedFields,
    };
    const informer = createInformer({ ...this.#options, resource, ...caching });
    this.#informers.set(key, { resource, informer });
    const notify = (object: KubeObject | undefined, old: KubeObject | undefined): void => {
      for (const handler of this.#handlers.get(key) ?? []) handler(resource, object, old);
      for (const handler of this.#globalHandlers) handler(resource, object, old);
    };
    informer.onChange((object, old) => {
      if (object === undefined || old === undefined || object.metadata.uid === old.metadata.uid)
        return notify(object, old);
      // A relist or a write response can skip the deletion of a recreated object, so emit it here.
      notify(undefined, old);
      notify(object, undefined);
    });
  }

  /** Stops the informer of a resource that is no longer served. */
  drop(resource: Resource): void {
    const key = keyOf(resource);
    this.#informers.get(key)?.informer.stop();
    this.#informers.delete(key);
  }

  /** Returns a function that unsubscribes. */
  onChange(resource: Resource, handler: ChangeHandler): () => void {
    const handlers = this.#handlers.getOrInsert(keyOf(resource), new Set()).add(handler);
    return () => handlers.delete(handler);
  }

  onAnyChange(handler: ChangeHandler): () => void {
    this.#globalHandlers.add(handler);
    return () => this.#globalHandlers.delete(handler);
  }

  get isSynced(): boolean {
    return this.#informers.values().every(({ informer }) => informer.synced);
  }

  async whenSynced(resources: readonly Resource[]): Promise<void> {
    for (const each of resources) await this.#informers.get(keyOf(each))?.informer.whenSynced();
  }

  stop(): void {
    for (const { informer } of this.#informers.values()) informer.stop();
    this.#informers.clear();
  }

  resources(): readonly Resource[] {
    return [...this.#informers.values()].map((each) => each.resource);
  }

  get<T extends KubeObject>(
    resource: Resource<T>,
    namespace: string | undefined,
    name: string,
  ): T | undefined {
    const key = namespace === undefined || namespace === "" ? name : `${namespace}/${name}`;
    return this.#informer(resource).get(key);
  }

  list<T extends KubeObject>(resource: Resource<T>, namespace?: string): T[] {
    return this.#informer(resource).list(namespace);
  }

  byIndex<T extends KubeObject>(resource: Resource<T>, index: string, ...values: string[]): T[] {
    return this.#informer(resource).byIndex(index, ...values);
  }

  /** Stores the response to a write, so that plans see it before the watch event arrives. */
  apply(resource: Resource, object: KubeObject): void {
    this.#informers.get(keyOf(resource))?.informer.apply(copyOf(object));
  }

  forget(resource: Resource, object: KubeObject): void {
    this.#informers.get(keyOf(resource))?.informer.forget(object);
  }

  #informer<T extends KubeObject>(resource: Resource<T>): IndexedInformer<T> {
    const found = this.#informers.get(keyOf(resource));
    if (found === undefined) throw new Error(`no controller declared that it reads ${resource.plural}`);
    return found.informer as unknown as IndexedInformer<T>;
  }
}

export function keyOf(resource: Resource): string {
  return keys.getOrInsertComputed(resource, () => `${resource.group}/${resource.plural}`);
}

/** Keys are memoized because every cache lookup needs one. */
const keys = new WeakMap<Resource, string>();

const kindsWithoutStatus = new Set([
  "ConfigMap",
  "Secret",
  "ServiceAccount",
  "Endpoints",
  "EndpointSlice",
  "Event",
  "ControllerRevision",
  "ClusterRole",
  "ClusterTrustBundle",
  "Lease",
  "StorageClass",
  "CSIDriver",
  "CSINode",
  "PriorityClass",
  "LimitRange",
]);

const readConfigMaps = new Set([
  "kube-root-ca.crt",
  "cluster-info",
  "trivet-addons",
  "trivet-settings",
  "trivet-rebalance",
]);
const readSecretTypes = new Set(["kubernetes.io/service-account-token", "bootstrap.kubernetes.io/token"]);

/** Removes managedFields, and the large fields that no controller reads. */
function stripUnusedFields(object: KubeObject): KubeObject {
  dropManagedFields(object);
  const kind = object.kind ?? "";
  if (!kindsWithoutStatus.has(kind)) {
    object["spec"] ??= {};
    object["status"] ??= {};
  }
  if (kind === "ConfigMap" && !readConfigMaps.has(object.metadata.name ?? "")) dropData(object);
  if (kind === "CustomResourceDefinition") object["spec"] = {};
  if (kind === "Secret" && !readSecretTypes.has(String(object["type"]))) dropData(object);
  return object;
}

function dropData(object: KubeObject): void {
  delete object["data"];
  delete object["binaryData"];
  // `kubectl apply` stores a copy of the data here.
  delete object.metadata.annotations?.["kubectl.kubernetes.io/last-applied-configuration"];
}

const keptMetadata = [
  "name",
  "namespace",
  "uid",
  "resourceVersion",
  "ownerReferences",
  "finalizers",
  "creationTimestamp",
  "deletionTimestamp",
] as const;

/** Keeps the fields that garbage collection and deletion need. */
export function onlyMetadata(resource: Resource, { metadata }: KubeObject): KubeObject {
  const present = keptMetadata.filter((field) => metadata[field] !== undefined);
  return {
    apiVersion: apiVersionOf(resource),
    kind: resource.kind,
    metadata: Object.fromEntries(present.map((field) => [field, metadata[field]])),
  } as KubeObject;
}
