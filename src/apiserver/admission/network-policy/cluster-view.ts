/** Reads what the NetworkPolicy warnings depend on from the watch caches. */
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { cachedObject, storedOf } from "#apiserver/registry/stored.ts";
import type { AliasView } from "#kube/contracts/policy-aliases.ts";
import { addonsName, enabledValue, settingsNamespace } from "#kube/contracts/settings.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { ConfigMap, Node, Service } from "#kube/kinds/types/core-v1.d.ts";
import type { EndpointSlice } from "#kube/kinds/types/discovery-v1.d.ts";
import type { IngressClass, NetworkPolicy, NetworkPolicyPeer } from "#kube/kinds/types/networking-v1.d.ts";

export interface ClusterNetwork {
  hasExternalCni: boolean;
}

export interface ClusterView extends AliasView, ClusterNetwork {
  hasIngressProxy: boolean;
  apiServiceIP: string | undefined;
  dnsServiceIP: string | undefined;
  apiAddresses: string[];
  apiPort: number | undefined;
  nodes(): Node[];
  policies(namespace: string): NetworkPolicy[];
  selectsPod(peer: NetworkPolicyPeer): boolean;
}

export function clusterView(registry: ResourceRegistry, { hasExternalCni }: ClusterNetwork): ClusterView {
  const list = (group: string, plural: string, namespace = "") =>
    storedOf(registry.builtIn(group, plural)).cache.list(namespace);
  const clusterIP = (namespace: string, name: string) =>
    (cachedObject(registry, "", "services", namespace, name) as Service | undefined)?.spec?.clusterIP;
  const podLabels = (namespace: string) => list("", "pods", namespace).map(({ labels }) => labels);
  const addons: ConfigMap | undefined = cachedObject(
    registry,
    "",
    "configmaps",
    settingsNamespace,
    addonsName,
  );
  const api = cachedObject(registry, "discovery.k8s.io", "endpointslices", "default", "kubernetes") as
    | EndpointSlice
    | undefined;
  return {
    hasExternalCni,
    hasIngressProxy: addons?.data?.["ingress"] === enabledValue,
    apiServiceIP: clusterIP("default", "kubernetes"),
    dnsServiceIP: clusterIP("kube-system", "kube-dns"),
    apiAddresses: api?.endpoints?.flatMap(({ addresses }) => addresses) ?? [],
    apiPort: api?.ports?.[0]?.port,
    ingressControllers: list("networking.k8s.io", "ingressclasses").flatMap(
      (entry) => (entry.decode() as IngressClass).spec?.controller ?? [],
    ),
    nodes: () => list("", "nodes").map((entry) => entry.decode()),
    policies: (namespace) =>
      list("networking.k8s.io", "networkpolicies", namespace).map((entry) => entry.decode()),
    namespaceLabels: (name) => cachedObject(registry, "", "namespaces", "", name)?.metadata.labels,
    podLabels,
    selectsPod: ({ namespaceSelector, podSelector = {} }) =>
      list("", "namespaces")
        .filter(({ labels }) => matchesLabelSelector(namespaceSelector, labels))
        .some(({ name }) => podLabels(name).some((labels) => matchesLabelSelector(podSelector, labels))),
  };
}
