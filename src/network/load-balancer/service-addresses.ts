/**
 * Derives the addresses and ports that nodes must serve for LoadBalancer Services. The built-in load balancer exposes a
 * Service either at an IP from an address pool or at the nodes' own addresses; `balancerReasonOf` returns which. Pure.
 */
import { balancerReasonOf, portName } from "#kube/contracts/load-balancing.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";
import type { Service } from "#network/state/objects.ts";

export interface PoolAddress {
  ports: string[];
  services: Service[];
}

export function poolAddresses(services: readonly Service[]): Map<string, PoolAddress> {
  const found = new Map<string, PoolAddress>();
  for (const service of services.filter((each) => balancerReasonOf(each) === "PoolAddress")) {
    for (const { ip = "" } of service.status?.loadBalancer?.ingress ?? []) {
      const parsed = parseIp(ip);
      if (parsed === undefined) continue;
      const address = formatIp(parsed);
      const { ports = [], services: others = [] } = found.get(address) ?? {};
      found.set(address, { ports: [...ports, ...portsOf(service)], services: [...others, service] });
    }
  }
  return found;
}

/** Returns the sorted ports that Services request on the nodes' own addresses. */
export function requestedPorts(services: readonly Service[]): string[] {
  const onNodeAddresses = services.filter(
    (each) => !["PoolAddress", "NoAddress"].includes(balancerReasonOf(each)!),
  );
  return [...new Set(onNodeAddresses.flatMap(portsOf))].sort();
}

export function hasLocalTrafficPolicy({ spec }: Service): boolean {
  return spec?.externalTrafficPolicy === "Local";
}

function portsOf({ spec }: Service): string[] {
  return (spec?.ports ?? []).map(portName);
}
