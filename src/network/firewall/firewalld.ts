/**
 * Plans the `firewall-cmd` calls that allow cluster traffic, from the output of `firewall-cmd --list-all-zones`. Since
 * firewalld 2.2, no other process may write its nftables table. Pure.
 *
 * Only the runtime configuration is changed. A dedicated zone would need a reload, which discards the administrator's
 * runtime rules. The pod devices therefore join the `trusted` zone, which allows forwarding, and rich rules restrict
 * pods to the ports that they need on the node. firewalld already accepts traffic to Services and host ports.
 */
import { splitCidrs, familiesIn, familyOf, filterByFamily } from "#kube/kinds/ip-families.ts";
import {
  livenessPorts,
  mdnsGroups,
  mdnsPort,
  podDevices,
  portsForPeers,
  portsForPods,
} from "./allow-rules.ts";
import type { FirewallRequirements, Ports } from "./allow-rules.ts";

export interface FirewalldState {
  /** The output of `--list-all-zones`. */
  listing: string;
  defaultZone: string;
  /** The device with the node's address. */
  nodeDevice: string | undefined;
  /** The devices of the `trusted` zone in the permanent configuration. Only the administrator adds these. */
  permanentDevices: readonly string[];
}

interface Zone {
  name: string;
  interfaces: string[];
  sources: string[];
  ownRules: string[];
}

export const podZone = "trusted";
/**
 * With these priorities, the administrator's rules run first. They also identify Trivet's rules, because rich rules
 * have no comments.
 */
const acceptPrefix = 'rule priority="32116"';
const rejectPrefix = 'rule priority="32117"';

/**
 * Returns the arguments of each call, in order. If `requirements` is undefined, the calls undo all of Trivet's changes.
 */
export function firewalldChanges(
  state: FirewalldState,
  requirements: FirewallRequirements | undefined,
): string[][] {
  const zones = parseZones(state.listing);
  const zoneOf = (device = "") => zones.find(({ interfaces }) => interfaces.includes(device))?.name;
  const ownDevices = podDevices.filter((device) => !state.permanentDevices.includes(device));
  const desiredRules = ({ name, sources }: Zone): string[] => {
    if (requirements === undefined) return [];
    const areDevicesTrusted = ownDevices.length < podDevices.length;
    const restrictedCidrs = splitCidrs(requirements.clusterCidr).filter(
      (cidr) => !areDevicesTrusted && !sources.includes(cidr),
    );
    return [
      ...(name === podZone ? restrictedCidrs.flatMap((cidr) => podRules(requirements, cidr)) : []),
      ...(name === (zoneOf(state.nodeDevice) ?? state.defaultZone) ? peerRules(requirements) : []),
      ...(requirements.mdnsDevices?.some((each) => name === (zoneOf(each) ?? state.defaultZone))
        ? mdnsRules(requirements)
        : []),
    ];
  };
  const rules = zones.flatMap((zone) => {
    const desired = desiredRules(zone);
    return [
      ...zoneCommand(
        zone.name,
        "add-rich-rule",
        desired.filter((rule) => !zone.ownRules.includes(rule)),
      ),
      ...zoneCommand(
        zone.name,
        "remove-rich-rule",
        zone.ownRules.filter((rule) => !desired.includes(rule)),
      ),
    ];
  });
  const devicesIn = (zone: string | undefined) => ownDevices.filter((device) => zoneOf(device) === zone);
  return requirements === undefined
    ? [...zoneCommand(podZone, "remove-interface", devicesIn(podZone)), ...rules]
    : [...rules, ...zoneCommand(podZone, "add-interface", devicesIn(undefined))];
}

function zoneCommand(zone: string, option: string, values: string[]): string[][] {
  return values.length === 0 ? [] : [[`--zone=${zone}`, ...values.map((value) => `--${option}=${value}`)]];
}

function podRules(requirements: FirewallRequirements, cidr: string): string[] {
  const isIPv4 = familyOf(cidr) === "IPv4";
  const restrict = (source: string): string[] => [
    `${acceptPrefix} ${sourceMatch(source)} protocol value="${isIPv4 ? "icmp" : "ipv6-icmp"}" accept`,
    `${rejectPrefix} ${sourceMatch(source)} reject`,
  ];
  // With IPv6, a pod also has a link-local address.
  return [
    ...accept(cidr, [...portsForPods(requirements), livenessPorts]),
    ...restrict(cidr),
    ...(isIPv4 ? [] : restrict("fe80::/10")),
  ];
}

function peerRules(requirements: FirewallRequirements): string[] {
  const peerIPs = familiesIn(requirements.clusterCidr).flatMap((family) =>
    filterByFamily(family, requirements.peerIPs),
  );
  return peerIPs.flatMap((ip) => accept(ip, portsForPeers(requirements)));
}

function mdnsRules({ clusterCidr }: FirewallRequirements): string[] {
  return familiesIn(clusterCidr).map(
    (family) =>
      `${acceptPrefix} family="${family.toLowerCase()}" destination address="${mdnsGroups[family]}" port port="${mdnsPort}" protocol="udp" accept`,
  );
}

function accept(source: string, all: Ports[]): string[] {
  return all.flatMap(({ protocol, ports }) =>
    ports.map(
      (port) => `${acceptPrefix} ${sourceMatch(source)} port port="${port}" protocol="${protocol}" accept`,
    ),
  );
}

function sourceMatch(source: string): string {
  return `family="${familyOf(source).toLowerCase()}" source address="${source}"`;
}

function parseZones(listing: string): Zone[] {
  return listing.split(/^(?=\S)/m).map((text) => {
    const lines = text.split("\n").map((line) => line.trim());
    const values = (label: string) =>
      lines
        .find((line) => line.startsWith(label))
        ?.split(" ")
        .slice(1) ?? [];
    return {
      name: lines[0]!.split(" ")[0]!,
      interfaces: values("interfaces:"),
      sources: values("sources:"),
      ownRules: lines.filter((line) => line.startsWith(acceptPrefix) || line.startsWith(rejectPrefix)),
    };
  });
}
