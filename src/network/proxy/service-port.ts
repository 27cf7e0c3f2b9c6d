/**
 * Joins a Service and its EndpointSlices into one `ServicePort` per port, with its addresses and endpoints.
 * compile-rules.ts turns these into rules. Pure.
 */
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { grantedPorts, portName, sourceRangesOf } from "#kube/contracts/load-balancing.ts";
import { type IpFamily, familyOf } from "#kube/kinds/ip-families.ts";
import { costs } from "#network/nftables/budget.ts";
import { protocolOf } from "#network/state/objects.ts";
import type { EndpointSlice, Protocol, Service } from "#network/state/objects.ts";

export interface ServiceEndpoint {
  ip: string;
  port: number;
  /** True if the endpoint is on this node. */
  local: boolean;
}

export interface ServicePort {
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
  /** Usable endpoints anywhere in the cluster. */
  endpoints: ServiceEndpoint[];
  /**
   * Usable endpoints on this node. With a Local traffic policy, a terminating local endpoint is preferred to a ready
   * remote one.
   */
  localEndpoints: ServiceEndpoint[];
  /** Terminating endpoints that are still serving. Their existing flows are kept. */
  drainingEndpoints: ServiceEndpoint[];
}

export interface NodeView {
  name: string;
  /** Addresses of the other family are left out. */
  family: IpFamily;
  /** The node's topology.kubernetes.io/zone label. */
  zone?: string | undefined;
  /** Returns true if the address is on a node that this node cannot reach. */
  avoids?: (ip: string) => boolean;
}

interface Candidate extends ServiceEndpoint {
  ready: boolean;
  /** True if the endpoint is terminating but still serving. */
  draining: boolean;
  /** The endpoint's topology hints: `forNodes` and `forZones`. */
  nodes: string[];
  zones: string[];
}

/** Services with more endpoints get their own chains, because each shared endpoint index costs a map and a chain. */
export const sharedEndpointsMax = 32;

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
  const backendsOf = indexBackends(slices, node);
  return (spec.ports ?? []).map((port) => {
    const loadBalancerIPs = balancers.flatMap(({ ips, granted }) =>
      granted?.has(portName(port)) === false ? [] : ips,
    );
    return servicePort(
      service,
      { ...addresses, loadBalancerIPs },
      port,
      endpointsOf(backendsOf(port), node),
      node,
    );
  });
}

/** Returns the cost of the Service's rules, in the units of budget.ts. Takes linear time, unlike `servicePorts`. */
export function serviceCost(service: Service, slices: readonly EndpointSlice[], node: NodeView): number {
  if (clusterIpOf(service, node) === undefined) return 0;
  const spec = service.spec!;
  const addressCount = (spec.externalIPs?.length ?? 0) + (service.status?.loadBalancer?.ingress?.length ?? 0);
  const portCost = (1 + sourceRangesOf(service).length) * costs.rule + addressCount * costs.element;
  const endpointCost = spec.sessionAffinity === "ClientIP" ? costs.affinityEndpoint : costs.element;
  const backendsOf = indexBackends(slices, node);
  let cost = 0;
  for (const port of spec.ports ?? []) {
    const count = backendsOf(port).reduce((sum, { slice }) => sum + (slice.endpoints?.length ?? 0), 0);
    const hasOwnMap = addressCount > 0 || Boolean(port.nodePort) || count > sharedEndpointsMax;
    cost += portCost + count * endpointCost + (hasOwnMap ? costs.set : 0);
  }
  return cost;
}

/** Returns undefined if the Service has no rules in this family. */
function clusterIpOf(service: Service, node: NodeView): string | undefined {
  const { spec } = service;
  if (spec === undefined || spec.type === "ExternalName" || !isProxied(service)) return undefined;
  return addressesOf(node, [...(spec.clusterIPs ?? []), spec.clusterIP ?? ""])[0];
}

/** A slice that serves a Service port, and the port of its endpoints. */
interface Backend {
  slice: EndpointSlice;
  port: number;
}

function indexBackends(slices: readonly EndpointSlice[], { family }: NodeView): (port: Port) => Backend[] {
  const keyOf = ({ name, protocol }: Pick<Port, "name" | "protocol">) =>
    `${protocolOf(protocol)}/${name ?? ""}`;
  const backends = new Map<string, Backend[]>();
  for (const slice of slices.filter((each) => isProxied(each) && each.addressType === family))
    for (const each of slice.ports ?? []) {
      // The API accepts any number as the port of an EndpointSlice.
      const port = each.port ?? 0;
      if (port >= 1 && port <= 65_535) backends.getOrInsert(keyOf(each), []).push({ slice, port });
    }
  return (port) => backends.get(keyOf(port)) ?? [];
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

type Port = NonNullable<NonNullable<Service["spec"]>["ports"]>[number];

function servicePort(
  service: Service,
  addresses: Pick<ServicePort, "clusterIP" | "externalIPs" | "sourceRanges" | "loadBalancerIPs">,
  port: Port,
  candidates: Candidate[],
  node: NodeView,
): ServicePort {
  const spec = service.spec!;
  const protocol = protocolOf(port.protocol);
  const externallyReachable = spec.type === "NodePort" || spec.type === "LoadBalancer";
  const notAvoided = candidates.filter(({ ip }) => !node.avoids?.(ip));
  // A suspected node failure never removes the last usable endpoint.
  const reachable = usable(notAvoided).length > 0 ? notAvoided : candidates;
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
    endpoints: usable(reachable, (ready) => filterByHints(ready, node)).map(toEndpoint),
    localEndpoints: usable(candidates.filter((candidate) => candidate.local)).map(toEndpoint),
    drainingEndpoints: reachable.filter(({ draining }) => draining).map(toEndpoint),
  };
}

/**
 * Returns the ready endpoints. If there are none, returns all that are serving while they terminate, regardless of
 * hints.
 */
function usable(candidates: Candidate[], narrow = (ready: Candidate[]) => ready): Candidate[] {
  const ready = candidates.filter((candidate) => candidate.ready);
  return ready.length > 0 ? narrow(ready) : candidates.filter((candidate) => candidate.draining);
}

/**
 * Node hints take precedence over zone hints. Each kind applies only if every endpoint has it and at least one matches
 * this node.
 */
function filterByHints(candidates: Candidate[], { name, zone = "" }: NodeView): Candidate[] {
  const hintedFor = (kind: "nodes" | "zones", location: string): Candidate[] | undefined => {
    const near = candidates.filter((each) => each[kind].includes(location));
    return near.length > 0 && candidates.every((each) => each[kind].length > 0) ? near : undefined;
  };
  return hintedFor("nodes", name) ?? hintedFor("zones", zone) ?? candidates;
}

function toEndpoint({ ip, port, local }: Candidate): ServiceEndpoint {
  return { ip, port, local };
}

function endpointsOf(backends: readonly Backend[], node: NodeView): Candidate[] {
  const found = new Map<string, Candidate>();
  for (const { slice, port } of backends) {
    for (const endpoint of slice.endpoints ?? []) {
      const [ip] = addressesOf(node, endpoint.addresses.slice(0, 1));
      if (ip === undefined) continue;
      const ready = endpoint.conditions?.ready ?? true;
      const candidate: Candidate = {
        ip,
        port,
        local: endpoint.nodeName === node.name,
        ready,
        draining:
          !ready && (endpoint.conditions?.serving ?? true) && endpoint.conditions?.terminating === true,
        nodes: (endpoint.hints?.forNodes ?? []).map((hint) => hint.name),
        zones: (endpoint.hints?.forZones ?? []).map((hint) => hint.name),
      };
      // An endpoint that is moving between slices is listed in both. The ready entry wins.
      const known = found.get(`${ip}:${port}`);
      if (known === undefined || (!known.ready && ready)) found.set(`${ip}:${port}`, candidate);
    }
  }
  return [...found.values()].sort((a, b) => (a.ip < b.ip ? -1 : a.ip > b.ip ? 1 : a.port - b.port));
}

/**
 * Returns this family's addresses and CIDRs in canonical form. Any other text is dropped, because the result is
 * inserted into rules.
 */
function addressesOf({ family }: NodeView, texts: readonly string[]): string[] {
  return texts
    .map(canonicalAddress)
    .filter((text) => /^[\da-f.:]+(\/\d+)?$/.test(text) && familyOf(text) === family);
}
