/**
 * Decides which external addresses of Services get rules. Any user who can create a Service can name any address in
 * `externalIPs`, and a rule would capture all traffic to that address and port. Pure.
 */
import { cidrContains, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import type { ProxyNode } from "./compile-hooks.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import type { ServicePort } from "./service-port.ts";

export type ProtocolPort = Pick<ServicePort, "protocol" | "port">;

/** The addresses and ports that the cluster's hosts use themselves. */
export interface HostUsage {
  /** Checks an address that a load balancer controller has assigned. */
  isReserved(ip: string, port: ProtocolPort): boolean;
  /** Checks an address that a user has chosen. This is always true if `isReserved` is. */
  isUsed(ip: string, port: ProtocolPort): boolean;
  /** Whether this is the InternalIP of another node. */
  isPeer(ip: string): boolean;
}

export interface AddressGrant {
  ports: ServicePort[];
  /** Explains why the first ignored address was ignored. */
  problem?: string;
}

export function externalAddressesOf({ externalIPs, loadBalancerIPs }: ServicePort): string[] {
  return [...externalIPs, ...loadBalancerIPs];
}

export function hasExternalAddress({ externalIPs, loadBalancerIPs }: ServicePort): boolean {
  return externalIPs.length > 0 || loadBalancerIPs.length > 0;
}

/**
 * `services` maps keys to ports, oldest first. An address and port belongs to one Service: a load balancer address
 * takes precedence over `externalIPs`, and an older Service over a newer one.
 */
export function grantExternalAddresses(
  services: ReadonlyMap<string, readonly ServicePort[]>,
  node: ProxyNode,
  hosts: HostUsage | undefined,
): Map<string, AddressGrant> {
  const grants = new Map<string, AddressGrant>();
  for (const [key, ports] of services) grants.set(key, { ports: ports.map((port) => ({ ...port })) });
  const isInternal = internalAddressTest(node);
  /** The Service of each address, by protocol and port. */
  const owners = new Map<string, Map<string, string>>();
  for (const field of ["loadBalancerIPs", "externalIPs"] as const) {
    const isUserChosen = field === "externalIPs";
    for (const [key, grant] of grants)
      for (const port of grant.ports) {
        const portOwners = owners.getOrInsertComputed(`${port.protocol} ${port.port}`, () => new Map());
        const findConflict = (ip: string): string | undefined => {
          if (isInternal(ip)) return "the address is in a pod, Service or loopback range";
          if (isUserChosen ? hosts?.isUsed(ip, port) : hosts?.isReserved(ip, port))
            return "a node uses that port";
          return portOwners.getOrInsert(ip, key) === key
            ? undefined
            : "another Service uses that address and port";
        };
        const granted = port[field].filter((ip) => {
          if (ip === port.clusterIP) return false;
          const reason = findConflict(ip);
          if (reason !== undefined)
            grant.problem ??= `${ip} port ${port.port}/${port.protocol} is ignored, because ${reason}`;
          // Only the peer knows which of its ports are free, so the packet travels there unchanged.
          return reason === undefined && !(isUserChosen && hosts?.isPeer(ip));
        });
        // Ports keep sharing one list if they can.
        if (granted.length < port[field].length) port[field] = granted;
      }
  }
  return grants;
}

function internalAddressTest({
  clusterCidr,
  serviceCidr,
  addedRanges = [],
  family,
}: ProxyNode): (ip: string) => boolean {
  const ranges = [clusterCidr, serviceCidr, ...addedRanges, familySyntax[family].loopback].map((each) =>
    parseCidr(each)!,
  );
  const cache = new Map<string, boolean>();
  return (text) =>
    cache.getOrInsertComputed(text, () => {
      const ip = parseIp(text);
      return ip === undefined || ranges.some((range) => cidrContains(range, ip));
    });
}
