/** Watches the objects from which the names are planned. A Gateway API kind is watched while its CRD is served. */
import type { AddonContext } from "#addons/manager/addon.ts";
import { equalJson } from "#lib/base/json.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import type { TypedResource } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Node, Service } from "#kube/kinds/types/core-v1.d.ts";
import type { Ingress } from "#kube/kinds/types/networking-v1.d.ts";
import { gatewayGroup } from "./requests.ts";
import type { Sources } from "./requests.ts";

type Deps = Pick<AddonContext, "client" | "clock" | "logger">;

interface ServedCrd extends KubeObject {
  version?: string | undefined;
}

const gatewayPlurals = {
  Gateway: "gateways",
  HTTPRoute: "httproutes",
  GRPCRoute: "grpcroutes",
  TLSRoute: "tlsroutes",
};

export class SourceWatch {
  readonly services: IndexedInformer<Service>;
  readonly #deps: Deps;
  readonly #onChange: () => void;
  readonly #ingresses: IndexedInformer<Ingress>;
  readonly #nodes: IndexedInformer<Node>;
  readonly #crds: IndexedInformer<ServedCrd>;
  readonly #gatewayKinds = new Map<string, { version: string; informer: IndexedInformer }>();

  constructor({ client, clock, logger }: Deps, onChange: () => void) {
    this.#deps = { client, clock, logger };
    this.#onChange = onChange;
    this.services = this.#watch<Service>(resources.services, withKind("v1", "Service"));
    this.#ingresses = this.#watch<Ingress>(resources.ingresses, withKind("networking.k8s.io/v1", "Ingress"));
    this.#nodes = this.#watch<Node>(resources.nodes, slimNode);
    const { group, version, plural } = resources.customResourceDefinitions;
    this.#crds = this.#watch<ServedCrd>({ group, version, plural }, servedVersion);
  }

  /** Returns undefined until all informers have synced, because a plan would withdraw the missing names. */
  read(): (Sources & { nodes: Node[] }) | undefined {
    this.#syncGatewayKinds();
    if (!this.#informers().every(({ synced }) => synced)) return undefined;
    const objects = [...this.#gatewayKinds.values()].flatMap(({ informer }) => informer.list());
    return {
      services: this.services.list(),
      ingresses: this.#ingresses.list(),
      nodes: this.#nodes.list(),
      gateways: objects.filter(({ kind }) => kind === "Gateway"),
      routes: objects.filter(({ kind }) => kind !== "Gateway"),
    };
  }

  stop(): void {
    for (const informer of this.#informers()) informer.stop();
  }

  #informers(): Pick<IndexedInformer, "synced" | "stop">[] {
    const gatewayKinds = this.#gatewayKinds.values().map(({ informer }) => informer);
    return [this.services, this.#ingresses, this.#nodes, this.#crds, ...gatewayKinds];
  }

  #syncGatewayKinds(): void {
    for (const [kind, plural] of Object.entries(gatewayPlurals)) {
      const version = this.#crds.get(`${plural}.${gatewayGroup}`)?.version;
      const current = this.#gatewayKinds.get(kind);
      if (version === current?.version) continue;
      current?.informer.stop();
      this.#gatewayKinds.delete(kind);
      if (version === undefined) continue;
      const resource = { group: gatewayGroup, version, plural };
      const informer = this.#watch<KubeObject>(resource, withKind(`${gatewayGroup}/${version}`, kind));
      this.#gatewayKinds.set(kind, { version, informer });
    }
  }

  #watch<T extends KubeObject>(resource: TypedResource<T>, transform: (object: T) => T): IndexedInformer<T> {
    const informer = createInformer<T>({ ...this.#deps, resource, transform });
    const content = (object?: T) =>
      object && { ...object, metadata: { ...object.metadata, resourceVersion: "" } };
    informer.onChange((object, old) => {
      if (!equalJson(content(object), content(old))) this.#onChange();
    });
    // `whenSynced` rejects only when the informer is stopped.
    informer.whenSynced().then(this.#onChange, () => {});
    return informer;
  }
}

/** The items of a list have no kind, which events need. */
function withKind<T extends KubeObject>(apiVersion: string, kind: string): (object: T) => T {
  return (object) => {
    delete object.metadata.managedFields;
    return { ...object, apiVersion, kind };
  };
}

/** Drops the heartbeats, so that they cause no new plan. */
function slimNode(node: Node): Node {
  delete node.metadata.managedFields;
  const conditions = [{ type: "Ready", status: isReady(node) ? "True" : "False" }];
  return { metadata: node.metadata, status: { conditions, addresses: node.status?.addresses ?? [] } };
}

function servedVersion(object: KubeObject): ServedCrd {
  const { metadata, spec, status } = object as resources.CustomResourceDefinition;
  const isEstablished = status?.conditions?.some(
    (each) => each.type === "Established" && each.status === "True",
  );
  const { name, uid, resourceVersion = "" } = metadata;
  const version = isEstablished ? spec.versions.find(({ served }) => served)?.name : undefined;
  return { metadata: { name, uid, resourceVersion }, version };
}
