/**
 * Compiles the rules that let a pod send only from its own addresses. Containers get raw sockets by default, with which
 * they could otherwise pass a neighbour's NetworkPolicy, or attract its traffic with forged ARP and NDP messages. Pure.
 */
import { filterByFamily, ipFamilies } from "#kube/kinds/ip-families.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { baseChain, emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";

export interface PodPort {
  /** The host's end of the pod's veth pair. */
  device: string;
  /** The addresses of the pod's end. */
  mac: string;
  ips: readonly string[];
}

export const sourcesTable = "bridge trivet-sources";

/** Before br_netfilter, which passes bridged packets to connection tracking and NAT. */
const priority = -200;
/** The target address of a neighbour advertisement starts at this bit of its ICMPv6 header. */
const targetOffset = 64;

export function compileSources(ports: readonly PodPort[]): Ruleset {
  const ruleset = emptyRuleset(sourcesTable);
  const addSet = (name: string, type: string, keysOf: (port: PodPort) => string[]): void => {
    const elements = new Map(ports.flatMap(keysOf).map((key) => [key, ""]));
    ruleset.collections.set(name, { type: "set", declaration: `type ${type};`, elements });
  };
  addSet("ports", "ifname", ({ device }) => [`"${device}"`]);
  addSet("macs", "ifname . ether_addr", ({ device, mac }) => [`"${device}" . ${mac}`]);
  for (const family of ipFamilies)
    addSet(family.toLowerCase(), `ifname . ${familySyntax[family].addressType}`, ({ device, ips }) =>
      filterByFamily(family, ips).map((ip) => `"${device}" . ${ip}`),
    );
  ruleset.chains.set(
    "prerouting",
    baseChain("filter", "prerouting", priority, [
      "iifname != @ports accept",
      "iifname . ether saddr != @macs counter drop",
      "iifname . ip saddr @ipv4 accept",
      "iifname . arp saddr ip @ipv4 accept",
      "icmpv6 type { nd-router-advert, nd-redirect } counter drop",
      "icmpv6 type nd-neighbor-advert jump advertisements",
      "iifname . ip6 saddr @ipv6 accept",
      "ip6 saddr { ::, fe80::/10 } accept",
      "counter drop",
    ]),
  );
  // Older versions of nft cannot look up a raw field in a set.
  const ownTargets = ports.flatMap(({ device, ips }) =>
    filterByFamily("IPv6", ips).map(
      (ip) => `iifname "${device}" @th,${targetOffset},128 0x${parseIp(ip)!.value.toString(16)} return`,
    ),
  );
  ruleset.chains.set("advertisements", {
    rules: [`@th,${targetOffset},16 0xfe80 return`, ...ownTargets, "counter drop"],
  });
  return ruleset;
}
