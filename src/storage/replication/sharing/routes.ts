/** Compiles the address translation that leads from a node's mounts to the NFS servers on the primaries. Pure. */
import { splitHostPort } from "#lib/base/host-port.ts";
import { familyOf, nthAddressInCidr } from "#kube/kinds/ip-families.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import type { Address } from "#network/kernel/flows.ts";
import { emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import {
  exportCidrs,
  exportPorts,
  formatRange,
  isInRange,
  mountPorts,
  replicationPorts,
} from "#network/storage-ports/ports.ts";

export const routeTable = "inet trivet-shared-volumes";
export const nfsPort = 2049;

/** Forwards connections from `source` to a port at this node's address. */
export interface Route {
  source: string;
  port: number;
  target: Address;
}

/** Returns the route of this node's mount, unless the volume has no known primary. */
export function mountRoutes(nodeIP: string, port: number, volume: ReplicatedVolume | undefined): Route[] {
  const status = volume?.status;
  const address = status && status.phase !== "Verifying" && reportOf(status, status.primary)?.address;
  if (!address) return [];
  const primary = splitHostPort(address);
  if (!isInRange(replicationPorts, Number(primary.port))) return [];
  const minor = Number(primary.port) - replicationPorts.first;
  return usableAddresses(nodeIP, [primary.host]).map((ip) => ({
    source: nodeIP,
    port,
    target: ip === nodeIP ? serverAddress(nodeIP, minor) : { ip, port: exportPorts.first + minor },
  }));
}

export function exportRoutes(nodeIP: string, minor: number, clientIPs: readonly string[]): Route[] {
  const [port, target] = [exportPorts.first + minor, serverAddress(nodeIP, minor)];
  return clientIPs.filter((source) => source !== nodeIP).map((source) => ({ source, port, target }));
}

/** Nodes report their own addresses, so the text must be checked before it becomes part of a command. */
export function usableAddresses(nodeIP: string, addresses: readonly string[]): string[] {
  const valid = addresses.flatMap((each) => parseIp(each) ?? []).map(formatIp);
  return [...new Set(valid)].filter((each) => familyOf(each) === familyOf(nodeIP));
}

/** The host has the first address of the range, on the device of every server. */
export function gatewayIP(nodeIP: string): string {
  return nthAddressInCidr(exportCidrs[familyOf(nodeIP)], 1);
}

export function serverAddress(nodeIP: string, minor: number): Address {
  return { ip: nthAddressInCidr(exportCidrs[familyOf(nodeIP)], 2 + minor), port: nfsPort };
}

export function compileRoutes(nodeIP: string, routes: readonly Route[]): Ruleset {
  const { ip, addressType } = familySyntax[familyOf(nodeIP)];
  const ruleset = emptyRuleset(routeTable);
  ruleset.collections.set("routes", {
    type: "map",
    declaration: `type ${addressType} . inet_service : ${addressType} . inet_service;`,
    elements: new Map(
      routes.map(({ source, port, target }) => [`${source} . ${port}`, `${target.ip} . ${target.port}`]),
    ),
  });
  // Only root can use the source ports.
  const translate = (key: "saddr" | "daddr"): string =>
    `${ip} daddr ${nodeIP} tcp sport < 1024 dnat ${ip} addr . port to ${ip} ${key} . tcp dport map @routes`;
  const fromMount = `meta l4proto tcp ct original ${ip} daddr ${nodeIP} ct original proto-dst ${formatRange(mountPorts)}`;
  const ruleByHook = {
    prerouting: translate("saddr"),
    // If the node's address is a secondary one, the kernel connects to it from the device's primary address.
    output: translate("daddr"),
    postrouting: `ct status dnat ${fromMount} ${ip} saddr != ${nodeIP} meta skuid 0 snat ${ip} to ${nodeIP}`,
  };
  // The chains run before those of Services and host ports.
  for (const [hook, rule] of Object.entries(ruleByHook))
    ruleset.chains.set(hook, { hook: `type nat hook ${hook} priority -115; policy accept;`, rules: [rule] });
  return ruleset;
}
