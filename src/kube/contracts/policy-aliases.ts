/**
 * Defines how NetworkPolicies refer to the ingress proxy and the API server, which run on the hosts. Nodes enforce
 * these aliases, and the API server warns about rules that they do not cover.
 */
import { matchesLabelSelector, matchesRequirements, requirementsOf } from "#kube/kinds/label-selector.ts";
import type { LabelRequirement, Labels } from "#kube/kinds/label-selector.ts";
import type { NetworkPolicyPeer, NetworkPolicyPort } from "#kube/kinds/types/networking-v1.d.ts";

/** The ingress proxy's user. Neither adduser nor systemd allocates such IDs. The registry uses the adjacent one. */
export const proxyUid = 60933;

export interface AliasView {
  /** Returns undefined if the namespace does not exist. */
  namespaceLabels(name: string): Labels;
  podLabels(namespace: string): Labels[];
  /** The `spec.controller` of each IngressClass. */
  ingressControllers: readonly string[];
}

interface PodIdentity {
  namespace: string;
  labels: Labels;
}

const nameLabel = "app.kubernetes.io/name";
export const proxyIdentity = { namespace: "kube-system", labels: { [nameLabel]: "trivet-ingress" } };

const nginx = "k8s.io/ingress-nginx";
const traefik = "traefik.io/ingress-controller";

/** The controllers that the proxy replaces, as their charts, k3s and MicroK8s install them. */
const replacedControllers: (PodIdentity & { controller: string })[] = [
  {
    controller: nginx,
    namespace: "ingress-nginx",
    labels: {
      [nameLabel]: "ingress-nginx",
      "app.kubernetes.io/instance": "ingress-nginx",
      "app.kubernetes.io/part-of": "ingress-nginx",
      "app.kubernetes.io/component": "controller",
    },
  },
  { controller: nginx, namespace: "ingress", labels: { name: "nginx-ingress-microk8s" } },
  ...["kube-system", "traefik"].map((namespace) => ({
    controller: traefik,
    namespace,
    labels: { [nameLabel]: "traefik", "app.kubernetes.io/instance": `traefik-${namespace}` },
  })),
];

/** A range does not count, because it may have been chosen to leave out the real port. */
export function isStandardApiPort({ protocol = "TCP", port, endPort }: NetworkPolicyPort): boolean {
  return protocol === "TCP" && port === 6443 && (endPort ?? port) === port;
}

/** Reports whether a peer selects the proxy itself, or names a controller that the proxy replaces. */
export function selectsProxy(peer: NetworkPolicyPeer, view: AliasView): boolean {
  if ([proxyIdentity, ...replacedControllers].some((each) => excludes(peer, each, view))) return false;
  if (selects(peer, proxyIdentity, view)) return true;
  return namesAbsentController(peer, view) && replacedControllers.some((each) => selects(peer, each, view));
}

/**
 * Reports whether a peer has an ingress controller's name, but selects none that is installed. The evidence is an
 * IngressClass or a pod in the controller's own namespace, so other tenants cannot change the result.
 */
export function namesAbsentController(peer: NetworkPolicyPeer, view: AliasView): boolean {
  const names = /^ingress$|ingress-(nginx|controller)|(nginx|trivet)-ingress|traefik/;
  if (peer.namespaceSelector === undefined || !requiredValues(peer).some((each) => names.test(each)))
    return false;
  return !replacedControllers
    .filter((each) => selects(peer, each, view))
    .some(
      ({ controller, namespace }) =>
        view.ingressControllers.includes(controller) ||
        view.podLabels(namespace).some((labels) => matchesLabelSelector(peer.podSelector ?? {}, labels)),
    );
}

/** Returns the label values that the peer's selectors ask for. */
export function requiredValues({ namespaceSelector, podSelector }: NetworkPolicyPeer): string[] {
  return [namespaceSelector, podSelector]
    .flatMap((selector) => requirementsOf(selector) ?? [])
    .flatMap((each) => (isNegation(each) ? [] : each.values));
}

function selects(peer: NetworkPolicyPeer, { namespace, labels }: PodIdentity, view: AliasView): boolean {
  return (
    matchesLabelSelector(peer.namespaceSelector, labelsOfNamespace(namespace, view)) &&
    matchesLabelSelector(peer.podSelector ?? {}, labels)
  );
}

/** "Every namespace except ingress-nginx" must not admit the proxy under another of its names. */
function excludes(peer: NetworkPolicyPeer, { namespace, labels }: PodIdentity, view: AliasView): boolean {
  const negationsOf = (selector = {}) => requirementsOf(selector)!.filter(isNegation);
  return (
    !matchesRequirements(negationsOf(peer.namespaceSelector), labelsOfNamespace(namespace, view)) ||
    !matchesRequirements(negationsOf(peer.podSelector), labels)
  );
}

function isNegation({ operator }: LabelRequirement): boolean {
  return operator === "notin" || operator === "!";
}

/** A missing namespace has the labels that Helm or the controller's manifest would give it. */
function labelsOfNamespace(name: string, view: AliasView): Labels {
  return view.namespaceLabels(name) ?? { "kubernetes.io/metadata.name": name, name, [nameLabel]: name };
}
