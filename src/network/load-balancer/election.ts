/**
 * Elects the node that holds a LoadBalancer address or the API's virtual IP. Every node computes the result locally and
 * writes nothing, so a Service's address can fail over even without a leader. Pure.
 */
import { hash } from "node:crypto";

import { canHoldAddress } from "#kube/contracts/load-balancing.ts";
import type { BalancerNode } from "#kube/contracts/load-balancing.ts";
import { subnetContains } from "#kube/kinds/ip-ranges.ts";
import type { Link } from "./link/devices.ts";

export interface Candidate extends BalancerNode {
  isUnreachable: boolean;
}

/** A member of the datastore's Raft group. */
export interface Member {
  name: string;
  /** The address is empty for a witness, a member that votes but has no API server. */
  address: string;
  online: boolean;
  isLeader: boolean;
  /** True if the member has recently announced that its API server is serving. */
  standsForApi?: boolean;
}

/**
 * Returns true if `self` ranks first among the nodes on the address's link. For each of the address's Services with
 * `externalTrafficPolicy: Local`, `serving` lists the nodes with endpoints. A hash of address and node breaks ties, so
 * addresses spread across the nodes and a failed node moves only its own. Most nodes meet a better one after a few
 * comparisons.
 */
export function winsService(
  address: string,
  self: Candidate,
  nodes: readonly Candidate[],
  serving: readonly ReadonlySet<string>[],
): boolean {
  const scores = ({ name, isUnreachable, isReady, offer }: Candidate): number[] => [
    Number(!isUnreachable),
    Number(isReady),
    // A node that found another host using the address yields to the next, which probes too and either takes the
    // address or confirms the conflict. `offer` is the load balancer state that each node publishes in an annotation.
    Number(!offer?.foreignAddresses.includes(address)),
    serving.filter((each) => each.has(name)).length,
    Number.parseInt(hash("sha256", `${address} ${name}`).slice(0, 12), 16),
  ];
  const own = scores(self);
  const isBetter = (node: Candidate): boolean =>
    canHoldAddress(node, address) &&
    (scores(node)
      .map((score, index) => score - own[index]!)
      .find(Boolean) ?? 0) > 0;
  return canHoldAddress(self, address) && !nodes.some(isBetter);
}

/** Returns the members that may hold the API's virtual IP, which this node reaches through `link`. */
export function virtualIpCandidates(members: readonly Member[], link: Link, ownAddress: string): Member[] {
  // If the link is a secondary network, the members' addresses do not show which of them are attached to it.
  const isOnLink = ({ address }: Member): boolean =>
    !link.addresses.includes(ownAddress) || link.subnets.some((each) => subnetContains(each, address));
  return members.filter((member) => member.address !== "" && isOnLink(member));
}

/**
 * Prefers the leader, which has a quorum and is replaced within a second if it loses that. A replica keeps leading
 * while its API server starts, stops or hangs, so only members that offer to hold the address are eligible. If none
 * does, all are.
 */
export function electVirtualIpHolder(candidates: readonly Member[]): string | undefined {
  const offering = candidates.filter(({ standsForApi }) => standsForApi);
  const eligible = offering.length > 0 ? offering : candidates;
  const online = eligible.filter((each) => each.online).map(({ name }) => name);
  return eligible.find(({ isLeader }) => isLeader)?.name ?? online.sort()[0];
}
