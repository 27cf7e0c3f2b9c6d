/**
 * Assigns node addresses to LoadBalancer Services if no address pool is configured. Each port then belongs to one
 * Service cluster-wide. A node's address is published only after the node has reported that the ports are free.
 */
import type { BalancerNode } from "#kube/contracts/load-balancing.ts";
import {
  canonicalIp,
  commonPorts,
  familyOf,
  preferNodes,
  failedAllocation,
  validateRequestedIps,
} from "./request.ts";
import type { Allocation, Request } from "./request.ts";

export interface NodeAllocationContext {
  /** All nodes, sorted by name. */
  nodes: readonly BalancerNode[];
  servingNodes(request: Request): ReadonlySet<string>;
  /** Returns the host ports of the pods on the node, excluding the Service's own pods. */
  hostPorts(node: string, request: Request): readonly string[];
  /** Returns the key of the Service whose NodePort would lose its traffic if the request got this port. */
  nodePortOwner(port: string, request: Request): string | undefined;
}

const remedy = 'choose another port, or add an address pool with "trivet enable loadbalancer FROM-TO"';

/** `requests` must be sorted oldest first. A Service keeps the ports that it holds, unless they become NodePorts. */
export function allocateNodeAddresses(
  requests: readonly Request[],
  context: NodeAllocationContext,
): Map<Request, Allocation> {
  const owners = new Map<string, Request>();
  const reserve = (request: Request, ports: string[]): void => {
    for (const port of ports) if (!owners.has(port)) owners.set(port, request);
  };
  for (const request of requests) reserve(request, keptPorts(request, context));
  const allocations = new Map<Request, Allocation>();
  for (const request of requests) {
    const conflict = request.ports.find((port) => (owners.get(port) ?? request) !== request);
    const allocation = conflict
      ? failedAllocation(
          "PortsTaken",
          `port ${conflict} is already used on the nodes by Service ${owners.get(conflict)!.key}`,
        )
      : selectAddresses(request, request.ports, context);
    reserve(request, allocation.ports);
    // If a new port is unavailable, the Service still keeps its existing ports.
    const kept = keptPorts(request, context).filter((port) => owners.get(port) === request);
    const { addresses, ports } =
      allocation.problem && kept.length > 0 ? selectAddresses(request, kept, context) : allocation;
    allocations.set(request, { ...allocation, addresses, ports });
  }
  return allocations;
}

function keptPorts(request: Request, context: NodeAllocationContext): string[] {
  const { held, ports } = request;
  if (held.reason === "PoolAddress") return [];
  return commonPorts(ports, held.ports).filter((port) => !context.nodePortOwner(port, request));
}

function selectAddresses(request: Request, ports: string[], context: NodeAllocationContext): Allocation {
  const { requestedIps, families } = request;
  const problem = validateRequestedIps(request);
  if (problem !== undefined) return failedAllocation("NoAddress", problem);
  const nodePort = ports.find((port) => context.nodePortOwner(port, request));
  if (nodePort !== undefined)
    return failedAllocation(
      "PortsTaken",
      `port ${nodePort} is a NodePort of Service ${context.nodePortOwner(nodePort, request)}: ${remedy}`,
    );
  const addressesOf = ({ addresses }: BalancerNode): string[] =>
    addresses
      .map(canonicalIp)
      .filter((each) =>
        requestedIps.length > 0 ? requestedIps.includes(each) : families.includes(familyOf(each)!),
      );
  const nodes = context.nodes.filter((node) => !node.isExcluded && addressesOf(node).length > 0);
  if (nodes.length === 0)
    return requestedIps.length > 0
      ? failedAllocation(
          "NoAddress",
          `no eligible node has address ${requestedIps.join(" or ")}, and no address pool is configured`,
        )
      : failedAllocation("NoAddress", `no eligible node has an IPv${families.join(" or IPv")} address`);

  const requestedPorts = new Set(ports);
  const busyOn = ({ name, offer }: BalancerNode): string[] =>
    [...(offer?.busyPorts ?? []), ...context.hostPorts(name, request)].filter((port) =>
      requestedPorts.has(port),
    );
  const available = nodes.filter(
    (node) => requestedPorts.isSubsetOf(new Set(node.offer?.freePorts)) && busyOn(node).length === 0,
  );
  if (available.length === 0) {
    const reporting = preferNodes(nodes, ({ isReady, offer }) => isReady && offer !== undefined);
    if (reporting.some((node) => busyOn(node).length === 0))
      return failedAllocation("WaitingForNodes", "waiting for a node to report that the ports are free");
    return failedAllocation(
      "PortsTaken",
      `port ${[...new Set(reporting.flatMap(busyOn))].join(", ")} is already in use on the nodes: ${remedy}`,
    );
  }
  const ready = preferNodes(available, ({ isReady }) => isReady);
  const serving = request.isLocal ? context.servingNodes(request) : undefined;
  const addresses = preferNodes(ready, ({ name }) => serving?.has(name) ?? true).flatMap(addressesOf);
  return { reason: "NodeAddresses", addresses: [...new Set(addresses)], ports };
}
