/** Finds the pod behind a DNS query, and applies its NetworkPolicies to names outside the cluster. Pure. */
import { mayResolveOutside, restrictsEgress } from "#kube/contracts/dns-egress.ts";
import type { ClusterDns } from "#kube/contracts/dns-egress.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import type { NetworkPolicy, Pod } from "#network/state/objects.ts";

export interface DnsClientView {
  policies(namespace?: string): readonly NetworkPolicy[];
  /** The "namespace/name" of the policies that fail closed. */
  rejected: { has(key: string): boolean };
  /** The result can have further pods. */
  podsAt(address: string): readonly Pod[];
  /** Whether only the processes of a node use this address of the pod range. */
  isNodeAddress(address: string): boolean;
  dns: ClusterDns;
}

/**
 * Returns undefined for an unknown client, such as a pod of another node whose status has no address yet, or a node that
 * passes on the queries of others.
 */
export function checkDnsClient(address: string, view: DnsClientView): boolean | undefined {
  if (!view.policies().some(restrictsEgress)) return true;
  const holders = view.podsAt(address).filter((pod) => activeAddressesOf(pod).includes(address));
  if (holders.length === 0) return view.isNodeAddress(address) || undefined;
  const inEffect = (policy: NetworkPolicy): NetworkPolicy =>
    view.rejected.has(`${policy.metadata.namespace}/${policy.metadata.name}`)
      ? { ...policy, spec: { ...policy.spec, egress: [] } }
      : policy;
  return holders.every(({ metadata }) =>
    mayResolveOutside(metadata.labels, view.policies(metadata.namespace).map(inEffect), view.dns),
  );
}

/** An informer index function. */
export function activeAddressesOf({ spec, status }: Pod): string[] {
  if (spec?.hostNetwork || status?.phase === "Succeeded" || status?.phase === "Failed") return [];
  return (status?.podIPs ?? [{ ip: status?.podIP }]).flatMap(({ ip }) => (ip ? canonicalAddress(ip) : []));
}
