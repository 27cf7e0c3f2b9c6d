/**
 * Computes the VXLAN overlay from the Node objects. Each node has one VXLAN device, with a route, a neighbour entry and
 * an FDB entry for each peer. These are derived from the peer's pod CIDRs and InternalIP, so nodes publish nothing
 * else. The tunnel uses the IP family of the node addresses, and carries pod traffic of both families.
 */
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { type IpFamily, familyOf, ipFamilies, filterByFamily } from "#kube/kinds/ip-families.ts";
import { rangeOf } from "#kube/kinds/ip-ranges.ts";
import { formatCidr, formatIp, hostBitsOf, parseCidr, parseIp, addressBitLength } from "#kube/kinds/ip.ts";
import type { Cidr } from "#kube/kinds/ip.ts";
import type { Node } from "#network/state/objects.ts";

export const overlay = {
  device: "trivet-vxlan",
  bridge: "trivet0",
  /** Exists only while a single node is offline. */
  retainedAddressDevice: "trivet-node",
  /** Identifies the Service IPs that a node with an external CNI plugin has added to the loopback device. */
  loopbackMetric: 4047,
  vni: 116,
  port: 8472,
  /** The port of the failure detector's messages, inside the tunnel. */
  livenessPort: 8473,
} as const;

/** The outer headers of VXLAN: Ethernet 14, IP 20 or 40, UDP 8, VXLAN 8. */
export const vxlanOverheadBytes = { IPv4: 50, IPv6: 70 };
/** The kernel disables IPv6 on a device with a smaller MTU (RFC 8200). */
export const ipv6MtuMin = 1280;

export interface OverlaySelf {
  name: string;
  /** The address at which peers reach this node. It is not taken from the Node object, which may be stale. */
  nodeIP: string;
  /** The cluster's IP families, primary first. */
  families: readonly IpFamily[];
}

export interface Peer {
  name: string;
  /** The peer's VXLAN endpoint address. */
  nodeIP: string;
  /** The peer's InternalIPs, at most one per family. */
  hostIPs: string[];
  /** The tunnel IP of the peer's primary pod CIDR. */
  tunnelIP: string;
  mac: string;
  routes: { podCIDR: string; nextHop: string }[];
}

/** A node's pod CIDR of one family. */
export interface PodBlock {
  podCIDR: string;
  /** The address of the pod bridge, which is the pods' default gateway. */
  gatewayIP: string;
  prefixLength: number;
  /**
   * The VXLAN device's address: the first of an IPv4 CIDR, or the last of an IPv6 CIDR, whose first is the router
   * anycast address.
   */
  tunnelIP: string;
  /** The last address for pods, if the end of the CIDR is reserved. */
  lastPodIP?: string;
}

export interface Overlay {
  /** This node's pod CIDRs, in the order of the cluster's families. */
  blocks: PodBlock[];
  gatewayMac: string;
  nodeIP: string;
  /** The tunnel IP of the primary pod CIDR. */
  tunnelIP: string;
  mac: string;
  peers: Peer[];
}

/**
 * Returns undefined until this node has its primary pod CIDR. Peers are omitted until they have a pod CIDR and an
 * address.
 */
export function compileOverlay(nodes: readonly Node[], self: OverlaySelf): Overlay | undefined {
  const ownNode = nodes.find((node) => node.metadata.name === self.name);
  const blocks = ownNode === undefined ? [] : blocksOf(ownNode, self);
  const [first] = blocks;
  if (first === undefined) return undefined;
  const peers = nodes.flatMap((node) => (node === ownNode ? [] : (peerOf(node, self) ?? [])));
  return {
    blocks,
    gatewayMac: macOf(first, "gatewayIP"),
    nodeIP: self.nodeIP,
    tunnelIP: first.tunnelIP,
    mac: macOf(first, "tunnelIP"),
    peers: peers.sort((a, b) => (a.name < b.name ? -1 : 1)),
  };
}

/** Returns the sorted InternalIPs of all other nodes, including nodes without a pod CIDR. */
export function peerAddresses(nodes: readonly Node[], self: Pick<OverlaySelf, "name">): string[] {
  const others = nodes.filter(({ metadata }) => metadata.name !== self.name);
  return [...new Set(others.flatMap(internalIPsOf))].sort();
}

/**
 * Returns the addresses by which NetworkPolicies recognize a node's ingress proxy. They are routed to the node, but no
 * pod or device has them: the broadcast address of an IPv4 pod CIDR, and the router anycast address of an IPv6 one.
 */
export function ingressProxyAddresses(node: Node): string[] {
  return podCidrsOf(node)
    .map(rangeOf)
    .map(({ family, first, last }) => formatIp({ family, value: family === 4 ? last : first }));
}

function podCidrsOf({ spec }: Node): Cidr[] {
  return [spec?.podCIDR ?? "", ...(spec?.podCIDRs ?? [])].flatMap((each) => parseCidr(each) ?? []);
}

function peerOf(node: Node, self: OverlaySelf): Peer | undefined {
  const blocks = blocksOf(node, self);
  const hostIPs = internalIPsOf(node);
  const [nodeIP] = filterByFamily(familyOf(self.nodeIP), hostIPs);
  if (blocks[0] === undefined || nodeIP === undefined || nodeIP === self.nodeIP) return undefined;
  const mac = macOf(blocks[0], "tunnelIP");
  // The IPv6 next hop must be link-local. The kernel rejects any other address if a route of the host covers it.
  const linkLocal = canonicalAddress(mac.replace(/^.{6}(..):(..):(..):(..)$/, "fe80::74:$1$2:$3$4"));
  const routes = blocks.map(({ podCIDR, tunnelIP }) => ({
    podCIDR,
    nextHop: familyOf(podCIDR) === "IPv4" ? tunnelIP : linkLocal,
  }));
  return { name: node.metadata.name, nodeIP, hostIPs, tunnelIP: blocks[0].tunnelIP, mac, routes };
}

/** Returns an empty list if the node has no pod CIDR of the primary family. */
function blocksOf(node: Node, { families }: OverlaySelf): PodBlock[] {
  const cidrs = podCidrsOf(node);
  const found = families.map((family) => cidrs.find((block) => `IPv${block.family}` === family));
  if (found[0] === undefined) return [];
  return found.flatMap((block) => {
    if (block === undefined) return [];
    const addressAt = (index: bigint) =>
      formatIp({ ...block, value: block.value - hostBitsOf(block) + index });
    const size = 1n << BigInt(addressBitLength(block) - block.bits);
    const reserved =
      block.family === 4
        ? { tunnelIP: addressAt(0n) }
        : { tunnelIP: addressAt(size - 1n), lastPodIP: addressAt(size - 2n) };
    return { podCIDR: formatCidr(block), gatewayIP: addressAt(1n), prefixLength: block.bits, ...reserved };
  });
}

/** Addresses are validated, because the API accepts any text and every other node uses them in commands. */
function internalIPsOf(node: Node): string[] {
  const internal = (node.status?.addresses ?? [])
    .flatMap(({ type, address }) => (type === "InternalIP" && parseIp(address)) || [])
    .map(formatIp);
  return ipFamilies.flatMap((family) => filterByFamily(family, internal).slice(0, 1));
}

/**
 * Derives a locally administered unicast MAC from an IPv4 address or the end of an IPv6 prefix. It is unique if the pod
 * CIDRs are.
 */
function macOf(block: PodBlock, device: "gatewayIP" | "tunnelIP"): string {
  const { family, value } = parseIp(block[device])!;
  const number = family === 4 ? value : BigInt.asUintN(32, value >> BigInt(128 - block.prefixLength));
  const head = family === 6 && device === "gatewayIP" ? "0275" : "0274";
  return `${head}${number.toString(16).padStart(8, "0")}`.match(/../g)!.join(":");
}

/** The kernel's current entries for the VXLAN device. */
export interface OverlayState {
  routes: { dst: string; gateway: string | undefined }[];
  neighbours: { ip: string; mac: string }[];
  forwarding: { mac: string; nodeIP: string }[];
}

/** Returns the lines for `ip -batch` and `bridge -batch` that turn the actual state into the desired one. */
export function overlayCommands(desired: Overlay, actual: OverlayState): { ip: string[]; bridge: string[] } {
  const { device } = overlay;
  const ip: string[] = [];
  const bridge: string[] = [];
  const desiredRoutes = desired.peers.flatMap(({ routes }) => routes);
  const podCIDRs = new Set(desiredRoutes.map(({ podCIDR }) => podCIDR));
  const nextHops = new Set(desiredRoutes.map(({ nextHop }) => nextHop));
  const present = new Set([
    ...actual.routes.map(({ dst, gateway }) => `route ${dst} ${gateway}`),
    ...actual.neighbours.map((each) => `neigh ${each.ip} ${each.mac}`),
    ...actual.forwarding.map(({ mac, nodeIP }) => `fdb ${mac} ${nodeIP}`),
  ]);
  const peersByMac = new Map(desired.peers.map((peer) => [peer.mac, peer]));

  for (const { dst } of actual.routes) {
    if (!podCIDRs.has(dst)) ip.push(`route del ${dst} dev ${device}`);
  }
  for (const neighbour of actual.neighbours) {
    if (!nextHops.has(neighbour.ip)) ip.push(`neigh del ${neighbour.ip} dev ${device}`);
  }
  for (const { mac, nodeIP } of actual.forwarding) {
    // Delete the old entry first, because a MAC may have several destinations and `replace` would only add one.
    if (peersByMac.get(mac)?.nodeIP !== nodeIP)
      bridge.push(`fdb del ${mac} dev ${device} dst ${nodeIP} self`);
  }
  for (const peer of desired.peers) {
    if (!present.has(`fdb ${peer.mac} ${peer.nodeIP}`))
      bridge.push(`fdb append ${peer.mac} dev ${device} dst ${peer.nodeIP} self permanent`);
    for (const { podCIDR, nextHop } of peer.routes) {
      if (!present.has(`neigh ${nextHop} ${peer.mac}`))
        ip.push(`neigh replace ${nextHop} lladdr ${peer.mac} dev ${device} nud permanent`);
      const scope = familyOf(nextHop) === "IPv4" ? " onlink" : "";
      if (!present.has(`route ${podCIDR} ${nextHop}`))
        ip.push(`route replace ${podCIDR} via ${nextHop} dev ${device}${scope}`);
    }
  }
  return { ip, bridge };
}
