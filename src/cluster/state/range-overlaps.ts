/** Compares a cluster's pod and Service ranges with the networks that a host uses. Pure. */
import * as v from "valibot";
import { nthAddressInCidr, singleHostCidr, splitCidrs } from "#kube/kinds/ip-families.ts";
import { cidrContains, parseCidr } from "#kube/kinds/ip.ts";
import type { ClusterSettings } from "./identity.ts";

export const usedNetworkSchema = v.object({
  /** A single address has the full prefix length. */
  cidr: v.string(),
  kind: v.picklist(["address", "gateway", "resolver", "route", "neighbour"]),
  /** For example, "the gateway 10.42.0.1 on eth0". */
  description: v.string(),
  /** True for what connects the host to its LAN and the internet. No CNI plugin or service proxy has created it. */
  isUplink: v.boolean(),
});
export type UsedNetwork = v.InferOutput<typeof usedNetworkSchema>;

export type RangeSettings = Pick<ClusterSettings, "clusterCidr" | "serviceCidr" | "cni" | "serviceProxy">;

export interface ClusterRange {
  cidr: string;
  purpose: "pod" | "Service";
  /** True if other software routes the range, so that its devices and routes are expected there. */
  isExternal: boolean;
}

export interface Overlap {
  range: ClusterRange;
  network: UsedNetwork;
  /** True if the range covers the whole network. Otherwise the host loses only a part of a larger network. */
  isTotal: boolean;
}

export function rangesOf({ clusterCidr, serviceCidr, cni, serviceProxy }: RangeSettings): ClusterRange[] {
  const isExternal = cni === "none";
  return [
    ...splitCidrs(clusterCidr).map((cidr): ClusterRange => ({ cidr, purpose: "pod", isExternal })),
    ...splitCidrs(serviceCidr).map((cidr): ClusterRange => ({
      cidr,
      purpose: "Service",
      isExternal: isExternal || serviceProxy === "none",
    })),
  ];
}

/** Returns the first network that the range covers, or else the first that it overlaps. */
export function findOverlap(range: ClusterRange, networks: readonly UsedNetwork[]): Overlap | undefined {
  const own = parseCidr(range.cidr)!;
  let partial: Overlap | undefined;
  for (const network of networks) {
    const other = parseCidr(network.cidr);
    if (other === undefined || (range.isExternal && !network.isUplink)) continue;
    if (other.bits >= own.bits && cidrContains(own, other)) return { range, network, isTotal: true };
    if (cidrContains(other, own)) partial ??= { range, network, isTotal: false };
  }
  return partial;
}

/** Returns why a host would lose one of its networks if it became a node, or undefined if it would not. */
export function cutOffReason(settings: RangeSettings, networks: readonly UsedNetwork[]): string | undefined {
  // A host can list the cluster's DNS in advance, next to its own resolvers.
  const clusterDns = singleHostCidr(nthAddressInCidr(settings.serviceCidr, 10));
  const others = networks.filter(({ kind, cidr }) => kind !== "resolver" || cidr !== clusterDns);
  const needed = others.some(({ kind }) => kind === "resolver") ? others : networks;
  const overlap = rangesOf(settings)
    .map((range) => findOverlap(range, needed))
    .find((each) => each?.isTotal);
  return overlap && `${describeOverlap(overlap)}, which this host would no longer reach`;
}

export function describeOverlap({ range, network }: Overlap): string {
  return `the ${range.purpose} range ${range.cidr} overlaps ${network.description}`;
}
