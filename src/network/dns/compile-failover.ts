/**
 * Selects the nodes that answer this node's queries while its own DNS server holds no lease, and compiles the chains
 * that send the queries there. The chains are part of the Service table. See DESIGN.md. Pure.
 */
import { parseKubeletVersion } from "#lib/base/version.ts";
import { networkConditions } from "#kube/contracts/conditions.ts";
import { familyOf, filterByFamily, nthAddressInCidr, splitCidrs } from "#kube/kinds/ip-families.ts";
import { formatCidr, parseCidr } from "#kube/kinds/ip.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { baseChain } from "#network/nftables/ruleset.ts";
import type { Chain } from "#network/nftables/ruleset.ts";
import { peerAddresses } from "#network/overlay/compile-overlay.ts";
import { unroutableNodes } from "#network/overlay/pod-cidrs.ts";
import type { Node } from "#network/state/objects.ts";
import { dnsPort, priorities, serverPort, skipProxied } from "./compile-redirect.ts";

export interface FailoverNode {
  name: string;
  nodeIPs: readonly string[];
  /** One CIDR, or one per family. */
  clusterCidr: string;
  /** Without the overlay, nodes reach each other's servers at their node addresses. */
  hasExternalCni?: boolean;
}

/** All addresses are of the DNS Service's family. */
export interface DnsFailover {
  serviceIP: string;
  /** The address at which other nodes query this one through the overlay. */
  gatewayIP: string | undefined;
  peers: { ip: string; port: number }[];
  /** The statement that makes a peer's reply return through this node. */
  sourceNat: string;
  /** Undefined without the overlay, and without a peer. */
  relay?: Relay | undefined;
}

/** While this node's process is down, the queries of other nodes are passed on once. */
interface Relay {
  /** The first peer's own queries go to the second, if there is one. */
  firstPeerCIDR: string;
  /** The source addresses of queries that have been passed on. */
  gatewayIPs: string[];
}

const peersMax = 8;
/** Precedes the service proxy's masquerading. */
const sourceNatPriority = 95;

/** `avoids` returns true for an address on an unreachable node. */
export function planFailover(
  serviceIP: string,
  self: FailoverNode,
  nodes: readonly Node[],
  avoids: (ip: string) => boolean,
): DnsFailover {
  const family = familyOf(serviceIP);
  const inFamily = (texts: readonly string[]) => filterByFamily(family, texts)[0];
  const unroutable = unroutableNodes(self.hasExternalCni ? [] : nodes, self.clusterCidr);
  const gatewayOf = ({ metadata, spec }: Node): string | undefined => {
    const podCIDR = unroutable.has(metadata.name) ? undefined : inFamily(spec?.podCIDR ? [spec.podCIDR] : []);
    return podCIDR && nthAddressInCidr(podCIDR, 1);
  };
  const serverOf = (node: Node): DnsFailover["peers"] => {
    const [ip, port] = self.hasExternalCni
      ? [inFamily(peerAddresses([node], self)), serverPort]
      : [gatewayOf(node), dnsPort];
    return ip === undefined || avoids(ip) ? [] : [{ ip, port }];
  };
  // Each node takes those that follow it, which spreads the load in a large cluster.
  const position = ({ metadata: { name } }: Node) => `${name > self.name ? 0 : 1}${name}`;
  const peers = nodes
    .filter((node) => node.metadata.name !== self.name && servesDns(node))
    .sort((a, b) => (position(a) < position(b) ? -1 : 1))
    .values()
    .flatMap(serverOf)
    .take(peersMax)
    .toArray();
  if (self.hasExternalCni)
    return { serviceIP, gatewayIP: undefined, peers, sourceNat: `snat to ${inFamily(self.nodeIPs)}` };
  const own = nodes.find(({ metadata }) => metadata.name === self.name);
  const sourceNat = `${familySyntax[family].ip} saddr != ${inFamily(splitCidrs(self.clusterCidr))} masquerade`;
  const first = peers[0] && nodes.find((node) => gatewayOf(node) === peers[0]!.ip);
  const relay = first && {
    firstPeerCIDR: formatCidr(parseCidr(first.spec!.podCIDR!)!),
    gatewayIPs: nodes.flatMap((node) => gatewayOf(node) ?? []).sort(),
  };
  return { serviceIP, gatewayIP: own && gatewayOf(own), peers, sourceNat, relay };
}

/** Whether the Node runs Trivet, and nothing says that its DNS server is down. */
export function servesDns(node: Node): boolean {
  const { conditions = [], nodeInfo } = node.status ?? {};
  return (
    isReady(node) &&
    parseKubeletVersion(nodeInfo?.kubeletVersion) !== undefined &&
    !conditions.some(({ type }) => type === networkConditions.dns)
  );
}

export function compileFailover(failover: DnsFailover): Record<string, Chain> {
  const { serviceIP, gatewayIP, peers, sourceNat, relay } = failover;
  const { ip } = familySyntax[familyOf(serviceIP)];
  const toPort = `meta l4proto { tcp, udp } th dport ${dnsPort}`;
  const toThisNode = `${ip} daddr { ${[serviceIP].concat(gatewayIP ?? []).join(", ")} } ${toPort}`;
  const [nat, postrouting]: [string[], string[]] = [[], []];
  const translateSource = (destination: string, statement: string): void => {
    for (const protocol of ["tcp", "udp"])
      postrouting.push(
        `ct original ${ip} daddr ${destination} meta l4proto ${protocol} ct original proto-dst ${dnsPort} ct status dnat ${statement}`,
      );
  };
  if (peers.length > 0) {
    const choices = peers.map((peer, number) => `${number} : ${peer.ip} . ${peer.port}`);
    nat.push(
      `${ip} daddr ${serviceIP} ${toPort} dnat ${ip} to numgen random mod ${peers.length} map { ${choices.join(", ")} }`,
    );
    translateSource(serviceIP, sourceNat);
  }
  if (relay !== undefined && gatewayIP !== undefined) {
    const [first, second = first] = peers.map((peer) => peer.ip);
    const isFirstHop = `${ip} daddr ${gatewayIP} ${toPort} ${ip} saddr != { ${relay.gatewayIPs.join(", ")} }`;
    nat.push(
      `${isFirstHop} ${ip} saddr ${relay.firstPeerCIDR} dnat to ${second}`,
      `${isFirstHop} dnat to ${first}`,
    );
    translateSource(gatewayIP, `snat to ${gatewayIP}`);
  }
  // This rule changes nothing, but keeps host ports and other DNAT rules from taking the query.
  nat.push(`${toThisNode} dnat to ${ip} daddr`);
  return {
    "dns-prerouting": baseChain("nat", "prerouting", priorities.nat + 1, nat),
    "dns-output": baseChain("nat", "output", priorities.nat + 1, nat),
    "dns-postrouting": baseChain("nat", "postrouting", sourceNatPriority, postrouting),
    // A query that still has port 53 here would be refused, or would reach another DNS server of the host.
    "dns-input": baseChain("filter", "input", priorities.deliver + 1, [skipProxied, `${toThisNode} drop`]),
  };
}
