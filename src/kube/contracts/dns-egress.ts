/**
 * Decides whether NetworkPolicies let a pod resolve names outside the cluster. Every pod can query the cluster DNS, but
 * a forwarded query carries its name to servers that the pod could not reach itself.
 */
import { subnetContains } from "#kube/kinds/ip-ranges.ts";
import { parseCidr } from "#kube/kinds/ip.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { Labels } from "#kube/kinds/label-selector.ts";
import type {
  NetworkPolicy,
  NetworkPolicyPeer,
  NetworkPolicyPort,
} from "#kube/kinds/types/networking-v1.d.ts";

export interface ClusterDns {
  /** The address of the DNS Service, and one in the pod range, where other distributions run the server. */
  addresses: readonly string[];
  /** The labels of the namespace kube-system. */
  namespaceLabels: Labels;
}

const dnsNamespace = "kube-system";
/** The labels of the DNS pods of kubeadm, k3s and MicroK8s, of CoreDNS' chart, and of NodeLocal DNSCache. */
const dnsPodLabels: readonly Labels[] = [
  { "k8s-app": "kube-dns" },
  { "k8s-app": "coredns", "app.kubernetes.io/name": "coredns", "app.kubernetes.io/instance": "coredns" },
  { "k8s-app": "node-local-dns" },
];

export function restrictsEgress({ spec }: NetworkPolicy): boolean {
  return spec?.policyTypes?.includes("Egress") ?? spec?.egress !== undefined;
}

/** `policies` are those of the pod's namespace. */
export function mayResolveOutside(
  podLabels: Labels,
  policies: readonly NetworkPolicy[],
  dns: ClusterDns,
): boolean {
  const selecting = policies.filter(
    (policy) =>
      restrictsEgress(policy) && matchesLabelSelector(policy.spec?.podSelector ?? {}, podLabels ?? {}),
  );
  return selecting.length === 0 || selecting.some((policy) => allowsDns(policy, dns));
}

function allowsDns({ metadata, spec }: NetworkPolicy, dns: ClusterDns): boolean {
  return (spec?.egress ?? []).some(
    ({ to = [], ports = [] }) =>
      (ports.length === 0 || ports.some(isDnsPort)) &&
      (to.length === 0 || to.some((peer) => isDnsServer(peer, metadata.namespace, dns))),
  );
}

function isDnsPort({ protocol = "TCP", port, endPort }: NetworkPolicyPort): boolean {
  if (protocol === "SCTP") return false;
  if (typeof port === "string") return port === (protocol === "TCP" ? "dns-tcp" : "dns");
  return port === undefined || (port <= 53 && 53 <= (endPort ?? port));
}

function isDnsServer(peer: NetworkPolicyPeer, policyNamespace: string | undefined, dns: ClusterDns): boolean {
  const { ipBlock, namespaceSelector, podSelector = {} } = peer;
  if (ipBlock !== undefined) {
    const { cidr, except = [] } = ipBlock;
    const isAllowed = (address: string): boolean =>
      subnetContains(cidr, address) && !except.some((each) => subnetContains(each, address));
    // A pod that may reach the internet can query any public resolver.
    return parseCidr(cidr)?.bits === 0 || dns.addresses.some(isAllowed);
  }
  const isInNamespace = namespaceSelector
    ? matchesLabelSelector(namespaceSelector, dns.namespaceLabels ?? {})
    : policyNamespace === dnsNamespace;
  return isInNamespace && dnsPodLabels.some((labels) => matchesLabelSelector(podSelector, labels));
}
