/**
 * Finds the objects of the source's own components, which Trivet replaces. A name only makes an object a candidate. The
 * proof is a workload's image, a reference to or from a proven object, a record of the installer, an API group, or an
 * exact identity in the distribution's manifests. Any other object is the user's.
 */
import { podReferences } from "#kube/kinds/core/pod-references.ts";
import { matchesSelectorMap } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { RoleBinding } from "#kube/kinds/types/rbac-v1.d.ts";
import { isBuiltIn } from "#ops/undo/plan/catalog.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { definedType, isControlled, typeOf } from "#ops/undo/plan/identity.ts";
import { helmStatusOf } from "#ops/undo/plan/special-kinds.ts";
import { components, localProvisioners } from "./component-rules.ts";
import type { Component } from "./component-rules.ts";
import { bindingTypes, containersOf, nameOf, templateOf } from "./inventory.ts";
import type { Inventory } from "./inventory.ts";
import { webhooksOf } from "./order.ts";
import type { Distribution } from "./plan.ts";

const referencedKinds: Record<string, string> = {
  serviceaccounts: "ServiceAccount",
  secrets: "Secret",
  configmaps: "ConfigMap",
};

/** Maps each object of a component to the component's title. Objects that these own are not included. */
export function findComponents(source: Inventory, distribution: Distribution): Map<KubeObject, string> {
  const titles = new Map<KubeObject, string>();
  for (const object of source.objects)
    if (k3sOwnerOf(object, "HelmChart") !== undefined) titles.set(object, "k3s");
  for (const component of components) {
    if ((component.distribution ?? distribution) !== distribution || !hasChart(component, source)) continue;
    const members = membersOf(component, source);
    if (component.isNeeded?.(source, members)) continue;
    for (const object of members) titles.getOrInsert(object, component.title);
  }
  return titles;
}

/** k3s serves its bundled charts itself. */
export function isBundledChart(chart: KubeObject): boolean {
  const { chart: url = "" } = specOf<{ chart: string }>(chart);
  return url.includes("%{KUBERNETES_API}%") && /^(traefik|gateway-api)/.test(nameOf(chart));
}

/** k3s records in annotations which manifest file (an Addon) or HelmChart made it create an object. */
export function k3sOwnerOf(
  { metadata: { annotations = {} } }: KubeObject,
  kind: "Addon" | "HelmChart",
): string | undefined {
  const isOwned = annotations["objectset.rio.cattle.io/owner-gvk"]?.endsWith(`.cattle.io/v1, Kind=${kind}`);
  return isOwned ? annotations["objectset.rio.cattle.io/owner-name"] : undefined;
}

/** After "--disable traefik", users may install their own release with the same name. */
function hasChart({ chart: name }: Component, source: Inventory): boolean {
  const chart = source.get("HelmChart.helm.cattle.io", "kube-system", name);
  return name === undefined || (chart !== undefined && isBundledChart(chart));
}

function membersOf(component: Component, source: Inventory): Set<KubeObject> {
  const candidates = source.objects.filter((object) => isCandidate(object, component));
  const workloads = candidates.filter((object) =>
    containersOf(templateOf(object)?.spec).some(({ image = "" }) => component.images?.test(image)),
  );
  const releases = new Set([
    ...workloads.flatMap((each) => releaseOf(each) ?? []),
    ...(component.releases ?? []),
  ]);
  const members = new Set([
    ...workloads,
    ...source.objects.filter((each) => isDeclared(each, component) || releases.has(releaseOf(each) ?? "")),
  ]);
  for (let size = 0; size < members.size;) {
    size = members.size;
    const used = new Set([...members].flatMap((each) => objectsUsedBy(each, source)));
    for (const object of candidates) {
      const served = objectsServedBy(object, source);
      if (used.has(object) || (served.length > 0 && served.every((each) => each && members.has(each))))
        members.add(object);
    }
  }
  // These components keep no data, and the user may have added objects to their namespaces.
  return new Set(
    members.values().filter((each) => !/^(PersistentVolume(Claim)?|Namespace)$/.test(typeOf(each))),
  );
}

function isCandidate(
  object: KubeObject,
  { names, home = "kube-system", namespaces = [] }: Component,
): boolean {
  const [namespace = home, name = ""] = releaseOf(object)?.split("/") ?? [
    object.metadata.namespace,
    nameOf(object),
  ];
  return (
    isBuiltIn(typeOf(object)) &&
    (namespaces.includes(namespace) || (namespace === home && names?.test(name) === true))
  );
}

function isDeclared(object: KubeObject, { types, manifests, identities }: Component): boolean {
  const { kind, provisioner } = object;
  if (kind === "StorageClass" && !localProvisioners.test(String(provisioner))) return false;
  const path = [object.metadata.namespace ?? [], nameOf(object)].flat().join("/");
  return [
    types?.test(definedType(object) ?? typeOf(object)),
    manifests?.test(k3sOwnerOf(object, "Addon") ?? ""),
    identities?.test(`${kind} ${path}`),
  ].includes(true);
}

/** Returns what a workload mounts or runs as, and the role of a binding. */
function objectsUsedBy(object: KubeObject, source: Inventory): (KubeObject | undefined)[] {
  const { namespace } = object.metadata;
  if (bindingTypes.includes(typeOf(object))) return [source.roleOf(object as KubeObject & RoleBinding)];
  return podReferences({ metadata: {}, spec: templateOf(object)?.spec }).map(([resource, name]) =>
    source.get(referencedKinds[resource] ?? "", namespace, name),
  );
}

/** Returns the objects for which this one exists: a binding's subjects, a webhook's Services, or selected workloads. */
function objectsServedBy(object: KubeObject, source: Inventory): (KubeObject | undefined)[] {
  const { kind, metadata } = object;
  if (kind === "Service" || kind === "PodDisruptionBudget") {
    const path = kind === "Service" ? ["spec", "selector"] : ["spec", "selector", "matchLabels"];
    const selector = valueAt(object, path) as Record<string, string> | undefined;
    return source.objects.filter(
      (each) =>
        selector !== undefined &&
        each.metadata.namespace === metadata.namespace &&
        !isControlled(each) &&
        matchesSelectorMap(selector, templateOf(each)?.metadata?.labels ?? {}),
    );
  }
  const { subjects = [] } = object as Partial<RoleBinding>;
  return [
    ...subjects.map((each) => source.get(each.kind, each.namespace ?? metadata.namespace, each.name)),
    ...webhooksOf(object).map(({ clientConfig: { service } }) =>
      source.get("Service", service?.namespace, service?.name),
    ),
  ];
}

/** Returns NAMESPACE/NAME of the Helm release that installed the object, or that the object records. */
function releaseOf(object: KubeObject): string | undefined {
  const { namespace, labels = {}, annotations = {} } = object.metadata;
  if (helmStatusOf(object) !== undefined) return `${namespace}/${labels["name"]}`;
  const name = annotations["meta.helm.sh/release-name"];
  return name && `${annotations["meta.helm.sh/release-namespace"]}/${name}`;
}
