/** Decides on which links a node answers, and with which addresses. Pure. */
import type { NameTable } from "#kube/contracts/mdns.ts";
import { filterByFamily, ipFamilies, splitCidrs } from "#kube/kinds/ip-families.ts";
import { subnetContains } from "#kube/kinds/ip-ranges.ts";
import type { Link } from "#network/load-balancer/link/devices.ts";
import type { Publication } from "./records.ts";

export interface NodeView {
  nodeIP: string;
  clusterCidr: string;
  isUnreachable(nodeName: string): boolean;
}

type Subnets = Pick<Link, "subnets" | "addresses">;

/** This limit keeps a name's records in one packet. */
const addressesPerFamilyMax = 8;

/**
 * Returns the names for a link, or undefined if the node must stay off that link. A link gets the addresses in its own
 * subnets. The link with the node's address also gets the names that have only routed addresses.
 */
export function namesOnLink(
  table: NameTable,
  link: Subnets,
  node: NodeView,
): Map<string, Publication> | undefined {
  const podRanges = splitCidrs(node.clusterCidr);
  const isPrimary = link.addresses.includes(node.nodeIP);
  if (!isPrimary && link.addresses.some((each) => isInAny(podRanges, each))) return undefined;
  const names = new Map<string, Publication>();
  for (const { name, addresses } of table.names) {
    const onLink = addresses.filter((each) => isInAny(link.subnets, each));
    const usable = onLink.length > 0 || !isPrimary ? onLink : addresses;
    if (usable.length > 0) names.set(name, withoutFailedNodes(usable, table, node));
  }
  return isPrimary || names.size > 0 ? names : undefined;
}

export function isInAny(subnets: readonly string[], address: string): boolean {
  return subnets.some((subnet) => subnetContains(subnet, address));
}

/** Suspicion alone never removes a name's last address. */
function withoutFailedNodes(addresses: string[], { nodes }: NameTable, node: NodeView): Publication {
  const alive = addresses.filter((each) => nodes[each] === undefined || !node.isUnreachable(nodes[each]));
  const kept = (alive.length > 0 ? alive : addresses).toSorted();
  return {
    addresses: ipFamilies.flatMap((family) => filterByFamily(family, kept).slice(0, addressesPerFamilyMax)),
    isPartial: alive.length * 2 < addresses.length,
  };
}
