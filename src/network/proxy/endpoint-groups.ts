/**
 * Selects the endpoints of a Service's ports, in time that grows with the sum of both. Slices that give the ports the
 * same numbers form a group, whose endpoints are read and filtered once for all of its ports. A Service has several
 * groups per protocol only if a named target port differs between its pods. Pure.
 */
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { type IpFamily, familyOf } from "#kube/kinds/ip-families.ts";
import { costs } from "#network/nftables/budget.ts";
import { protocolOf } from "#network/state/objects.ts";
import type { EndpointSlice, Service } from "#network/state/objects.ts";

export interface NodeView {
  name: string;
  /** Addresses of the other family are left out. */
  family: IpFamily;
  /** The node's topology.kubernetes.io/zone label. */
  zone?: string | undefined;
  /** Returns true if the address is on a node that this node cannot reach. */
  avoids?: (ip: string) => boolean;
}

/** The endpoints at one port number. The pool is not empty. */
export interface Target {
  pool: Pool;
  port: number;
}

/** A selection of a group's endpoints. Ports with the same selection have the same object. */
export interface Pool {
  /** The addresses are sorted. */
  ips: readonly string[];
  /** The addresses on this node. */
  localIPs: readonly string[];
  /** True if the ports share the pool's rules. Otherwise, listing each pair of port and address is cheaper. */
  isShared: boolean;
  /** The number that the group gives its first port. It distinguishes host-network pods on one node. */
  firstPort: number;
}

export interface PortEndpoints {
  /** Usable endpoints anywhere in the cluster. */
  endpoints: Target[];
  /**
   * Usable endpoints on this node. With a Local traffic policy, a terminating local endpoint is preferred to a ready
   * remote one.
   */
  localEndpoints: Target[];
  /** Terminating endpoints that are still serving. Their existing flows are kept. */
  drainingEndpoints: Target[];
}

export type Port = NonNullable<NonNullable<Service["spec"]>["ports"]>[number];

interface Group {
  /** Pairs of an index into the Service's ports and the endpoints' number for that port, in the Service's order. */
  ports: [index: number, port: number][];
  slices: EndpointSlice[];
  /** The number of endpoints in the slices, whether they are usable or not. */
  size: number;
  candidates?: Candidate[];
  /** The pools by their traits. */
  pools: Map<string, Pool>;
}

type Candidate = ReturnType<typeof candidateOf>;
type Trait = Exclude<keyof Candidate, "ip">;

/** Services with more endpoints get their own chains, because each shared endpoint index costs a map and a chain. */
export const sharedEndpointsMax = 32;

/** See `#poolChain` in compile-endpoints.ts. */
const poolCopiesMax = 3;

export class EndpointGroups {
  /** The cost of the endpoints' rules and maps, in the units of budget.ts. */
  readonly cost: number;
  readonly #node: NodeView;
  /** The groups that serve each port, by the port's key. */
  readonly #backends = new Map<string, { group: Group; port: number }[]>();
  /** The groups whose pools are shared. */
  readonly #shared: ReadonlySet<Group>;

  /** The results do not depend on the order of `slices`. The constructor reads no endpoint. */
  constructor(service: Service, slices: readonly EndpointSlice[], node: NodeView) {
    const keys = (service.spec?.ports ?? []).map(keyOf);
    const groups = groupSlices(slices, new Map(keys.map((key, index) => [key, index])));
    for (const group of groups)
      for (const [index, port] of group.ports)
        this.#backends.getOrInsert(keys[index]!, []).push({ group, port });
    const costOf = groupCosts(service);
    const totalWith = (shared: ReadonlySet<Group>): number =>
      groups.reduce(
        (sum, group) => sum + costOf(group, shared.has(group)),
        this.#costOfMaps(service, shared),
      );
    const large = new Set(groups.filter((group) => costOf(group, true) < costOf(group, false)));
    this.#shared = large.size > 0 && totalWith(large) < totalWith(new Set()) ? large : new Set();
    this.#node = node;
    this.cost = totalWith(this.#shared);
  }

  endpointsOf(servicePort: Port): PortEndpoints {
    const backends = this.#backendsOf(servicePort);
    const select = (...traits: Trait[]): Target[] =>
      backends
        .map(({ group, port }) => ({ pool: this.#poolOf(group, traits), port }))
        .filter(({ pool }) => pool.ips.length > 0);
    const has = (...traits: Trait[]): boolean => select(...traits).length > 0;
    // A suspected node failure never removes the last usable endpoint.
    const scope: Trait[] = has("ready", "reachable") || has("draining", "reachable") ? ["reachable"] : [];
    // Each kind of hint applies only if every ready endpoint has it and at least one matches this node.
    const hint = (matches: Trait, lacks: Trait): Trait[] | undefined =>
      has("ready", ...scope, matches) && !has("ready", ...scope, lacks) ? [matches] : undefined;
    const hints = hint("forNode", "lacksNodeHint") ?? hint("forZone", "lacksZoneHint") ?? [];
    const drainingEndpoints = select("draining", ...scope);
    return {
      endpoints: has("ready", ...scope) ? select("ready", ...scope, ...hints) : drainingEndpoints,
      localEndpoints: select(has("ready", "local") ? "ready" : "draining", "local"),
      drainingEndpoints,
    };
  }

  #backendsOf(port: Port) {
    return this.#backends.get(keyOf(port)) ?? [];
  }

  #poolOf(group: Group, traits: readonly Trait[]): Pool {
    return group.pools.getOrInsertComputed(traits.join(), () => {
      group.candidates ??= candidatesOf(group.slices, this.#node);
      const members = group.candidates.filter((each) => traits.every((trait) => each[trait]));
      return {
        ips: members.map(({ ip }) => ip),
        localIPs: members.filter(({ local }) => local).map(({ ip }) => ip),
        isShared: this.#shared.has(group),
        firstPort: group.ports[0]![1],
      };
    });
  }

  /** A port has its own map unless its rules consist only of elements, or only of shared pools. */
  #costOfMaps({ spec, status }: Service, shared: ReadonlySet<Group>): number {
    const hasAddress = Boolean(spec?.externalIPs?.length || status?.loadBalancer?.ingress?.length);
    const withMap = (spec?.ports ?? []).filter((port) => {
      const groups = this.#backendsOf(port).map(({ group }) => group);
      const listed = groups.reduce((sum, group) => sum + (shared.has(group) ? 0 : group.size), 0);
      const listedMax = groups.some((group) => shared.has(group)) ? 0 : sharedEndpointsMax;
      return hasAddress || Boolean(port.nodePort) || listed > listedMax;
    });
    return withMap.length * costs.set;
  }
}

function groupCosts({ spec }: Service): (group: Group, isShared: boolean) => number {
  const hasAffinity = spec?.sessionAffinity === "ClientIP";
  const numbers = new Set(spec?.ports?.map(({ port }) => port));
  const hasConflict = spec?.ports?.some(
    ({ port, nodePort = port }) => nodePort !== port && numbers.has(nodePort),
  );
  return ({ ports, size }, isShared) => {
    const endpointsCost = size * (hasAffinity ? costs.affinityEndpoint : costs.element);
    if (!isShared) return ports.length * endpointsCost;
    // With affinity, each endpoint has a chain, and the kernel validates the path to it from each port.
    const portCost = costs.rule + (hasAffinity ? size * costs.element : 0);
    return (hasConflict ? poolCopiesMax : 1) * (endpointsCost + 2 * costs.set) + ports.length * portCost;
  };
}

/**
 * Returns this family's addresses and CIDRs in canonical form. Any other text is dropped, because the result is
 * inserted into rules.
 */
export function addressesOf({ family }: NodeView, texts: readonly string[]): string[] {
  return texts
    .map(canonicalAddress)
    .filter((text) => /^[\da-f.:]+(\/\d+)?$/.test(text) && familyOf(text) === family);
}

/**
 * Groups with fewer ports come first. Session affinity takes the first endpoint that knows the client, so a client
 * keeps its endpoint when it also uses a port that only newer pods have.
 */
function groupSlices(slices: readonly EndpointSlice[], indexes: ReadonlyMap<string, number>): Group[] {
  const groups = new Map<string, Group>();
  for (const slice of slices) {
    if (!slice.endpoints?.length) continue;
    const byProtocol = new Map<string, Group["ports"]>();
    for (const each of slice.ports ?? []) {
      const [index, port] = [indexes.get(keyOf(each)), each.port ?? 0];
      // The API accepts any number as the port of an EndpointSlice.
      if (index !== undefined && port >= 1 && port <= 65_535)
        byProtocol.getOrInsert(protocolOf(each.protocol), []).push([index, port]);
    }
    for (const ports of byProtocol.values()) {
      ports.sort(([a], [b]) => a - b);
      const group = groups.getOrInsert(ports.join(" "), { ports, slices: [], size: 0, pools: new Map() });
      group.slices.push(slice);
      group.size += slice.endpoints.length;
    }
  }
  return [...groups]
    .sort(([aKey, a], [bKey, b]) => a.ports.length - b.ports.length || (aKey < bKey ? -1 : 1))
    .map(([, group]) => group);
}

function keyOf({ name, protocol }: Pick<Port, "name" | "protocol">): string {
  return `${protocolOf(protocol)}/${name ?? ""}`;
}

function candidatesOf(slices: readonly EndpointSlice[], node: NodeView): Candidate[] {
  const found = new Map<string, Candidate>();
  for (const endpoint of slices.flatMap(({ endpoints }) => endpoints ?? [])) {
    const [ip] = addressesOf(node, endpoint.addresses.slice(0, 1));
    if (ip === undefined) continue;
    const [known, candidate] = [found.get(ip), candidateOf(ip, endpoint, node)];
    // An endpoint that is moving between slices is listed in both. The ready entry wins.
    if (known === undefined || (!known.ready && candidate.ready)) found.set(ip, candidate);
  }
  return [...found.values()].sort((a, b) => (a.ip < b.ip ? -1 : 1));
}

function candidateOf(
  ip: string,
  { conditions, hints, nodeName }: NonNullable<EndpointSlice["endpoints"]>[number],
  node: NodeView,
) {
  const ready = conditions?.ready ?? true;
  return {
    ip,
    ready,
    draining: !ready && (conditions?.serving ?? true) && conditions?.terminating === true,
    local: nodeName === node.name,
    reachable: !node.avoids?.(ip),
    forNode: hints?.forNodes?.some(({ name }) => name === node.name) === true,
    forZone: hints?.forZones?.some(({ name }) => name === (node.zone ?? "")) === true,
    lacksNodeHint: !hints?.forNodes?.length,
    lacksZoneHint: !hints?.forZones?.length,
  };
}
