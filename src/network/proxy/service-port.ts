/**
 * Joins a Service and its EndpointSlices into one `ServicePort` per port, with its addresses and endpoints.
 * compile-rules.ts turns these into rules. Pure.
 */
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { grantedPorts, portName, sourceRangesOf } from "#kube/contracts/load-balancing.ts";
import { costs } from "#network/nftables/budget.ts";
import { protocolOf } from "#network/state/objects.ts";
import type { EndpointSlice, Protocol, Service } from "#network/state/objects.ts";
import { EndpointGroups, addressesOf } from "./endpoint-groups.ts";
import type { NodeView, Port, PortEndpoints } from "./endpoint-groups.ts";

export interface ServicePort extends PortEndpoints {
  /** `namespace/service/protocol/port`, with the port's name, or its number if it has no name. */
  id: string;
  protocol: Protocol;
  port: number;
  clusterIP: string;
  /** The Service's `spec.externalIPs`. */
  externalIPs: string[];
  nodePort: number | undefined;
  /** The source CIDRs that may reach the load balancer addresses. An empty list allows all sources. */
  sourceRanges: string[];
  /** The load balancer addresses whose traffic arrives with its destination unchanged. */
  loadBalancerIPs: string[];
  internalLocal: boolean;
  externalLocal: boolean;
  affinitySeconds: number | undefined;
}

/** `slices` are the Service's EndpointSlices. The result does not depend on their order. */
export function servicePorts(
  service: Service,
  slices: readonly EndpointSlice[],
  node: NodeView,
): ServicePort[] {
  const clusterIP = clusterIpOf(service, node);
  if (clusterIP === undefined) return [];
  const spec = service.spec!;
  const ingress = spec.type === "LoadBalancer" ? (service.status?.loadBalancer?.ingress ?? []) : [];
  const addresses = {
    clusterIP,
    externalIPs: addressesOf(node, spec.externalIPs ?? []),
    sourceRanges: addressesOf(node, sourceRangesOf(service)),
  };
  const balancers = ingress
    .filter(({ ipMode }) => ipMode !== "Proxy")
    .map((each) => ({ ips: addressesOf(node, [each.ip ?? ""]), granted: grantedPorts(service, each) }));
  const groups = groupsOf(service, slices, node);
  return (spec.ports ?? []).map((port) => {
    const loadBalancerIPs = balancers.flatMap(({ ips, granted }) =>
      granted?.has(portName(port)) === false ? [] : ips,
    );
    return servicePort(service, { ...addresses, loadBalancerIPs, ...groups.endpointsOf(port) }, port);
  });
}

/** Returns the cost of the Service's rules, in the units of budget.ts. Reads no endpoint. */
export function serviceCost(service: Service, slices: readonly EndpointSlice[], node: NodeView): number {
  if (clusterIpOf(service, node) === undefined) return 0;
  const spec = service.spec!;
  const addressCount = (spec.externalIPs?.length ?? 0) + (service.status?.loadBalancer?.ingress?.length ?? 0);
  const portCost = (1 + sourceRangesOf(service).length) * costs.rule + addressCount * costs.element;
  return (spec.ports?.length ?? 0) * portCost + groupsOf(service, slices, node).cost;
}

/** Returns undefined if the Service has no rules in this family. */
function clusterIpOf(service: Service, node: NodeView): string | undefined {
  const { spec } = service;
  if (spec === undefined || spec.type === "ExternalName" || !isProxied(service)) return undefined;
  return addressesOf(node, [...(spec.clusterIPs ?? []), spec.clusterIP ?? ""])[0];
}

function groupsOf(service: Service, slices: readonly EndpointSlice[], node: NodeView): EndpointGroups {
  const own = slices.filter((each) => isProxied(each) && each.addressType === node.family);
  return new EndpointGroups(service, own, node);
}

/** An informer index function. Returns the "namespace/name" of the slice's Service, if it has one. */
export function serviceKeysOf({ metadata }: EndpointSlice): string[] {
  const name = metadata.labels?.["kubernetes.io/service-name"];
  return name === undefined ? [] : [`${metadata.namespace}/${name}`];
}

/** Returns the keys of the Services that have an endpoint for which the two predicates differ. */
export function servicesWithChangedReachability(
  wasAvoided: (ip: string) => boolean,
  isAvoided: (ip: string) => boolean,
  slices: readonly EndpointSlice[],
): string[] {
  const differs = (address = ""): boolean => {
    const ip = canonicalAddress(address);
    return wasAvoided(ip) !== isAvoided(ip);
  };
  return slices
    .filter(({ endpoints }) => endpoints?.some(({ addresses }) => differs(addresses[0])))
    .flatMap(serviceKeysOf);
}

/** Either label, whatever its value, hides a Service or an EndpointSlice from kube-proxy. */
function isProxied({ metadata: { labels } }: Service | EndpointSlice): boolean {
  return (
    labels?.["service.kubernetes.io/service-proxy-name"] === undefined &&
    labels?.["service.kubernetes.io/headless"] === undefined
  );
}

function servicePort(
  service: Service,
  addresses: Pick<ServicePort, "clusterIP" | "externalIPs" | "sourceRanges" | "loadBalancerIPs"> &
    PortEndpoints,
  port: Port,
): ServicePort {
  const spec = service.spec!;
  const protocol = protocolOf(port.protocol);
  const externallyReachable = spec.type === "NodePort" || spec.type === "LoadBalancer";
  return {
    id: `${service.metadata.namespace}/${service.metadata.name}/${protocol}/${port.name || port.port}`,
    protocol,
    port: port.port,
    ...addresses,
    nodePort: externallyReachable && port.nodePort ? port.nodePort : undefined,
    internalLocal: spec.internalTrafficPolicy === "Local",
    externalLocal: spec.externalTrafficPolicy === "Local",
    affinitySeconds:
      spec.sessionAffinity === "ClientIP"
        ? (spec.sessionAffinityConfig?.clientIP?.timeoutSeconds ?? 10_800)
        : undefined,
  };
}
