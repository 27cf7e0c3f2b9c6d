/**
 * What the cluster needs a host's firewall to let through, in no firewall's language. Pure. A packet must pass every
 * table at a hook: so Trivet's own tables can't accept it for a firewall, and what is accepted here still has to
 * pass the network policies.
 */
import { overlay } from "../compile-overlay.ts";

export type Hook = "input" | "forward" | "output";

export interface FirewallNeeds {
  clusterCidr: string;
  nodeIP: string;
  /** Addresses of the other nodes. */
  peerIPs: readonly string[];
  /** TCP ports of this node that pods and other nodes call: the API's and the kubelet's. */
  servedPorts: readonly number[];
}

/** Packets of which all of this is true. */
export interface Opening {
  inDevice?: string;
  outDevice?: string;
  source?: string;
  destination?: string;
  to?: Ports;
  /** An ICMP echo request. */
  ping?: true;
  /** Of a connection that was let through before. */
  established?: true;
  /** Sent to a Service or a host port. */
  rewritten?: true;
  /** The first packet of a connection that the service proxy masquerades. */
  marked?: true;
}

export interface Ports {
  protocol: "tcp" | "udp";
  ports: readonly number[];
}

export type Openings = Readonly<Record<Hook, readonly Opening[]>>;

export const podDevices = [overlay.bridge, overlay.device];
const tunnel: Ports = { protocol: "udp", ports: [overlay.port] };
export const notes: Ports = { protocol: "udp", ports: [overlay.notesPort] };
const dnsPort = 53;

export function compileOpenings(needs: FirewallNeeds): Openings {
  // From outside to a Service whose endpoint is no pod's address.
  const proxied: Opening[] = [
    { rewritten: true, established: true },
    { rewritten: true, marked: true },
  ];
  return {
    input: [
      ...podDevices.flatMap((inDevice): Opening[] => [
        { inDevice, established: true },
        { inDevice, rewritten: true },
        ...portsForPods(needs).map((to) => ({ inDevice, to })),
      ]),
      { inDevice: overlay.device, ping: true },
      { inDevice: overlay.device, to: notes },
      ...proxied,
      ...portsForPeers(needs).flatMap((to) => needs.peerIPs.map((source) => ({ source, to }))),
    ],
    forward: [
      { inDevice: overlay.bridge },
      { inDevice: overlay.device, outDevice: overlay.bridge },
      ...podDevices.flatMap((outDevice): Opening[] => [
        { outDevice, established: true },
        { outDevice, rewritten: true },
      ]),
      ...proxied,
    ],
    output: [
      ...podDevices.map((outDevice) => ({ outDevice })),
      ...needs.peerIPs.map((destination) => ({ destination, to: tunnel })),
    ],
  };
}

export function portsForPods({ servedPorts }: FirewallNeeds): Ports[] {
  return [
    { protocol: "udp", ports: [dnsPort] },
    { protocol: "tcp", ports: [dnsPort, ...servedPorts] },
  ];
}

export function portsForPeers({ servedPorts }: FirewallNeeds): Ports[] {
  return servedPorts.length === 0 ? [tunnel] : [tunnel, { protocol: "tcp", ports: servedPorts }];
}
