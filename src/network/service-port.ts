/**
 * What the proxy must know of one port of one Service: where clients reach it and which endpoints answer.
 * Joins Services and EndpointSlices; the rules themselves are made in compile-rules.ts. Pure.
 */
import { canonicalAddress } from "#kinds/canonical-address.ts";
import { protocolOf } from "./objects.ts";
import type { EndpointSlice, Protocol, Service } from "./objects.ts";

export interface ServiceEndpoint {
  ip: string;
  port: number;
  /** On this node. */
  local: boolean;
}

export interface ServicePort {
  /** `namespace/service/protocol/port`, the port by name or, without one, by number. */
  id: string;
  protocol: Protocol;
  port: number;
  clusterIP: string;
  /** External addresses: externalIPs, and load balancer addresses whose traffic arrives unchanged. */
  externalIPs: string[];
  nodePort: number | undefined;
  /** Sources that load balancer addresses accept; empty for all. */
  sourceRanges: string[];
  loadBalancerIPs: string[];
  internalLocal: boolean;
  externalLocal: boolean;
  affinitySeconds: number | undefined;
  /** Usable endpoints anywhere in the cluster. */
  endpoints: ServiceEndpoint[];
  /** Usable endpoints on this node: with a Local traffic policy a terminating one here beats a ready one elsewhere. */
  localEndpoints: ServiceEndpoint[];
}

export interface NodeView {
  name: string;
  /** Label topology.kubernetes.io/zone. */
  zone?: string;
  /** The address is on a machine that does not answer this node. */
  avoids?: (ip: string) => boolean;
}

interface Candidate extends ServiceEndpoint {
  ready: boolean;
  serving: boolean;
  /** Whose traffic it is meant for. */
  nodes: string[];
  zones: string[];
}

/** Sorted by id, so that equal inputs in any order compile to equal rules. Only IPv4. */
export function servicePorts(
  services: readonly Service[],
  slices: readonly EndpointSlice[],
  node: NodeView,
): ServicePort[] {
  const slicesOf = groupByService(slices.filter(isProxied));
  const ports: ServicePort[] = [];
  for (const service of services.filter(isProxied)) {
    const clusterIP = ipv4ClusterIP(service);
    if (clusterIP === undefined) continue;
    const namespacedName = `${service.metadata.namespace}/${service.metadata.name}`;
    for (const port of service.spec?.ports ?? []) {
      const candidates = endpointsOf(slicesOf.get(namespacedName) ?? [], port.name, port.protocol, node);
      ports.push(servicePort(service, namespacedName, clusterIP, port, candidates, node));
    }
  }
  return ports.sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0));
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
  namespacedName: string,
  clusterIP: string,
  port: Port,
  candidates: Candidate[],
  node: NodeView,
): ServicePort {
  const spec = service.spec!;
  const protocol = protocolOf(port.protocol);
  const externallyReachable = spec.type === "NodePort" || spec.type === "LoadBalancer";
  const loadBalancerIPs =
    spec.type === "LoadBalancer"
      ? (service.status?.loadBalancer?.ingress ?? [])
          .filter((ingress) => ingress.ip !== undefined && ingress.ipMode !== "Proxy")
          .map((ingress) => canonicalAddress(ingress.ip!))
          .filter(isIPv4)
      : [];
  return {
    id: `${namespacedName}/${protocol}/${port.name || port.port}`,
    protocol,
    port: port.port,
    clusterIP,
    externalIPs: (spec.externalIPs ?? []).map(canonicalAddress).filter(isIPv4),
    nodePort: externallyReachable && port.nodePort ? port.nodePort : undefined,
    sourceRanges: (spec.loadBalancerSourceRanges ?? [])
      .map((range) => canonicalAddress(range.trim()))
      .filter(isIPv4),
    loadBalancerIPs,
    internalLocal: spec.internalTrafficPolicy === "Local",
    externalLocal: spec.externalTrafficPolicy === "Local",
    affinitySeconds:
      spec.sessionAffinity === "ClientIP"
        ? (spec.sessionAffinityConfig?.clientIP?.timeoutSeconds ?? 10_800)
        : undefined,
    endpoints: nearest(usableFrom(node, candidates), node).map(bare),
    localEndpoints: usable(candidates.filter((candidate) => candidate.local)).map(bare),
  };
}

/** Suspicion alone never takes the last endpoint away. */
function usableFrom({ avoids }: NodeView, candidates: Candidate[]): Candidate[] {
  const answering = usable(candidates.filter(({ ip }) => !avoids?.(ip)));
  return answering.length > 0 ? answering : usable(candidates);
}

/** Ready ones; if there are none, those that still serve while they terminate. */
function usable(candidates: Candidate[]): Candidate[] {
  const ready = candidates.filter((candidate) => candidate.ready);
  return ready.length > 0 ? ready : candidates.filter((candidate) => candidate.serving);
}

/** Hints for nodes go before those for zones. Each sort counts only if every endpoint has it and one names this place. */
function nearest(candidates: Candidate[], { name, zone = "" }: NodeView): Candidate[] {
  const hintedFor = (sort: "nodes" | "zones", place: string): Candidate[] | undefined => {
    const near = candidates.filter((each) => each[sort].includes(place));
    return near.length > 0 && candidates.every((each) => each[sort].length > 0) ? near : undefined;
  };
  return hintedFor("nodes", name) ?? hintedFor("zones", zone) ?? candidates;
}

function bare({ ip, port, local }: Candidate): ServiceEndpoint {
  return { ip, port, local };
}

function endpointsOf(
  slices: EndpointSlice[],
  portName: string | undefined,
  protocol: string | undefined,
  node: NodeView,
): Candidate[] {
  const found = new Map<string, Candidate>();
  for (const slice of slices) {
    const port = slice.ports?.find(
      (candidate) =>
        (candidate.name ?? "") === (portName ?? "") &&
        protocolOf(candidate.protocol) === protocolOf(protocol),
    )?.port;
    if (port === undefined || slice.addressType !== "IPv4") continue;
    for (const endpoint of slice.endpoints ?? []) {
      const ip = canonicalAddress(endpoint.addresses[0] ?? "");
      if (!isIPv4(ip)) continue;
      const ready = endpoint.conditions?.ready ?? true;
      const candidate: Candidate = {
        ip,
        port,
        local: endpoint.nodeName === node.name,
        ready,
        serving: endpoint.conditions?.serving ?? ready,
        nodes: (endpoint.hints?.forNodes ?? []).map((hint) => hint.name),
        zones: (endpoint.hints?.forZones ?? []).map((hint) => hint.name),
      };
      // While an endpoint moves between slices it is in both: the better news counts.
      const known = found.get(`${ip}:${port}`);
      if (known === undefined || (!known.ready && ready)) found.set(`${ip}:${port}`, candidate);
    }
  }
  return [...found.values()].sort((a, b) => (a.ip < b.ip ? -1 : a.ip > b.ip ? 1 : a.port - b.port));
}

function groupByService(slices: readonly EndpointSlice[]): Map<string, EndpointSlice[]> {
  const groups = new Map<string, EndpointSlice[]>();
  for (const slice of slices) {
    const service = slice.metadata.labels?.["kubernetes.io/service-name"];
    if (service === undefined) continue;
    const key = `${slice.metadata.namespace}/${service}`;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [slice]);
    else group.push(slice);
  }
  return groups;
}

/** Undefined for headless Services, ExternalName, and those without an IPv4 address. */
function ipv4ClusterIP(service: Service): string | undefined {
  const spec = service.spec;
  if (spec === undefined || spec.type === "ExternalName") return undefined;
  return [...(spec.clusterIPs ?? []), spec.clusterIP ?? ""].map(canonicalAddress).find(isIPv4);
}

function isIPv4(address: string): boolean {
  return /^\d+\.\d+\.\d+\.\d+(\/\d+)?$/.test(address);
}
