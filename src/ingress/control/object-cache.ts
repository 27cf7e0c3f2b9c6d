/**
 * Selects the objects from which the ingress controller computes its plan (the routing table and statuses). It caches
 * only the fields that the plan reads, such as a few keys of Secrets and ConfigMaps. Gateway API kinds are watched in a
 * version that their CRD serves, because users can replace or delete the CRDs at any time.
 */
import { SharedView } from "#control-plane/manager/shared-view.ts";
import type { SharedViewOptions } from "#control-plane/manager/shared-view.ts";
import type { NodeStatus, PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import { servingPorts } from "#kube/kinds/core/host-ports.ts";
import { apiVersionOf } from "#kube/kinds/object.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import type { CustomResourceDefinition } from "#kube/kinds/resources.ts";
import { endpointsManager } from "../names.ts";
import { nginxSettingKeys } from "../plan/settings.ts";
import { gatewayGroup } from "../plan/gateway-api.ts";
import { keyOf, namespaceOf } from "../plan/view.ts";
import type { DataKind, Kind, Objects } from "../plan/view.ts";
import { builtIn, gatewayKinds } from "./resources.ts";
import { validateGatewayObject } from "./validation.ts";

export type IngressDeps = Pick<SharedViewOptions, "client" | "clock" | "logger">;

/** A call without objects means that the kind's informer has synced, or that the kind is no longer served. */
export type OnChange = (kind: Kind, object?: KubeObject, old?: KubeObject) => void;

interface CrdVersions extends KubeObject {
  served: string[];
}

/** The cached keys of Secrets and ConfigMaps. The last three hold the add-on states and the load balancer pool. */
const cachedDataKeys =
  /^(tls\.crt|tls\.key|ca\.crt|auth|acme-.*|hostname-claims|ingress|loadbalancer|load-balancer-pool|loadBalancerPool)$/;

/** These kinds are needed only for an `auth-url` or ExternalName that points to a Service in another namespace. */
function isWatchedOnDemand(kind: string): kind is "Pod" | "NetworkPolicy" {
  return kind === "Pod" || kind === "NetworkPolicy";
}

export class ObjectCache {
  /** The leader's controllers read this view, and the results of their writes are applied to it. */
  readonly view: SharedView;
  readonly #deps: IngressDeps;
  readonly #onChange: OnChange;
  readonly #watched = new Map<Kind, Resource>();
  readonly #wholeObjects = new Map<string, IndexedInformer>();

  constructor({ client, clock, logger }: IngressDeps, onChange: OnChange) {
    this.#deps = { client, clock, logger };
    this.#onChange = onChange;
    this.view = new SharedView({ ...this.#deps, cachingOf });
    this.view.onAnyChange((resource, object, old) => {
      if (resource === customResourceDefinitions) this.#syncGatewayWatches();
      else onChange(resource.kind as Kind, object, old);
    });
    for (const resource of Object.values(builtIn))
      if (!isWatchedOnDemand(resource.kind)) this.#watch(resource);
    this.view.ensure(customResourceDefinitions);
    void this.view.whenSynced([customResourceDefinitions]).then(() => onChange("GatewayClass"));
  }

  /** True if all informers have synced. A table computed earlier would remove routes from running proxies. */
  get isSynced(): boolean {
    return this.view.isSynced && this.#wholeObjects.values().every(({ synced }) => synced);
  }

  /** `key` is "namespace/name", or "name". */
  get<K extends Kind>(kind: K, key: string): Objects[K] | undefined {
    const resource = this.#resourceOf(kind);
    return resource && (this.view.get(resource, undefined, key) as Objects[K] | undefined);
  }

  list(kind: Kind): KubeObject[] {
    const resource = this.#resourceOf(kind);
    return resource ? this.view.list(resource) : [];
  }

  /** Watches one object with all its keys, until `retainWhole` omits it. `isSynced` is false until it has been read. */
  watchWhole(kind: DataKind, target: KubeObject): IndexedInformer {
    return this.#wholeObjects.getOrInsertComputed(`${kind} ${keyOf(target)}`, () => {
      const informer = createInformer<KubeObject>({
        ...this.#deps,
        resource: builtIn[kind],
        namespace: namespaceOf(target),
        fieldSelector: `metadata.name=${target.metadata.name}`,
        transform: (object) => trimObject({ ...object, kind }, () => true),
      });
      informer.onChange((object, old) => this.#onChange(kind, object, old));
      void informer.whenSynced().then(() => this.#onChange(kind));
      return informer;
    });
  }

  retainWhole(used: ReadonlySet<IndexedInformer>): void {
    for (const [key, informer] of this.#wholeObjects) {
      if (used.has(informer)) continue;
      informer.stop();
      this.#wholeObjects.delete(key);
    }
  }

  stop(): void {
    this.retainWhole(new Set());
    this.#watched.clear();
    this.view.stop();
  }

  /** May start to watch the kind. `isSynced` is then false until the new informer has synced. */
  #resourceOf(kind: Kind): Resource | undefined {
    if (isWatchedOnDemand(kind) && !this.#watched.has(kind)) this.#watch(builtIn[kind]);
    return this.#watched.get(kind);
  }

  #syncGatewayWatches(): void {
    for (const [name, { plural, versions }] of Object.entries(gatewayKinds)) {
      const [kind, watched] = [name as Kind, this.#watched.get(name as Kind)];
      const crd = this.view.get(customResourceDefinitions, undefined, `${plural}.${gatewayGroup}`);
      const version = versions.find((each) => (crd as CrdVersions | undefined)?.served.includes(each));
      if (version === watched?.version) continue;
      if (watched) this.view.drop(watched);
      this.#watched.delete(kind);
      if (version === undefined) this.#onChange(kind);
      else this.#watch({ group: gatewayGroup, version, plural, kind, namespaced: kind !== "GatewayClass" });
    }
  }

  #watch(resource: Resource): void {
    const kind = resource.kind as Kind;
    this.#watched.set(kind, resource);
    this.view.ensure(resource);
    void this.view.whenSynced([resource]).then(() => this.#onChange(kind));
  }
}

const cachingOf: NonNullable<SharedViewOptions["cachingOf"]> = (resource) => {
  if (resource === customResourceDefinitions) return { transform: servedVersions };
  const [apiVersion, kind] = [apiVersionOf(resource), resource.kind];
  return {
    transform: (object) => trimObject({ ...object, apiVersion, kind }),
    ...(kind === "Endpoints" && { labelSelector: `${endpointsManager.label}=${endpointsManager.value}` }),
    ...(kind === "EndpointSlice" && { indexes: { service: (slice) => [serviceOf(slice)] } }),
  };
};

export function serviceOf(slice: KubeObject): string {
  return `${namespaceOf(slice)}/${slice.metadata.labels?.["kubernetes.io/service-name"]}`;
}

function isCachedKey(key: string): boolean {
  return cachedDataKeys.test(key) || nginxSettingKeys.includes(key);
}

function trimObject(object: KubeObject, keepsKey = isCachedKey): KubeObject {
  const { kind, metadata } = object;
  delete metadata.managedFields;
  delete metadata.annotations?.["kubectl.kubernetes.io/last-applied-configuration"];
  if (Object.hasOwn(gatewayKinds, kind ?? ""))
    return validateGatewayObject(kind as keyof typeof gatewayKinds, object);
  if (kind === "Pod") {
    const { annotations: _annotations, ownerReferences: _owners, ...kept } = metadata;
    const containers = [{ name: "", ports: servingPorts(object["spec"] as PodSpec) }];
    return { kind, metadata: kept, spec: { containers } };
  }
  if (kind === "Node") {
    const { addresses, conditions = [] } = (object["status"] ?? {}) as NodeStatus;
    const ready = conditions
      .filter(({ type }) => type === "Ready")
      .map(({ type, status }) => ({ type, status }));
    return { kind, metadata, status: { addresses, conditions: ready } };
  }
  if (kind !== "Secret" && kind !== "ConfigMap") return object;
  const data = Object.entries((object["data"] ?? {}) as Record<string, string>)
    .filter(([key]) => keepsKey(key))
    .map(([key, value]) => [key, kind === "Secret" ? Buffer.from(value, "base64").toString() : value]);
  return { kind, metadata, data: Object.fromEntries(data) };
}

function servedVersions({ metadata, spec, status }: KubeObject): CrdVersions {
  const { versions } = spec as CustomResourceDefinition["spec"];
  const { conditions } = (status as CustomResourceDefinition["status"]) ?? {};
  const isEstablished = conditions?.some((each) => each.type === "Established" && each.status === "True");
  const { name = "", uid = "", resourceVersion = "" } = metadata;
  const served = isEstablished ? versions.filter((each) => each.served).map((each) => each.name) : [];
  return { metadata: { name, uid, resourceVersion }, served };
}
