/**
 * Compiles the fixed part of the Service table: the base chains, and the maps in which they look up packets. Pure.
 *
 * nat/prerouting and nat/output perform DNAT. The later filter hooks reject Service traffic that was not translated.
 * nat/postrouting masquerades a connection if its replies would otherwise not return through this node.
 */
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { compileFailover } from "#network/dns/compile-failover.ts";
import type { DnsFailover } from "#network/dns/compile-failover.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { dropRefusals } from "#network/nftables/drop-refusals.ts";
import { baseChain, emptyRuleset, masqueradeMark } from "#network/nftables/ruleset.ts";
import type { Chain, Collection, Ruleset } from "#network/nftables/ruleset.ts";
import type { NodeView } from "./endpoint-groups.ts";

/** A node's configuration for one IP family. All addresses are of that family. */
export interface ProxyNode extends NodeView {
  nodeIP?: string | undefined;
  /** Pod addresses of the whole cluster. */
  clusterCidr: string;
  /** Packets from devices with these name prefixes come from pods, whatever their source address. */
  podDevicePrefixes?: readonly string[];
  serviceCidr: string;
  /** The cluster IP of the `kubernetes` Service, which exists in the primary family only. */
  apiServiceIP?: string | undefined;
  /** The additional ServiceCIDRs. */
  addedRanges?: readonly string[] | undefined;
  /** The Service IPs that this node serves directly, such as that of the DNS Service. They are never translated. */
  ownServiceIPs: readonly string[];
  dnsFailover?: DnsFailover | undefined;
  /** Also serves NodePorts on 127.0.0.1. The kernel has no equivalent for ::1. */
  localhostNodePorts?: boolean | undefined;
  /** TCP ports of this node that only pods and these nodes may connect to. */
  closed?: { ports: readonly number[]; nodeIPs: readonly string[] } | undefined;
}

export function serviceTable(family: IpFamily): string {
  return `${familySyntax[family].ip} trivet-services`;
}

export const setMark = `meta mark set meta mark or ${masqueradeMark}`;

const apiServicePort = 443;

/**
 * Precedes iptables' nat table (-100), in which a host port matches every local address. At equal priority, the newer
 * table would win, and a pod could capture a NodePort or a load balancer's address (CVE-2019-9946).
 */
const dnatPriority = -101;

const lookups = [
  "service-ips",
  "node-ports",
  "refused-ips",
  "refused-node-ports",
  "guarded-ips",
  "hairpins",
] as const;

/** Each of these maps has a chain for the Services that would add too many elements to it. */
export const overflowChains = { "service-ips": "wide-services", "refused-ips": "wide-refusals" } as const;

export type Lookup = (typeof lookups)[number];

export function emptyLookup(name: Lookup, family: IpFamily): Collection {
  const { addressType } = familySyntax[family];
  const elements = new Map<string, string>();
  if (name === "hairpins")
    return { type: "set", declaration: `type ${addressType} . ${addressType};`, elements };
  const address = name.endsWith("-ips") ? `${addressType} . ` : "";
  return { type: "map", declaration: `type ${address}inet_proto . inet_service : verdict;`, elements };
}

export function compileHooks(node: ProxyNode): Ruleset {
  const ruleset = emptyRuleset(serviceTable(node.family));
  for (const name of lookups) ruleset.collections.set(name, emptyLookup(name, node.family));
  const chains = {
    ...natChains(node),
    ...filterChains(node),
    ...(node.dnsFailover && compileFailover(node.dnsFailover)),
  };
  for (const [name, chain] of Object.entries(chains)) ruleset.chains.set(name, chain);
  for (const name of Object.values(overflowChains))
    ruleset.chains.set(name, { isCollective: true, rules: [] });
  return ruleset;
}

/** Returns rules that apply the statement to packets from the devices of `podDevicePrefixes`. */
export function fromPodDevices({ podDevicePrefixes = [] }: ProxyNode, statement: string): string[] {
  return podDevicePrefixes.map((prefix) => `iifname "${prefix}*" ${statement}`);
}

function natChains(node: ProxyNode): Record<string, Chain> {
  const { ip, multicast } = familySyntax[node.family];
  const pods = node.clusterCidr;
  const translate = `${ip} daddr . meta l4proto . th dport vmap @service-ips`;
  return {
    services: {
      rules: [
        ...fromPodDevices(node, translate),
        ...rangesOf(node).map((range) => `${ip} daddr ${range} ${ip} saddr != ${pods} ${setMark}`),
        translate,
        `jump ${overflowChains["service-ips"]}`,
        `${nodePortLookup(node)} @node-ports`,
      ],
    },
    "nat-prerouting": baseChain("nat", "prerouting", dnatPriority, ["jump services"]),
    "nat-output": baseChain("nat", "output", dnatPriority, ["jump services"]),
    "nat-postrouting": baseChain("nat", "postrouting", 100, [
      `meta mark & ${masqueradeMark} == ${masqueradeMark} meta mark set meta mark xor ${masqueradeMark} masquerade fully-random`,
      `ct status dnat ${ip} saddr . ${ip} daddr @hairpins masquerade fully-random`,
      `${ip} saddr ${pods} ${ip} daddr != { ${pods}, ${multicast} } masquerade fully-random`,
    ]),
  };
}

function filterChains(node: ProxyNode): Record<string, Chain> {
  const { ip, icmp } = familySyntax[node.family];
  // Packets that conntrack considers invalid, such as out-of-window segments, skip NAT and would make the receiver
  // reset the connection. Only pod traffic is checked, because the host may route other traffic asymmetrically.
  const dropInvalid = (field: string) => `${ip} ${field} ${node.clusterCidr} ct state invalid drop`;
  const guard = `ct state new ${ip} daddr . meta l4proto . th dport vmap @guarded-ips`;
  const refusals = ["ct state new jump refusals", `ct state new ${nodePortLookup(node)} @refused-node-ports`];
  const awaitApi = awaitApiServer(node);
  return {
    refuse: { rules: ["meta l4proto tcp reject with tcp reset", `reject with ${icmp} port-unreachable`] },
    discard: { rules: ["drop"] },
    refusals: {
      rules: [
        // Skip translated packets, because a host-network endpoint may have the same address and port as its load
        // balancer.
        `ct status & dnat == 0 ${ip} daddr . meta l4proto . th dport vmap @refused-ips`,
        `ct status & dnat == 0 jump ${overflowChains["refused-ips"]}`,
        ...rangesOf(node).map((range) => `${ip} daddr ${range} fib daddr type != local goto refuse`),
      ],
    },
    "guard-prerouting": baseChain("filter", "prerouting", -110, [
      ...protectLoopback(node),
      ...closePorts(node),
      guard,
    ]),
    "guard-output": baseChain("filter", "output", -110, [guard]),
    "filter-input": baseChain("filter", "input", 0, [dropInvalid("saddr"), ...awaitApi, ...refusals]),
    "filter-forward": baseChain("filter", "forward", 0, [
      dropInvalid("saddr"),
      dropInvalid("daddr"),
      ...awaitApi,
      refusals[0]!,
    ]),
    "filter-output": baseChain("filter", "output", 0, [...awaitApi, ...refusals]),
  };
}

/** The `kubernetes` Service never refuses a connection, whether its endpoint is down or it has none. */
function awaitApiServer({ family, apiServiceIP }: ProxyNode): string[] {
  if (apiServiceIP === undefined) return [];
  return [
    ...dropRefusals(apiServiceIP, apiServicePort),
    `${familySyntax[family].ip} daddr ${apiServiceIP} tcp dport ${apiServicePort} tcp flags & syn == syn drop`,
  ];
}

/**
 * With `route_localnet`, the kernel accepts packets for 127.0.0.1 from a device, which would expose loopback listeners
 * to the network. The portmap plugin sets it on the bridge, and localhost NodePorts need it on all devices.
 */
function protectLoopback({ family, localhostNodePorts }: ProxyNode): string[] {
  if (family !== "IPv4") return [];
  const from = localhostNodePorts ? 'iifname != "lo"' : `iifname "${overlay.bridge}"`;
  return ["daddr", "saddr"].map((field) => `ip ${field} ${familySyntax.IPv4.loopback} ${from} drop`);
}

/** The rule precedes DNAT, so it covers NodePorts, load balancers, host ports and the ingress alike. */
function closePorts({ family, closed, clusterCidr }: ProxyNode): string[] {
  if (closed === undefined) return [];
  const strangers = [clusterCidr, ...closed.nodeIPs].map(
    (each) => `${familySyntax[family].ip} saddr != ${each}`,
  );
  return [
    `ct state new tcp dport { ${closed.ports.join(", ")} } iifname != "lo" fib daddr type local ${strangers.join(" ")} drop`,
  ];
}

function nodePortLookup({ family, localhostNodePorts }: ProxyNode): string {
  const { ip, loopback } = familySyntax[family];
  const except = localhostNodePorts && family === "IPv4" ? "" : ` ${ip} daddr != ${loopback}`;
  return `fib daddr type local${except} meta l4proto . th dport vmap`;
}

function rangesOf({ serviceCidr, addedRanges = [] }: ProxyNode): string[] {
  return [serviceCidr, ...addedRanges];
}
