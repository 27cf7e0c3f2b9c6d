/** Finds objects by labels and by selectors through the view's indexes, and formats label selectors. */
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import type { EndpointSlice, Pod } from "#kube/kinds/resources.ts";
import type { LabelSelector } from "#kube/kinds/types/meta-v1.d.ts";
import type { View } from "./controller.ts";

const kindsByLabel = new Set(["Pod", "EndpointSlice"]);
const kindsWithPlainSelector = new Set(["Service", "ReplicationController"]);

/** Returns the objects in the namespace that the selector matches. An undefined selector matches nothing. */
export function selectedBy<T extends Pod | EndpointSlice>(
  view: View,
  resource: Resource<T>,
  namespace: string,
  selector: LabelSelector | undefined,
): T[] {
  if (selector === undefined) return [];
  const values = indexValues(namespace, selector.matchLabels);
  const candidates =
    values.length > 0 ? view.byIndex(resource, "labels", ...values) : view.list(resource, namespace);
  return candidates.filter(({ metadata }) => matchesLabelSelector(selector, metadata.labels));
}

/** Returns the objects whose `spec.selector` matches the labels of an object in their namespace. */
export function selecting<T extends KubeObject>(
  view: View,
  resource: Resource<T>,
  { metadata: { namespace = "", labels } }: KubeObject,
): T[] {
  return [namespace, ...indexValues(namespace, labels)]
    .flatMap((value) => view.byIndex(resource, "selector", value))
    .filter((each) => matchesLabelSelector(selectorOf(each), labels));
}

export function labelsIndex({ kind = "", metadata }: KubeObject): string[] {
  return kindsByLabel.has(kind) ? indexValues(metadata.namespace, metadata.labels) : [];
}

/**
 * Indexes a selector by one label that it requires, or else by its namespace. The last label is usually the most
 * specific, as in app.kubernetes.io/instance and app.kubernetes.io/name.
 */
export function selectorIndex(object: KubeObject): string[] {
  const { namespace } = object.metadata;
  const selector = selectorOf(object);
  if (selector === undefined || namespace === undefined) return [];
  return [indexValues(namespace, selector.matchLabels).at(-1) ?? namespace];
}

/** An empty plain selector matches nothing. */
function selectorOf({ kind = "", spec }: KubeObject): LabelSelector | undefined {
  const selector = (spec as { selector?: object } | undefined)?.selector;
  if (selector === undefined || !kindsWithPlainSelector.has(kind)) return selector;
  return Object.keys(selector).length > 0 ? { matchLabels: selector as Record<string, string> } : undefined;
}

function indexValues(namespace = "", labels: Readonly<Record<string, string>> = {}): string[] {
  return Object.keys(labels).map((key) => `${namespace}/${key}=${labels[key]}`);
}

/** Formats a selector as Go prints a *LabelSelector, to match upstream's messages. */
export function formatGoSelector(selector: LabelSelector | undefined): string {
  if (selector === undefined) return "nil";
  const labels = Object.entries(selector.matchLabels ?? {})
    .toSorted(([left], [right]) => (left < right ? -1 : 1))
    .map(([key, value]) => `${key}: ${value},`)
    .join("");
  const expressions = (selector.matchExpressions ?? [])
    .map(
      (each) =>
        `LabelSelectorRequirement{Key:${each.key},Operator:${each.operator},Values:[${(each.values ?? []).join(" ")}],},`,
    )
    .join("");
  return `&LabelSelector{MatchLabels:map[string]string{${labels}},MatchExpressions:[]LabelSelectorRequirement{${expressions}},}`;
}
