/**
 * Defines the controller interface. A controller declares triggers, which map object changes to work queue keys, and a
 * `plan` generator, which reconciles one key by yielding actions.
 *
 * The control loop executes each action and resumes the generator with the result, or throws the error into it. A plan
 * that throws is retried later. The view reflects a plan's own writes immediately. Plans perform no I/O, read no clock
 * and use no random numbers.
 */
import { hasReason } from "#lib/base/errors.ts";
import type { StatusReason } from "#lib/base/errors.ts";
import type { KubeObject, Resource, Unsaved } from "#kube/kinds/object.ts";

/** A read-only cache of API objects, like upstream's listers. Returned objects are shared and must not be mutated. */
export interface View {
  get<T extends KubeObject>(
    resource: Resource<T>,
    namespace: string | undefined,
    name: string,
  ): T | undefined;
  list<T extends KubeObject>(resource: Resource<T>, namespace?: string): T[];
  /** Returns all cached resources. The list changes as CRDs are added and removed. */
  resources(): readonly Resource[];
  /** Returns the objects that have all the values in one of the indexes in `viewIndexes`. */
  byIndex<T extends KubeObject>(resource: Resource<T>, index: string, ...values: string[]): T[];
}

export type Action =
  | { type: "get"; resource: Resource; namespace: string | undefined; name: string; subresource?: string }
  | {
      type: "list";
      resource: Resource;
      namespace: string | undefined;
      labelSelector?: string;
      isMetadataOnly?: true;
    }
  /** Reads one page of a resource in all namespaces, and returns a `Page`. */
  | ({ type: "listPage"; resource: Resource } & PageRequest)
  /** Reads a raw API path, and returns the response body. */
  | { type: "getPath"; path: string; query: Readonly<Record<string, string>> }
  | { type: "create"; resource: Resource; object: KubeObject }
  /** Fails with Conflict if the object's resourceVersion is stale. */
  | { type: "update"; resource: Resource; object: KubeObject; subresource?: string }
  | {
      type: "patch";
      resource: Resource;
      namespace: string | undefined;
      name: string;
      patchType: "merge" | "strategic" | "json" | "apply";
      patch: unknown;
      subresource?: string;
      fieldManager?: string;
    }
  | {
      type: "delete";
      resource: Resource;
      object: KubeObject;
      propagation?: "Orphan" | "Background" | "Foreground";
      gracePeriodSeconds?: number;
      /** An optional precondition. The UID is always a precondition. */
      resourceVersion?: string;
    }
  | { type: "deleteCollection"; resource: Resource; namespace: string }
  | {
      type: "post";
      resource: Resource;
      namespace: string | undefined;
      name: string;
      subresource: string;
      body: KubeObject;
    }
  /** Parses a PEM-encoded PKCS #10 request, and returns its `CertificateSubject`. */
  | { type: "readCertificateRequest"; pem: string }
  /** Signs the request with the cluster CA, keeping its subject, and returns the certificate as PEM. */
  | { type: "signCertificate"; pem: string; usages: readonly string[]; validSeconds: number }
  /** Returns the encoded SHA-256 of the text, or its HMAC if `key` is set. */
  | { type: "digest"; text: string; key?: string; encoding: "hex" | "base64url" }
  /** Type-checks the expressions of a ValidatingAdmissionPolicy, and returns `ExpressionWarning[]`. */
  | { type: "checkPolicyTypes"; policy: KubeObject }
  /** Returns a `Discovery` of all currently served resources, including custom resources. */
  | { type: "discover" }
  /** Connects to the TCP ports in parallel, and returns a `PortProbeResult` for each. */
  | { type: "probePorts"; targets: readonly PortTarget[] }
  | { type: "event"; object: KubeObject; eventType: "Normal" | "Warning"; reason: string; message: string }
  | { type: "requeueAfter"; delayMs: number; isRetry?: true };

export interface PageRequest {
  limit: number;
  /** Omitted or empty for the first page. */
  continue?: string;
  isMetadataOnly?: true;
}

export interface Page {
  items: KubeObject[];
  resourceVersion: string;
  /** The token of the next page, if there is one. */
  next: string | undefined;
  /** The number of objects on later pages, or 0 if the server does not report it. */
  remaining: number;
}

export interface PortTarget {
  address: string;
  port: number;
}

/** "accepted" means that the kernel completed the handshake, but no process responded. */
export type PortProbeResult = "answered" | "accepted" | "refused" | "unreachable";

/** The subject and SANs of a certificate request. */
export interface CertificateSubject {
  commonName: string;
  organizations: readonly string[];
  dnsNames: readonly string[];
  ipAddresses: readonly string[];
  emailAddresses: readonly string[];
  uris: readonly string[];
}

export type Plan<R = void> = Generator<Action, R, unknown>;

export interface DiscoveredResource extends Resource {
  verbs: readonly string[];
  hasScale: boolean;
}

export interface Discovery {
  resources: readonly DiscoveredResource[];
  /** The error for each aggregated group version ("metrics.k8s.io/v1beta1") whose discovery failed. */
  failures: Readonly<Record<string, string>>;
}

export interface Trigger<T extends KubeObject = KubeObject> {
  resource: Resource<T>;
  /** Returns the keys to enqueue. It is called with both the old and the new state of a changed object. */
  keys(object: T, view: View): Iterable<string>;
  /** Filters changes. `object` is undefined for a deletion, and `old` is undefined for an addition. */
  when?(object: T | undefined, old: T | undefined): boolean;
  /** Delays the enqueue, so that changes within this time are batched. Default 0. */
  delayMs?: number;
}

export interface Controller {
  /** The name of the corresponding upstream controller. */
  name: string;
  /** The source component of the controller's events, as upstream reports it. Defaults to `name`. */
  eventSource?: string;
  triggers: readonly Trigger[];
  /** Keys that are enqueued once whenever this node becomes the leader. */
  initialKeys?: readonly string[];
  /** Subscribes to changes outside the API. Returns a function that unsubscribes. */
  subscribe?(enqueue: (key: string, delayMs?: number) => void, view: View): (() => void) | undefined;
  /** Resources that `plan` reads besides those of its triggers. */
  reads?: readonly Resource[];
  /** Resources that `plan` writes. */
  writes: readonly Resource[];
  /**
   * A trigger for every resource that can be listed and deleted, including custom resources. If it is set, the view
   * caches at least the metadata of all such resources.
   */
  allResources?: {
    keys(
      resource: Resource,
      object: KubeObject | undefined,
      old: KubeObject | undefined,
      view: View,
    ): Iterable<string>;
  };
  /**
   * Workers for each lane of the work queue; default 1. Plans of different keys can therefore always overlap.
   * Keys that compete for a resource need a precondition on the write, or must reserve it before they yield.
   */
  concurrency?: number;
  /**
   * The minimum interval between two plans for the same key. Use it for plans that read many objects, hundreds of which
   * may change together. Default 0.
   */
  cooldownMs?: number;
  /**
   * Stretches the cooldown while requests are slow: to at most one second after a write, and ten after a list. A busy
   * server otherwise spreads a burst over more cooldowns, and gets even more requests.
   */
  batchesUnderLoad?: true;
  /** The retry delay after a failed plan, which doubles with each failure. Defaults to the work queue's backoff. */
  backoff?: { backoffFirstMs: number; backoffLimitMs: number };
  /** `nowMs` is wall time, for timestamps. `monotonicMs` never jumps, but is only meaningful within this process. */
  plan(view: View, key: string, nowMs: number, monotonicMs: number): Plan;
}

/** Creates a trigger. The object type is erased, so that triggers for different kinds fit in one list. */
export function on<T extends KubeObject>(
  resource: Resource<T>,
  keys: (object: T, view: View) => Iterable<string>,
  when?: (object: T | undefined, old: T | undefined) => boolean,
): Trigger {
  return { resource, keys, ...(when === undefined ? {} : { when }) };
}

export function keyOf(object: KubeObject): string {
  const { namespace, name } = object.metadata;
  return namespace === undefined || namespace === "" ? (name ?? "") : `${namespace}/${name ?? ""}`;
}

export function splitKey(key: string): { namespace: string; name: string } {
  const slash = key.indexOf("/");
  return slash < 0
    ? { namespace: "", name: key }
    : { namespace: key.slice(0, slash), name: key.slice(slash + 1) };
}

export function self(object: KubeObject): string[] {
  return [keyOf(object)];
}

/** A trigger filter that ignores updates. */
export function isAddOrDelete(object: KubeObject | undefined, old: KubeObject | undefined): boolean {
  return object === undefined || old === undefined;
}

/** Returns all currently served resources, including custom resources. */
export function* discover(): Plan<Discovery> {
  return (yield { type: "discover" }) as Discovery;
}

export function* get<T extends KubeObject>(
  resource: Resource<T>,
  namespace: string | undefined,
  name: string,
): Plan<T> {
  return (yield { type: "get", resource, namespace, name }) as T;
}

/** Reads an object from the API server, bypassing the cache. Returns undefined if it does not exist. */
export function* find<T extends KubeObject>(
  resource: Resource<T>,
  namespace: string | undefined,
  name: string,
): Plan<T | undefined> {
  return yield* ignoreNotFound(get(resource, namespace, name));
}

/** Runs the steps. Returns undefined if they fail for one of the reasons. */
export function* ignoring<T>(reasons: readonly StatusReason[], steps: Plan<T>): Plan<T | undefined> {
  try {
    return yield* steps;
  } catch (error) {
    if (hasReason(error, ...reasons)) return undefined;
    throw error;
  }
}

export function ignoreNotFound<T>(steps: Plan<T>): Plan<T | undefined> {
  return ignoring(["NotFound"], steps);
}

export function* list<T extends KubeObject>(
  resource: Resource<T>,
  namespace: string | undefined,
  labelSelector?: string,
): Plan<T[]> {
  return (yield {
    type: "list",
    resource,
    namespace,
    ...(labelSelector === undefined ? {} : { labelSelector }),
  }) as T[];
}

/** Lists objects of any size. They have only their identity, owners, finalizers and timestamps. */
export function* listMetadata(resource: Resource, namespace: string | undefined): Plan<KubeObject[]> {
  return (yield { type: "list", resource, namespace, isMetadataOnly: true }) as KubeObject[];
}

export function* listPage(resource: Resource, request: PageRequest): Plan<Page> {
  return (yield { type: "listPage", resource, ...request }) as Page;
}

export function* create<T extends KubeObject>(resource: Resource<T>, object: Unsaved<T>): Plan<T> {
  return (yield { type: "create", resource, object }) as T;
}

export function* update<T extends KubeObject>(resource: Resource<T>, object: T): Plan<T> {
  return (yield { type: "update", resource, object }) as T;
}

export function* updateStatus<T extends KubeObject>(resource: Resource<T>, object: T): Plan<T> {
  return (yield { type: "update", resource, object, subresource: "status" }) as T;
}

export function* patch<T extends KubeObject>(
  resource: Resource<T>,
  object: KubeObject,
  patchType: "merge" | "strategic" | "json" | "apply",
  body: unknown,
  subresource?: string,
): Plan<T> {
  return (yield {
    type: "patch",
    resource,
    namespace: object.metadata.namespace,
    name: object.metadata.name ?? "",
    patchType,
    patch: body,
    ...(subresource === undefined ? {} : { subresource }),
  }) as T;
}

export function* remove(
  resource: Resource,
  object: KubeObject,
  options: {
    propagation?: "Orphan" | "Background" | "Foreground";
    gracePeriodSeconds?: number;
    resourceVersion?: string;
  } = {},
): Plan {
  yield { type: "delete", resource, object, ...options };
}

export function* record(
  object: KubeObject,
  eventType: "Normal" | "Warning",
  reason: string,
  message: string,
): Plan {
  yield { type: "event", object, eventType, reason, message };
}

export function* digest(text: string, encoding: "hex" | "base64url", key?: string): Plan<string> {
  return (yield { type: "digest", text, encoding, ...(key === undefined ? {} : { key }) }) as string;
}

export function* probePorts(targets: readonly PortTarget[]): Plan<PortProbeResult[]> {
  return (yield { type: "probePorts", targets }) as PortProbeResult[];
}

export function* requeueAfter(delayMs: number): Plan {
  yield { type: "requeueAfter", delayMs: Math.max(delayMs, 1) };
}

/** Like `requeueAfter`, for a key that is stuck. It waits with the failing keys and delays no others. */
export function* retryAfter(delayMs: number): Plan {
  yield { type: "requeueAfter", delayMs: Math.max(delayMs, 1), isRetry: true };
}

/** Polls for a change that no trigger reports. The delay grows with the object's age, like upstream's backoff. */
export function* requeueWithAgeBackoff({ metadata }: KubeObject, nowMs: number, maxMs = 1_000_000): Plan {
  const ageMs = nowMs - Date.parse(metadata.creationTimestamp ?? "");
  yield* requeueAfter(Math.min(Math.max(ageMs || 0, 1000), maxMs));
}
