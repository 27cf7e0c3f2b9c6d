/**
 * Compiles the rules that keep other machines from using this node as a router. They reach only what is published: a
 * port that some rule translates, such as a NodePort, a load balancer or a host port. Pure.
 */
import { type IpFamily, filterByFamily, splitCidrs } from "#kube/kinds/ip-families.ts";
import { rangeOf } from "#kube/kinds/ip-ranges.ts";
import { formatIp, parseCidr } from "#kube/kinds/ip.ts";
import { familySyntax, neighbourDiscovery } from "#network/kernel/family-syntax.ts";
import { formatIntervals, mergeIntervals } from "#network/nftables/intervals.ts";
import { baseChain, emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { exportDevicePrefix } from "#network/storage-ports/ports.ts";

/** The CIDRs can be of both families. */
export interface Perimeter {
  clusterCidr: string;
  serviceCidrs: readonly string[];
  /** The networks that may route to pods and Services. */
  directRouting: readonly string[];
  /** Set with an external CNI plugin, whose devices are unknown: the devices that hold the node's addresses. */
  uplinks?: readonly string[] | undefined;
  /** True if the host would not forward this family without Trivet. */
  isForwardingForPodsOnly: boolean;
  /** The tunnel device on which this node relays packets between other nodes. */
  relayDevice?: string | undefined;
}

/** After connection tracking, and before every DNAT rule. */
const beforeDnat = -125;
/** After the masquerading rules of other programs. */
const afterSnat = 300;
const acceptReplies = "ct state established,related accept";
const podDevices = `{ "${overlay.bridge}", "${overlay.device}" }`;

/**
 * Programs that enable forwarding themselves, and can route without NAT. If one starts after Trivet, the sysctl does
 * not show that it needs forwarding.
 */
const guestDevicePrefixes = ["virbr", "lxcbr", "lxdbr", "incusbr", "podman", "cni", "flannel", "cali"];

export function perimeterTable(family: IpFamily): string {
  return `${familySyntax[family].ip} trivet-perimeter`;
}

export function compilePerimeter(family: IpFamily, perimeter: Perimeter): Ruleset {
  const { ip, loopback } = familySyntax[family];
  const { uplinks } = perimeter;
  const pods = formatCidrs(family, splitCidrs(perimeter.clusterCidr))!;
  const routers = formatCidrs(family, perimeter.directRouting);
  const acceptRouters = routers === undefined ? [] : [`${ip} saddr ${routers} accept`];
  // If the host's own network overlaps a range, its address there must stay reachable.
  const dropUnlessOwn = "fib daddr . iif type != { local, broadcast } counter drop";
  const dropServices = `${ip} daddr ${formatCidrs(family, perimeter.serviceCidrs)} ${dropUnlessOwn}`;
  const ruleset = emptyRuleset(perimeterTable(family));
  const addChain = (hook: string, priority: number, rules: string[]): void =>
    void ruleset.chains.set(hook, baseChain("filter", hook, priority, [acceptReplies, ...rules]));

  if (uplinks !== undefined) {
    addChain("prerouting", beforeDnat, [
      ...acceptRouters,
      `${ip} saddr ${pods} accept`,
      ...uplinks.map((device) => `iifname "${device}" ${dropServices}`),
    ]);
    return ruleset;
  }
  addChain("prerouting", beforeDnat, [
    `iifname { "lo", "${overlay.bridge}", "${overlay.device}" } accept`,
    ...acceptRouters,
    dropServices,
    // The cluster DNS also answers at the pods' gateway.
    `${ip} daddr ${pods} fib daddr type local ${dropUnlessOwn}`,
  ]);
  addChain("forward", 0, [
    `iifname ${podDevices} accept`,
    // A host port on a loopback address is not published. WSL delivers the connections of Windows on loopback0.
    `oifname ${podDevices} ct original ${ip} daddr ${loopback} iifname != "loopback0" counter drop`,
    ...acceptRouters,
    "ct status dnat accept",
    `oifname ${podDevices} counter drop`,
  ]);
  if (perimeter.isForwardingForPodsOnly)
    addChain("postrouting", afterSnat, transitRules(family, pods, perimeter));
  return ruleset;
}

/**
 * Docker, a VPN or the administrator may start to forward later. Their NAT rules show what they intend, and only this
 * hook sees the result. Bridged packets have no input device here. The host's own packets have one if they come from a
 * tunnel or from the kernel, so they are recognized by their addresses.
 */
function transitRules(family: IpFamily, pods: string, { relayDevice }: Perimeter): string[] {
  const { ip, multicast } = familySyntax[family];
  return [
    `${ip} daddr ${multicast} accept`,
    ...(family === "IPv4"
      ? ["ip saddr 0.0.0.0 accept"]
      : ["ip6 saddr fe80::/10 accept", `${neighbourDiscovery} accept`]),
    `iifname ${podDevices} accept`,
    `oifname ${podDevices} accept`,
    `iifname "${exportDevicePrefix}*" accept`,
    ...(relayDevice ? [`iifname "${relayDevice}" oifname "${relayDevice}" accept`] : []),
    ...guestDevicePrefixes.flatMap((prefix) => [
      `iifname "${prefix}*" accept`,
      `oifname "${prefix}*" accept`,
    ]),
    "ct status dnat accept",
    // Trivet's own rule masquerades whatever has a pod's source address.
    `ct status snat ct original ${ip} saddr ${pods} meta iif != 0 counter drop`,
    "ct status snat accept",
    "fib saddr type local accept",
    "meta iif != 0 counter drop",
  ];
}

/** Returns undefined if no CIDR is of the family. */
function formatCidrs(family: IpFamily, cidrs: readonly string[]): string | undefined {
  const ranges = filterByFamily(family, cidrs).map((each) => rangeOf(parseCidr(each)!));
  if (ranges[0] === undefined) return undefined;
  return formatIntervals(mergeIntervals(ranges), (value) => formatIp({ family: ranges[0]!.family, value }));
}
