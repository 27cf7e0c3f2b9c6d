/**
 * Finds the objects for which this release's defaults change something. The previous release took an unset setting to
 * be off, and had switches for behavior that is now always on.
 */
import { ignoreReasons } from "#lib/base/errors.ts";
import { readSettingsData } from "#kube/client/cluster-settings.ts";
import type { Client, ResourceName } from "#kube/client/types.ts";
import type { ConfigData } from "#kube/contracts/config-key.ts";
import { storedText } from "#kube/contracts/former-settings.ts";
import { balancerReasonOf } from "#kube/contracts/load-balancing.ts";
import { upstreamTolerationSeconds } from "#kube/contracts/pod-failover.ts";
import { isStandardApiPort, selectsProxy } from "#kube/contracts/policy-aliases.ts";
import type { AliasView } from "#kube/contracts/policy-aliases.ts";
import { customDnsName, settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { isMirrorPod } from "#kube/kinds/core/pod-references.ts";
import { podLimits } from "#kube/kinds/core/pod-requests.ts";
import { isHugePages } from "#kube/kinds/core/resource-names.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import * as resources from "#kube/kinds/resources.ts";
import { localProvisioner } from "#kube/kinds/storage/provisioning.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import { repositoryOf } from "#node/kubelet/plan/image-policy.ts";
import type { Findings } from "./steps.ts";

export interface ClusterObjects {
  settings: ConfigData;
  customDns: resources.ConfigMap | undefined;
  flowSchemas: KubeObject[];
  ingressClasses: resources.IngressClass[];
  ingresses: resources.Ingress[];
  namespaces: KubeObject[];
  networkPolicies: resources.NetworkPolicy[];
  nodes: resources.Node[];
  persistentVolumes: resources.PersistentVolume[];
  pods: resources.Pod[];
  services: resources.Service[];
  storageClasses: resources.StorageClass[];
}

interface Change {
  key: string;
  effect: string;
  /** Returns the names of the objects. A change without it is only noted. */
  affected?(objects: ClusterObjects): string[];
  /** The values that accept the default, and that keep the old behavior. A removed switch has none. */
  choices?: [accept: string, keep: string];
}

/** `client` must be able to list objects in all namespaces. Rejects if a read fails. */
export async function checkChangedDefaults(client: Client): Promise<Findings> {
  const settings = await readSettingsData(client);
  if (!changes.some((change) => applies(change, settings))) return { risks: [], notes: [] };
  const list = async <T extends KubeObject>(resource: ResourceName): Promise<T[]> =>
    (await client.list<T>(resource)).items;
  return changedDefaults({
    settings,
    customDns: await client
      .get(resources.configMaps, settingsNamespace, customDnsName)
      .catch(ignoreReasons("NotFound")),
    flowSchemas: await list(resources.flowSchemas),
    ingressClasses: await list(resources.ingressClasses),
    ingresses: await list(resources.ingresses),
    namespaces: await list(resources.namespaces),
    networkPolicies: await list(resources.networkPolicies),
    nodes: await list(resources.nodes),
    persistentVolumes: await list(resources.persistentVolumes),
    pods: await list(resources.pods),
    services: await list(resources.services),
    storageClasses: await list(resources.storageClasses),
  });
}

/** Each risk ends with a command that works before the upgrade, and after which the risk is no longer reported. */
export function changedDefaults(objects: ClusterObjects): Findings {
  const findings: Findings = { risks: [], notes: [] };
  for (const change of changes.filter((each) => applies(each, objects.settings))) {
    const { key, effect, choices } = change;
    const names = [...new Set(change.affected?.(objects))];
    const summary = `${key} will be ${choices?.[0] ?? "always on"}, so ${effect}`;
    if (names.length > 0) findings.risks.push(`${summary}: ${names.join(", ")}; ${remedyOf(change)}`);
    else if (change.affected === undefined) findings.notes.push(summary);
  }
  return findings;
}

const changes: readonly Change[] = [
  {
    key: "private-images",
    effect: "pods without a pull secret can no longer use an image that another pod has pulled with one",
    affected: borrowersOfImages,
    choices: ["on", "off"],
  },
  {
    key: "huge-page-limits",
    effect: "new containers cannot use their node's huge pages without requesting them",
    affected: podsWithUnlimitedHugePages,
  },
  {
    key: "network-policy-aliases",
    effect: "some policies also allow the ingress proxy, or the API server",
    affected: widenedPolicies,
  },
  {
    key: "ingress-nginx-rules",
    effect:
      "satisfy, rate limit exemptions, a host's regular expressions and ExternalName backends admit more requests",
    affected: widenedIngresses,
  },
  {
    key: "coredns-custom",
    effect: "cluster DNS applies the directives of",
    affected: ({ customDns }) => (customDns?.data ? namesOf("ConfigMap", [customDns]) : []),
  },
  {
    key: "load-balancer-finalizer",
    effect: "LoadBalancer Services get finalizers",
    affected: ({ services }) =>
      namesOf(
        "Service",
        services.filter((each) => balancerReasonOf(each) !== undefined),
      ),
  },
  {
    key: "vxlan-filter",
    effect: "the pod network drops the packets of a node whose address is translated (NAT)",
    // Nothing in the API shows whether an address is translated.
    affected: ({ nodes }) => (nodes.length > 1 ? namesOf("Node", nodes) : []),
    choices: ["on", "off"],
  },
  {
    key: "priority-and-fairness",
    effect: "custom FlowSchemas can delay or reject requests",
    affected: ({ flowSchemas }) =>
      namesOf(
        "FlowSchema",
        flowSchemas.filter((each) => !isBuiltIn(each)),
      ),
    choices: ["on", "off"],
  },
  {
    key: "pod-failover",
    effect: "pods that are created later leave an unreachable node after seconds instead of 5 minutes",
    affected: ({ pods }) => workloadsOf(pods.filter(hasDefaultToleration)),
    // The previous release stores nothing for "off". This time results in the same tolerations.
    choices: ["20s", "313s"],
  },
  {
    key: "volume-trash",
    effect: "the data of a deleted volume stays on its node for that long",
    affected: ({ persistentVolumes }) =>
      namesOf("PersistentVolume", persistentVolumes.filter(isDeletedWithClaim)),
    choices: ["24h", "off"],
  },
  {
    key: "volume-comparison",
    effect: "both copies of each replicated volume are read that often",
    affected: ({ persistentVolumes }) => namesOf("PersistentVolume", persistentVolumes.filter(isReplicated)),
    choices: ["30d", "off"],
  },
  {
    key: "volume-write-through",
    effect: "new replicated volumes flush each write, which is slower",
    affected: ({ storageClasses }) => namesOf("StorageClass", storageClasses.filter(inheritsWriteThrough)),
    choices: ["on", "off"],
  },
  { key: "audit-log", effect: "control-plane nodes write an audit log", choices: ["on", "off"] },
  {
    key: "undo-history",
    effect: "control-plane nodes keep earlier versions of objects",
    choices: ["7d", "off"],
  },
  { key: "daily-backups", effect: "control-plane nodes keep three backups", choices: ["on", "off"] },
];

function applies({ key, choices }: Change, settings: ConfigData): boolean {
  return choices === undefined ? settings[key] !== "on" : storedText(settings, key) === undefined;
}

/** The installed command may already be this release's, which cannot set a removed switch. */
function remedyOf({ key, choices }: Change): string {
  if (choices !== undefined)
    return `to accept that, run "trivet settings set ${key}=${choices[0]}"; to prevent it, set ${key}=${choices[1]}`;
  const patch = `patch configmap ${settingsName} -n ${settingsNamespace} -p '${JSON.stringify({ data: { [key]: "on" } })}'`;
  return `review them, then run: trivet kubectl ${patch}`;
}

function borrowersOfImages({ pods }: ClusterObjects): string[] {
  const containersOf = ({ spec }: resources.Pod) => [...(spec.initContainers ?? []), ...spec.containers];
  const hasSecret = ({ spec }: resources.Pod) => (spec.imagePullSecrets ?? []).length > 0;
  const mayBePrivate = new Set(
    pods.filter(hasSecret).flatMap((pod) => containersOf(pod).map(({ image = "" }) => repositoryOf(image))),
  );
  const borrows = (pod: resources.Pod) =>
    containersOf(pod).some(
      ({ image = "", imagePullPolicy }) =>
        imagePullPolicy !== "Always" && mayBePrivate.has(repositoryOf(image)),
    );
  return workloadsOf(pods.filter((pod) => !hasSecret(pod) && borrows(pod)));
}

function podsWithUnlimitedHugePages({ nodes, pods }: ClusterObjects): string[] {
  const offersHugePages = ({ status }: resources.Node) =>
    Object.entries(status?.capacity ?? {}).some(
      ([name, amount]) => isHugePages(name) && String(amount) !== "0",
    );
  const nodeNames = new Set(nodes.filter(offersHugePages).map(({ metadata }) => metadata.name));
  return workloadsOf(
    pods.filter(
      (pod) =>
        nodeNames.has(pod.spec.nodeName ?? "") &&
        !isMirrorPod(pod) &&
        !podLimits(pod.spec).keys().some(isHugePages),
    ),
  );
}

function widenedPolicies({ networkPolicies, namespaces, pods, ingressClasses }: ClusterObjects): string[] {
  const view: AliasView = {
    namespaceLabels: (name) => namespaces.find(({ metadata }) => metadata.name === name)?.metadata.labels,
    podLabels: (name) =>
      pods.flatMap(({ metadata }) => (metadata.namespace === name ? [metadata.labels] : [])),
    ingressControllers: ingressClasses.flatMap(({ spec }) => spec?.controller ?? []),
  };
  const isWidened = ({ spec }: resources.NetworkPolicy) =>
    spec?.ingress?.some(({ from }) =>
      from?.some((peer) => peer.namespaceSelector && selectsProxy(peer, view)),
    ) || spec?.egress?.some(({ ports }) => ports?.some(isStandardApiPort));
  return namesOf("NetworkPolicy", networkPolicies.filter(isWidened));
}

function widenedIngresses({ ingresses, services }: ClusterObjects): string[] {
  const annotationOf = ({ metadata }: KubeObject, name: string): string =>
    metadata.annotations?.[`nginx.ingress.kubernetes.io/${name}`]?.trim() ?? "";
  const hostsOf = ({ spec }: resources.Ingress) => spec?.rules?.map(({ host }) => host ?? "") ?? [];
  const usesRegex = (each: KubeObject) =>
    /^[t1]/i.test(annotationOf(each, "use-regex")) || annotationOf(each, "rewrite-target") !== "";
  const regexHosts = new Set(ingresses.filter(usesRegex).flatMap(hostsOf));
  const isWidened = (each: resources.Ingress) =>
    annotationOf(each, "satisfy").toLowerCase() === "any" ||
    ["limit-allowlist", "limit-whitelist"].some((name) => annotationOf(each, name) !== "") ||
    (!usesRegex(each) && hostsOf(each).some((host) => regexHosts.has(host)));
  // Ingresses, routes and authentication URLs can all refer to such a Service.
  const isAlias = ({ spec }: resources.Service) => /^[^.]+\.[^.]+\.svc(\.|$)/.test(spec?.externalName ?? "");
  return [
    ...namesOf("Ingress", ingresses.filter(isWidened)),
    ...namesOf("Service", services.filter(isAlias)),
  ];
}

function hasDefaultToleration({ spec }: resources.Pod): boolean {
  return (spec.tolerations ?? []).some(
    ({ key, tolerationSeconds }) =>
      key === "node.kubernetes.io/unreachable" && tolerationSeconds === upstreamTolerationSeconds,
  );
}

function isBuiltIn({ metadata }: KubeObject): boolean {
  return metadata.annotations?.["apf.kubernetes.io/autoupdate-spec"] === "true";
}

function isDeletedWithClaim({ metadata, spec }: resources.PersistentVolume): boolean {
  const provisioner = spec?.csi?.driver ?? metadata.annotations?.["pv.kubernetes.io/provisioned-by"];
  return provisioner === localProvisioner && spec?.persistentVolumeReclaimPolicy === "Delete";
}

function inheritsWriteThrough({ provisioner, parameters = {} }: resources.StorageClass): boolean {
  return (
    provisioner === localProvisioner && Number(parameters["replicas"]) > 1 && !("writeThrough" in parameters)
  );
}

/** Names a pod's controller instead of each of its replicas. */
export function workloadsOf(pods: readonly resources.Pod[]): string[] {
  return pods.map(({ metadata: { namespace, name, ownerReferences } }) => {
    const owner = ownerReferences?.find(({ controller }) => controller) ?? { kind: "Pod", name };
    return `${owner.kind} ${namespace}/${owner.name}`;
  });
}

export function namesOf(kind: string, objects: readonly KubeObject[]): string[] {
  return objects.map(
    ({ metadata: { namespace, name } }) => `${kind} ${namespace ? `${namespace}/` : ""}${name}`,
  );
}
