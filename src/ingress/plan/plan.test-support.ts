/**
 * Computes the ingress controller's output (a plan: the routing table and statuses) from a list of objects, and
 * provides common test objects. Every cluster has the Service `a/web`.
 */
import { hash } from "node:crypto";
import type { KubeObject } from "#kube/kinds/object.ts";
import { controllerName } from "../names.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Frame } from "./model.ts";
import { plan } from "./plan.ts";
import type { Plan } from "./plan.ts";
import { keyOf } from "./view.ts";
import type { View } from "./view.ts";
import { frameIn } from "./model.ts";

export function planOf(...objects: KubeObject[]): Plan {
  return planAfter(undefined, ...objects);
}

/** Objects are listed in the order given. Every slice belongs to every Service, and a `tls.crt` lists hostnames. */
export function planAfter(last: Pick<Plan, "seniority"> | undefined, ...objects: KubeObject[]): Plan {
  const all = [
    { kind: "IngressClass", metadata: { name: "c" }, spec: { controller: controllerName } },
    web,
    ...objects,
  ];
  const byKind = Map.groupBy(all, ({ kind }) => kind);
  const list = (kind: string) => (byKind.get(kind) ?? []) as never[];
  const view: View = {
    list,
    get: (kind, key) => list(kind).find((each) => keyOf(each) === key),
    dataOf: (kind, key) => view.get(kind, key)?.data,
    slicesOf: () => list("EndpointSlice"),
    keyPairOf: ({ data }) => ({ chain: "chain", key: "key", hostnames: data?.["tls.crt"]?.split(" ") ?? [] }),
    trustAnchorsIn: (text) => text || undefined,
    publicCaBundle: () => "",
    digest: (text) => hash("sha256", text).slice(0, 8),
    isReserved: () => false,
    acmeThumbprint: () => "thumbprint",
  };
  return plan(view, { seniority: last?.seniority ?? new Map() });
}

export const web = {
  kind: "Service",
  metadata: { namespace: "a", name: "web" },
  spec: { ipFamilies: ["IPv6", "IPv4"], ports: [{ port: 80 }] },
};

export const gatewayClass = { kind: "GatewayClass", metadata: { name: "c" }, spec: { controllerName } };

export function gateway(namespace: string, ...listeners: object[]): KubeObject {
  const defaults = { port: 80, protocol: "HTTP", allowedRoutes: { namespaces: { from: "All" } } };
  const spec = {
    gatewayClassName: "c",
    listeners: listeners.map((each, index) => ({ name: `l${index}`, ...defaults, ...each })),
  };
  return { kind: "Gateway", metadata: { namespace, name: "gw" }, spec };
}

export function route(kind: string, namespace: string, hostnames: string[]): KubeObject {
  const parentRefs = [{ group: gatewayGroup, kind: "Gateway", namespace: "a", name: "gw" }];
  const backendRefs = [{ group: "", kind: "Service", namespace: "a", name: "web", port: 80, weight: 1 }];
  return {
    kind,
    metadata: { namespace, name: "r" },
    spec: { parentRefs, hostnames, rules: [{ backendRefs }] },
  };
}

export function frameOf({ table }: Plan): Frame {
  return frameIn(table);
}
