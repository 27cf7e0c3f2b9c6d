/** The Kubernetes objects that the network package reads, and their API resources. */
import type { ResourceName } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

export type { Namespace, Node, Pod, Service } from "#kube/kinds/types/core-v1.d.ts";
export type { EndpointSlice } from "#kube/kinds/types/discovery-v1.d.ts";
export type { NetworkPolicy } from "#kube/kinds/types/networking-v1.d.ts";

export type Protocol = "tcp" | "udp" | "sctp";

export const resources = {
  nodes: { group: "", version: "v1", plural: "nodes" },
  services: { group: "", version: "v1", plural: "services" },
  pods: { group: "", version: "v1", plural: "pods" },
  namespaces: { group: "", version: "v1", plural: "namespaces" },
  configMaps: { group: "", version: "v1", plural: "configmaps" },
  endpointSlices: { group: "discovery.k8s.io", version: "v1", plural: "endpointslices" },
  serviceCidrs: { group: "networking.k8s.io", version: "v1", plural: "servicecidrs" },
  ingressClasses: { group: "networking.k8s.io", version: "v1", plural: "ingressclasses" },
  networkPolicies: { group: "networking.k8s.io", version: "v1", plural: "networkpolicies" },
} as const satisfies Record<string, ResourceName>;

/** Returns the protocol of a Service or EndpointSlice port in nftables syntax. */
export function protocolOf(protocol: string | undefined): Protocol {
  return (protocol ?? "TCP").toLowerCase() as Protocol;
}

/** Sorts by creation time, in the same order on all nodes. Within one second, the name that sorts last comes first. */
export function oldestFirst({ metadata: a }: KubeObject, { metadata: b }: KubeObject): number {
  const compare = (left = "", right = "") => Number(left > right) - Number(left < right);
  return (
    compare(a.creationTimestamp ?? "", b.creationTimestamp ?? "") ||
    compare(b.namespace, a.namespace) ||
    compare(b.name, a.name)
  );
}
