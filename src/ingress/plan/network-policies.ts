/**
 * Enforces NetworkPolicies when the ingress proxy calls a Service in another namespace for an `auth-url` or ExternalName.
 * The proxy uses the host network, and a node's connections to its own pods are exempt from NetworkPolicies. The routing
 * table therefore gets only endpoints that every pod of the calling namespace may connect to.
 */
import type { NetworkPolicyPeer, NetworkPolicyPort } from "#kube/kinds/types/networking-v1.d.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { servingPorts } from "#kube/kinds/core/host-ports.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { isEmptySelector, matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { Labels } from "#kube/kinds/label-selector.ts";
import type { Draft } from "./draft.ts";
import type { Endpoint } from "./model.ts";
import type { Backend } from "./targets.ts";
import { keyOf, listIn, Problem } from "./view.ts";
import type { Objects, View } from "./view.ts";

type Policy = Objects["NetworkPolicy"];
type Pod = Objects["Pod"];

export function applyNetworkPolicies(
  draft: Draft,
  serviceKey: string,
  backend: Backend,
  callerNamespace: string,
): Backend | Problem {
  const { view } = draft;
  const [namespace = ""] = serviceKey.split("/");
  const policies = listIn(view, "NetworkPolicy", namespace).filter(
    ({ spec }) => spec?.policyTypes?.includes("Ingress") !== false,
  );
  if (policies.length === 0) return backend;
  const labels = view.get("Namespace", callerNamespace)?.metadata.labels;
  const pods = podsByAddress(view, serviceKey, namespace);
  const all = draft.endpointsOf(backend);
  const denials = all.map((each) => denyingPolicy(policies, labels, each, pods.get(each.ip)));
  const allowed = all.filter((_, index) => denials[index] === undefined);
  if (allowed.length === all.length) return backend;
  if (allowed.length === 0)
    return new Problem(
      "RefNotPermitted",
      `NetworkPolicy ${keyOf(denials[0]!)} does not allow all pods of namespace ${callerNamespace} to connect to Service ${serviceKey}`,
    );
  const key = `${backend.key} for ${callerNamespace}`;
  draft.put(key, () => allowed);
  return { ...backend, key };
}

/**
 * Returns a policy that denies the connection, if any. If the pod is unknown, any policy may isolate it, and only a
 * policy that selects all pods can allow the connection.
 */
function denyingPolicy(
  policies: Policy[],
  callerLabels: Labels,
  { ip, port }: Endpoint,
  pod: Pod | undefined,
): Policy | undefined {
  const selecting = policies.filter(({ spec }) =>
    pod
      ? matchesLabelSelector(spec?.podSelector ?? {}, pod.metadata.labels)
      : isEmptySelector(spec?.podSelector),
  );
  const isAllowed = selecting.some(({ spec }) =>
    spec?.ingress?.some(
      ({ from = [], ports = [] }) =>
        (from.length === 0 || from.some((peer) => coversNamespace(peer, callerLabels, ip))) &&
        (ports.length === 0 || ports.some((each) => coversPort(each, port, pod))),
    ),
  );
  return isAllowed ? undefined : (pod ? selecting : policies)[0];
}

function coversNamespace(
  { ipBlock, namespaceSelector, podSelector }: NetworkPolicyPeer,
  labels: Labels,
  ip: string,
): boolean {
  if (ipBlock)
    return ipBlock.cidr.endsWith("/0") && !ipBlock.except?.length && familyOf(ipBlock.cidr) === familyOf(ip);
  return matchesLabelSelector(namespaceSelector, labels) && isEmptySelector(podSelector);
}

function coversPort(
  { protocol = "TCP", port, endPort }: NetworkPolicyPort,
  number: number,
  pod: Pod | undefined,
): boolean {
  if (protocol !== "TCP") return false;
  if (typeof port !== "string") return port === undefined || (port <= number && number <= (endPort ?? port));
  return servingPorts(pod?.spec ?? { containers: [] }).some(
    (each) => each.name === port && each.containerPort === number && (each.protocol ?? "TCP") === "TCP",
  );
}

function podsByAddress(view: View, serviceKey: string, namespace: string): Map<string, Pod | undefined> {
  return new Map(
    view
      .slicesOf(serviceKey)
      .flatMap(({ endpoints }) => endpoints ?? [])
      .filter(({ targetRef }) => targetRef?.kind === "Pod")
      .map(({ addresses: [address = ""], targetRef }) => [
        canonicalAddress(address),
        view.get("Pod", `${namespace}/${targetRef?.name}`),
      ]),
  );
}
