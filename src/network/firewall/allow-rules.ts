/**
 * Describes the traffic that a host firewall must allow for the cluster, independently of the firewall's syntax. Pure.
 *
 * A packet must pass every table at a hook. An accept in Trivet's own tables therefore cannot override a firewall, and
 * traffic that is allowed here is still subject to NetworkPolicies.
 */
import { type IpFamily, familiesIn, filterByFamily } from "#kube/kinds/ip-families.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { exportCidrs, formatRange, replicationPorts } from "#network/storage-ports/ports.ts";

export type Hook = "input" | "forward" | "output";

export interface FirewallRequirements {
  clusterCidr: string;
  nodeIP: string;
  /** Addresses of the other nodes. */
  peerIPs: readonly string[];
  /** The TCP ports of this node's API server and kubelet, to which pods and other nodes connect. */
  servedPorts: readonly number[];
  /** The tunnel device on which this node may relay packets between other nodes. */
  relayDevice?: string | undefined;
  hasReplicatedStorage?: boolean;
  /** The devices on which the node answers mDNS queries. */
  mdnsDevices?: readonly string[];
}

/** Allows packets that match all of the given fields. */
export interface AllowRule {
  family: IpFamily;
  inDevice?: string;
  outDevice?: string;
  source?: string;
  destination?: string;
  to?: Ports;
  /** Matches ICMP echo requests. */
  ping?: true;
  /** Matches IPv6 neighbour discovery. */
  discovery?: true;
  /** Matches packets of established or related connections. */
  established?: true;
  /** Matches connections to a Service or a host port, which are DNATed. */
  dnat?: true;
  /** Matches the first packet of a connection that the service proxy masquerades. */
  marked?: true;
}

export interface Ports {
  protocol: "tcp" | "udp";
  ports: readonly (number | `${number}-${number}`)[];
}

export type AllowRules = Readonly<Record<Hook, readonly AllowRule[]>>;

export const podDevices = [overlay.bridge, overlay.device];
const vxlanPorts: Ports = { protocol: "udp", ports: [overlay.port] };
export const livenessPorts: Ports = { protocol: "udp", ports: [overlay.livenessPort] };
const dnsPort = 53;
export const mdnsPort = 5353;
export const mdnsGroups: Record<IpFamily, string> = { IPv4: "224.0.0.251", IPv6: "ff02::fb" };

type Match = Omit<AllowRule, "family">;

/** Returns the rules for a table that sees `tableFamilies`. Families that the cluster does not use get no rules. */
export function compileAllowRules(
  requirements: FirewallRequirements,
  tableFamilies: readonly IpFamily[],
): AllowRules {
  const families = familiesIn(requirements.clusterCidr).filter((family) => tableFamilies.includes(family));
  const rulesAt = (hook: Hook): AllowRule[] =>
    families.flatMap((family) =>
      matchesOf(requirements, family)[hook].map((match) => ({ family, ...match })),
    );
  return { input: rulesAt("input"), forward: rulesAt("forward"), output: rulesAt("output") };
}

function matchesOf(requirements: FirewallRequirements, family: IpFamily): Record<Hook, Match[]> {
  const peerIPs = filterByFamily(family, requirements.peerIPs);
  // These match external traffic to a Service whose endpoint is not a pod IP.
  const proxied: Match[] = [
    { dnat: true, established: true },
    { dnat: true, marked: true },
  ];
  const { mdnsDevices = [] } = requirements;
  const mdns: Match = { destination: mdnsGroups[family], to: { protocol: "udp", ports: [mdnsPort] } };
  return {
    input: [
      ...podDevices.flatMap((inDevice): Match[] => [
        { inDevice, established: true },
        { inDevice, dnat: true },
        ...portsForPods(requirements).map((to) => ({ inDevice, to })),
      ]),
      ...(family === "IPv6" ? [{ inDevice: overlay.bridge, discovery: true } as const] : []),
      { inDevice: overlay.device, ping: true },
      { inDevice: overlay.device, to: livenessPorts },
      ...proxied,
      ...portsForPeers(requirements).flatMap((to) => peerIPs.map((source) => ({ source, to }))),
      ...mdnsDevices.map((inDevice) => ({ inDevice, ...mdns })),
    ],
    forward: [
      ...(requirements.relayDevice
        ? [{ inDevice: requirements.relayDevice, outDevice: requirements.relayDevice }]
        : []),
      { inDevice: overlay.bridge },
      { inDevice: overlay.device, outDevice: overlay.bridge },
      ...podDevices.flatMap((outDevice): Match[] => [
        { outDevice, established: true },
        { outDevice, dnat: true },
      ]),
      ...proxied,
      ...(requirements.hasReplicatedStorage
        ? [{ destination: exportCidrs[family], dnat: true } as const]
        : []),
    ],
    output: [
      ...podDevices.map((outDevice) => ({ outDevice })),
      ...peerIPs.map((destination) => ({ destination, to: vxlanPorts })),
      ...mdnsDevices.map((outDevice) => ({ outDevice, ...mdns })),
    ],
  };
}

export function portsForPods({ servedPorts }: FirewallRequirements): Ports[] {
  return [
    { protocol: "udp", ports: [dnsPort] },
    { protocol: "tcp", ports: [dnsPort, ...servedPorts] },
  ];
}

export function portsForPeers({ servedPorts, hasReplicatedStorage }: FirewallRequirements): Ports[] {
  const ports = hasReplicatedStorage ? [...servedPorts, formatRange(replicationPorts)] : servedPorts;
  return ports.length === 0 ? [vxlanPorts] : [vxlanPorts, { protocol: "tcp", ports }];
}
