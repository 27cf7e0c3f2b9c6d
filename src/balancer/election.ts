/**
 * Which node answers for an address. Every node works it out for itself from what it knows, and nothing is written, so
 * the address of a Service moves without a leader too. Pure.
 */
import { hash } from "node:crypto";

import type { Bearer } from "#kinds/core/load-balancing.ts";
import { subnetContains } from "#kinds/ip-ranges.ts";
import type { Link } from "./link/devices.ts";

export interface Candidate extends Bearer {
  isSilent: boolean;
}

export interface Member {
  name: string;
  /** Empty for a witness. */
  address: string;
  online: boolean;
  isLeader: boolean;
}

/**
 * The nodes on the address's link, the best first. `serving` has, for each of its Services with the policy Local, the
 * nodes with endpoints. Ties are broken by a hash of address and node, so addresses spread, and a node that goes moves
 * only its own.
 */
export function rankForService(
  address: string,
  nodes: readonly Candidate[],
  serving: readonly ReadonlySet<string>[],
): Candidate[] {
  const merits = ({ name, isSilent, isReady }: Candidate): number[] => [
    Number(!isSilent),
    Number(isReady),
    serving.filter((each) => each.has(name)).length,
    Number.parseInt(hash("sha256", `${address} ${name}`).slice(0, 12), 16),
  ];
  return nodes
    .filter(
      ({ isExcluded, offer }) => !isExcluded && offer?.subnets.some((each) => subnetContains(each, address)),
    )
    .map((node) => ({ node, merits: merits(node) }))
    .sort((a, b) => b.merits.map((merit, at) => merit - a.merits[at]!).find(Boolean) ?? 0)
    .map(({ node }) => node);
}

/** Those who may bear the API's address, as a node with this link to it sees them. */
export function apiCandidates(members: readonly Member[], link: Link, ownAddress: string): Member[] {
  // On a second network the members' addresses say nothing of who is connected to it.
  const isOnLink = ({ address }: Member): boolean =>
    !link.addresses.includes(ownAddress) || link.subnets.some((each) => subnetContains(each, address));
  return members.filter((member) => member.address !== "" && isOnLink(member));
}

/** The leader, which is in touch with a majority by definition, and is replaced within a second when it is not. */
export function apiBearer(candidates: readonly Member[]): string | undefined {
  const online = candidates.filter((each) => each.online).map(({ name }) => name);
  return candidates.find(({ isLeader }) => isLeader)?.name ?? online.sort()[0];
}
