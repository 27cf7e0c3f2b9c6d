/** Lists the networks and addresses that a host uses apart from Trivet. */
import type { UsedNetwork } from "#cluster/state/range-overlaps.ts";
import { singleHostCidr } from "#kube/kinds/ip-families.ts";
import { formatCidr, formatIp, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import { readIfExists } from "#lib/host/files.ts";
import { readRouting, routingTables } from "#network/kernel/routing.ts";
import type { Route, Routing } from "#network/kernel/routing.ts";
import { overlay } from "./compile-overlay.ts";

export interface HostNetwork extends Omit<Routing, "devices"> {
  resolvers: string[];
}

/** The host's own file, and those in which stub resolvers list their upstream servers. */
const resolverFiles = [
  "/etc/resolv.conf",
  "/run/systemd/resolve/resolv.conf",
  "/run/NetworkManager/no-stub-resolv.conf",
  "/run/dnsmasq/resolv.conf",
];
const ownDevices = /^trivet(0$|-(vxlan$|node$|wg$|nfs))/;

/** Omits Trivet's own addresses and routes, including those that an earlier node has left behind. */
export function readHostNetwork(): HostNetwork {
  const { addresses, routes, rules, neighbours } = readRouting();
  const isForeign = (device: string, metric?: number): boolean =>
    !ownDevices.test(device) && !(device === "lo" && metric === overlay.loopbackMetric);
  return {
    addresses: addresses.filter(({ device, metric }) => isForeign(device, metric)),
    routes: routes.filter(({ nextHops, metric }) => nextHops.some(({ device }) => isForeign(device, metric))),
    rules,
    neighbours: neighbours.filter(({ device }) => isForeign(device)),
    resolvers: readResolvers(),
  };
}

/** Returns what remains of the host's network once another Kubernetes distribution has stopped: its uplinks. */
export function withoutPodNetworks(host: HostNetwork): HostNetwork {
  const uplinks = uplinksOf(host.routes);
  return {
    ...host,
    addresses: host.addresses.filter(({ device }) => uplinks.has(device)),
    routes: host.routes.filter(({ destination }) => isCatchAll(destination)),
    neighbours: [],
  };
}

export function readResolvers(): string[] {
  return resolverFiles
    .flatMap((path) => readIfExists(path)?.match(/(?<=^nameserver[ \t]+)[\da-f.:]+/gim) ?? [])
    .flatMap((text) => parseIp(text) ?? [])
    .map(formatIp);
}

/** The result is in the order in which an overlap is best explained. Pure. */
export function usedNetworks({ addresses, routes, neighbours, resolvers }: HostNetwork): UsedNetwork[] {
  const uplinks = uplinksOf(routes);
  const single = (kind: UsedNetwork["kind"], address: string, place: string, isUplink: boolean) => ({
    cidr: singleHostCidr(address),
    kind,
    description: `the ${kind} ${address}${place}`,
    isUplink,
  });
  const all: UsedNetwork[] = [
    ...addresses.flatMap(({ device, address, subnet }): UsedNetwork[] => {
      const [cidr, isUplink] = [formatCidr(parseCidr(subnet)!), uplinks.has(device)];
      const network = {
        cidr,
        kind: "address",
        description: `the network ${cidr} on ${device}`,
        isUplink,
      } as const;
      return [...(isCatchAll(cidr) ? [] : [network]), single("address", address, ` on ${device}`, isUplink)];
    }),
    ...routes.flatMap(({ destination, nextHops }) =>
      nextHops.flatMap(({ device, gateway }) =>
        gateway === undefined ? [] : single("gateway", gateway, ` on ${device}`, isCatchAll(destination)),
      ),
    ),
    ...resolvers.map((address) => single("resolver", address, "", true)),
    ...routes.filter(leadsToNetwork).map((route): UsedNetwork => ({
      cidr: route.destination,
      kind: "route",
      description: describeRoute(route),
      isUplink: false,
    })),
    ...neighbours.map(({ address, device }) => single("neighbour", address, ` on ${device}`, false)),
  ];
  // Many routes have the same gateway.
  return [...new Map(all.map((each) => [`${each.description} ${each.isUplink}`, each])).values()];
}

/** True for a default route, and for the halves, quarters and other large pieces into which VPN clients split it. */
export function isCatchAll(cidr: string): boolean {
  return parseCidr(cidr)!.bits < 8;
}

export function describeRoute({ destination, type, table, nextHops: [nextHop] }: Route): string {
  const suffix = table === routingTables.main ? "" : ` in table ${table}`;
  if (type === "reject" || type === "throw") return `the ${type} route ${destination}${suffix}`;
  return `the route ${destination}${nextHop?.gateway ? ` via ${nextHop.gateway}` : ""} on ${nextHop?.device}${suffix}`;
}

function uplinksOf(routes: readonly Route[]): Set<string> {
  const defaults = routes.filter(({ type, destination }) => type === "unicast" && isCatchAll(destination));
  return new Set(defaults.flatMap(({ nextHops }) => nextHops.map(({ device }) => device)));
}

/** The local table only repeats the host's addresses, unless the host accepts a whole subnet. */
function leadsToNetwork({ destination, type }: Route): boolean {
  if (isCatchAll(destination)) return false;
  return (
    type === "unicast" || (type === "local" && destination !== singleHostCidr(destination.split("/")[0]!))
  );
}
