/**
 * Finds the rules of a NetworkPolicy that are meant for an ingress controller, the API server or cluster DNS, but do
 * not match Trivet's. There is no warning if another rule for the same pods allows the traffic.
 */
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import {
  isStandardApiPort,
  namesAbsentController,
  proxyIdentity,
  requiredValues,
  selectsProxy,
} from "#kube/contracts/policy-aliases.ts";
import { singleHostCidr } from "#kube/kinds/ip-families.ts";
import { overlapOf, rangeOf } from "#kube/kinds/ip-ranges.ts";
import { cidrContains, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import { isEmptySelector, matchesLabelSelector, requirementsOf } from "#kube/kinds/label-selector.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import type {
  NetworkPolicy,
  NetworkPolicyPeer,
  NetworkPolicyPort,
} from "#kube/kinds/types/networking-v1.d.ts";
import { equalJson } from "#lib/base/json.ts";
import { clusterView } from "./cluster-view.ts";
import type { ClusterNetwork, ClusterView } from "./cluster-view.ts";

interface Rule {
  path: string;
  peers: NetworkPolicyPeer[];
  ports: NetworkPolicyPort[];
}

interface Rules {
  own: Rule[];
  /** Returns these rules and those of the other policies that select at least the same pods. */
  effective: () => Rule[];
}

/** Each peer may be compared with every pod, so a larger policy is not checked. */
const specBytesMax = 16_384;
const proxyPeer = JSON.stringify({
  namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": proxyIdentity.namespace } },
  podSelector: { matchLabels: proxyIdentity.labels },
});

export function policyWarnings(
  policy: NetworkPolicy,
  registry: ResourceRegistry,
  network: ClusterNetwork,
): string[] {
  if (!isSmall(policy)) return [];
  const cluster = clusterView(registry, network);
  const others = () =>
    cluster.policies(policy.metadata.namespace!).filter((other) => supplements(other, policy));
  const rules = (type: "Ingress" | "Egress"): Rules => ({
    own: rulesOf(policy, type),
    effective: () => [policy, ...others().filter(isSmall)].flatMap((each) => rulesOf(each, type)),
  });
  return [
    proxyWarning(rules("Ingress"), cluster),
    apiWarning(rules("Egress"), cluster),
    dnsWarning(rules("Egress"), cluster),
  ].filter((each) => each !== undefined);
}

function proxyWarning({ own, effective }: Rules, cluster: ClusterView): string | undefined {
  if (!cluster.hasIngressProxy) return undefined;
  const rule = own.find(({ peers }) =>
    peers.some((peer) => namesAbsentController(peer, cluster) && !cluster.selectsPod(peer)),
  );
  if (rule === undefined) return undefined;
  const nodes = cluster.nodes();
  // A node always reaches its own pods.
  if (nodes.length < 2) return undefined;
  const hasAlias = ({ peers }: Rule) => peers.some((peer) => selectsProxy(peer, cluster));
  const admitsProxy = (each: Rule) =>
    (!cluster.hasExternalCni && hasAlias(each)) || nodes.every((node) => admitsNode(each, node, cluster));
  if (effective().some((each) => sharesPort(each, rule) && admitsProxy(each))) return undefined;
  const remedy = cluster.hasExternalCni
    ? 'see "Allow the ingress proxy by address" in the manual'
    : `add the peer ${proxyPeer}`;
  return `${rule.path}: does not admit Trivet's ingress proxy on other nodes; to admit it, ${remedy}`;
}

function apiWarning({ own, effective }: Rules, cluster: ClusterView): string | undefined {
  const { apiAddresses, apiPort, apiServiceIP, hasExternalCni } = cluster;
  if (apiPort === undefined || apiServiceIP === undefined) return undefined;
  const reachesServer = (rule: Rule) => apiAddresses.some((address) => allowsAddress(rule, address));
  const hasAlias = (rule: Rule) => rule.ports.some(isStandardApiPort) && reachesServer(rule);
  // Policies apply after the Service IP is translated, and no pod runs the API server.
  const namesServer = (peer: NetworkPolicyPeer) =>
    peer.ipBlock?.cidr === singleHostCidr(apiServiceIP) || namesSystemPod(peer, "kube-apiserver", cluster);
  const rule = own.find(hasAlias) ?? own.find(({ peers }) => peers.some(namesServer));
  const allowsApi = (each: Rule) =>
    (!hasExternalCni && hasAlias(each)) || (reachesServer(each) && allowsPort(each, apiPort));
  if (rule === undefined || effective().some(allowsApi)) return undefined;
  const hint = hasExternalCni ? ', as in "Allow the API in policies" in the manual' : "";
  return `${rule.path}: does not allow this cluster's API server; allow TCP port ${apiPort} at the addresses of the control-plane nodes${hint}`;
}

/** The built-in network always allows DNS. */
function dnsWarning({ own, effective }: Rules, cluster: ClusterView): string | undefined {
  const { hasExternalCni, dnsServiceIP } = cluster;
  if (!hasExternalCni || dnsServiceIP === undefined) return undefined;
  const namesServer = ({ ports }: Rule, peer: NetworkPolicyPeer) =>
    isEmptySelector(peer.podSelector)
      ? selectsSystemNamespace(peer, cluster) && ports.some(({ port }) => port === 53)
      : namesSystemPod(peer, "kube-dns", cluster);
  const rule = own.find((each) => each.peers.some((peer) => namesServer(each, peer)));
  const allowsDns = (each: Rule) => allowsAddress(each, dnsServiceIP) && allowsPort(each, 53, "UDP");
  if (rule === undefined || effective().some(allowsDns)) return undefined;
  return `${rule.path}: does not allow cluster DNS, which runs on the nodes; allow port 53 at ${singleHostCidr(dnsServiceIP)}, as in "Allow DNS in policies" in the manual`;
}

function rulesOf({ spec }: NetworkPolicy, type: "Ingress" | "Egress"): Rule[] {
  if (!spec?.policyTypes?.includes(type)) return [];
  return type === "Ingress"
    ? (spec.ingress ?? []).map(({ from = [], ports = [] }, at) => ({
        path: `spec.ingress[${at}]`,
        peers: from,
        ports,
      }))
    : (spec.egress ?? []).map(({ to = [], ports = [] }, at) => ({
        path: `spec.egress[${at}]`,
        peers: to,
        ports,
      }));
}

function isSmall({ spec = {} }: NetworkPolicy): boolean {
  return JSON.stringify(spec).length <= specBytesMax;
}

function supplements(other: NetworkPolicy, policy: NetworkPolicy): boolean {
  const termsOf = ({ spec }: NetworkPolicy) => requirementsOf(spec?.podSelector) ?? [];
  const terms = termsOf(policy);
  return (
    other.metadata.name !== policy.metadata.name &&
    termsOf(other).every((term) => terms.some((each) => equalJson(each, term)))
  );
}

function namesSystemPod(peer: NetworkPolicyPeer, name: string, cluster: ClusterView): boolean {
  return (
    requiredValues(peer).includes(name) && selectsSystemNamespace(peer, cluster) && !cluster.selectsPod(peer)
  );
}

function selectsSystemNamespace({ namespaceSelector }: NetworkPolicyPeer, cluster: ClusterView): boolean {
  return matchesLabelSelector(namespaceSelector, cluster.namespaceLabels("kube-system"));
}

/** A node connects from its pod CIDR. Under another plugin, any ipBlock may contain its source address. */
function admitsNode({ peers }: Rule, { spec }: Node, { hasExternalCni }: ClusterView): boolean {
  const podCidr = parseCidr(spec?.podCIDR ?? "");
  const blocks = peers.flatMap(({ ipBlock }) => parseCidr(ipBlock?.cidr ?? "") ?? []);
  return (
    peers.length === 0 ||
    blocks.some((block) => hasExternalCni || !podCidr || overlapOf(rangeOf(block), rangeOf(podCidr)))
  );
}

function allowsAddress({ peers }: Rule, address: string): boolean {
  const ip = parseIp(address);
  const contains = (text: string): boolean => {
    const cidr = parseCidr(text);
    return cidr !== undefined && ip !== undefined && cidrContains(cidr, ip);
  };
  return (
    peers.length === 0 ||
    peers.some(({ ipBlock }) => ipBlock && contains(ipBlock.cidr) && !ipBlock.except?.some(contains))
  );
}

function allowsPort({ ports }: Rule, wanted: NetworkPolicyPort["port"], wantedProtocol = "TCP"): boolean {
  const covers = ({ port, endPort }: NetworkPolicyPort): boolean =>
    port === undefined ||
    port === wanted ||
    (Number(port) <= Number(wanted) && Number(wanted) <= Number(endPort));
  return ports.length === 0 || ports.some((each) => each.protocol === wantedProtocol && covers(each));
}

function sharesPort(rule: Rule, { ports }: Rule): boolean {
  return ports.length === 0 || ports.some(({ port, protocol }) => allowsPort(rule, port, protocol));
}
