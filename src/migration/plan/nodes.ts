/**
 * Maps the source's nodes to Trivet's. Labels are added to the nodes, so that manifests keep working unchanged. Only
 * node names must be rewritten in the objects.
 */
import { getOwn, isObject } from "#lib/base/json.ts";
import { matchesRequiredNodeAffinity } from "#kube/kinds/core/node-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { NodeSpec } from "#kube/kinds/types/core-v1.d.ts";
import { driverName } from "#storage/local/plan/calls.ts";
import { hostnameLabel } from "#storage/local/plan/nodes.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { crdType, isControlled, typeOf } from "#ops/undo/plan/identity.ts";
import type { Draft } from "./draft.ts";
import { nameOf, templateOf } from "./inventory.ts";

const controlPlaneLabel = "node-role.kubernetes.io/control-plane";
/** These describe the machine, and are never copied. */
const machineLabels =
  /^(beta\.)?kubernetes\.io\/(hostname|os|arch)$|feature\.node\.kubernetes\.io\/|trivet\.dev\//;
/** These are copied only if a workload selects them. */
const systemLabels = /(kubernetes|k8s|k3s|cattle)\.io\//;

class UnknownNodeError extends Error {
  override name = "UnknownNodeError";
}

export function translateNodes(draft: Draft, chosen: Readonly<Record<string, string>>): void {
  const sources = draft.source.list("Node");
  const targets =
    draft.target.objects.length > 0
      ? draft.target.list("Node")
      : sources.map((node) => futureNode(node, chosen));
  requireNodes(Object.keys(chosen), sources, "the source");
  requireNodes(Object.values(chosen), targets, "Trivet");
  const pairs = pairNodes(sources, targets, chosen);
  draft.plan.nodeNames = Object.fromEntries([...pairs].map(([from, to]) => [nameOf(from), nameOf(to)]));
  renameNodes(draft, pairs);
  copyLabels(draft, pairs, targets);
  checkPlacement(draft, targets);
  draft.report(
    sources.filter((node) =>
      specOf<NodeSpec>(node).taints?.some(({ key }) => !/^node\.(\w+\.)?kubernetes\.io\//.test(key)),
    ),
    "The taints of these nodes are not copied.",
    'If Trivet\'s nodes need them, run "kubectl taint".',
  );
}

function futureNode(source: KubeObject, chosen: Readonly<Record<string, string>>): KubeObject {
  const name = getOwn(chosen, nameOf(source)) ?? nameOf(source);
  const ofMachine = Object.entries(source.metadata.labels ?? {}).filter(([key]) => machineLabels.test(key));
  return {
    metadata: {
      name,
      labels: { ...Object.fromEntries(ofMachine), [hostnameLabel]: name, [controlPlaneLabel]: "" },
    },
  };
}

function requireNodes(names: readonly string[], nodes: readonly KubeObject[], cluster: string): void {
  const known = nodes.map(nameOf);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new UnknownNodeError(
      `${cluster} has no node ${JSON.stringify(unknown)}: its nodes are ${known.join(", ")}`,
    );
}

function pairNodes(
  sources: readonly KubeObject[],
  targets: readonly KubeObject[],
  chosen: Readonly<Record<string, string>>,
): Map<KubeObject, KubeObject> {
  const pairs = new Map<KubeObject, KubeObject>();
  for (const source of sources) {
    const target = targets.find(
      (each) => nameOf(each) === (getOwn(chosen, nameOf(source)) ?? nameOf(source)),
    );
    if (target !== undefined) pairs.set(source, target);
  }
  const schedulable = targets.filter(
    (node) => !specOf<NodeSpec>(node).taints?.some(({ effect }) => effect !== "PreferNoSchedule"),
  );
  const load = (target: KubeObject): number => [...pairs.values()].filter((each) => each === target).length;
  for (const source of sources.filter((each) => !pairs.has(each))) {
    const [target] = (schedulable.length > 0 ? schedulable : targets).toSorted((a, b) => load(a) - load(b));
    if (target !== undefined) pairs.set(source, target);
  }
  return pairs;
}

function renameNodes(draft: Draft, pairs: ReadonlyMap<KubeObject, KubeObject>): void {
  const hostnameOf = (node: KubeObject): string => node.metadata.labels?.[hostnameLabel] ?? nameOf(node);
  const namesBy = (read: typeof nameOf) => new Map([...pairs].map(([from, to]) => [read(from), read(to)]));
  const names = { [hostnameLabel]: namesBy(hostnameOf), "metadata.name": namesBy(nameOf) };
  for (const { object, past, notes } of draft.plan.copies) {
    // The volumes that hold the copied data already name Trivet's nodes.
    if (typeOf(object) === crdType || valueAt(object, ["spec", "csi", "driver"]) === driverName) continue;
    const changes = new Set<string>();
    const rename = (key: string, old: string): string => {
      const name = getOwn(names, key)?.get(old) ?? old;
      if (name !== old) changes.add(`node ${old} becomes ${name}`);
      return name;
    };
    renameInSelectors(object["spec"], rename);
    const spec = templateOf(object)?.spec;
    if (spec?.nodeName !== undefined) spec.nodeName = rename("metadata.name", spec.nodeName);
    if (changes.size === 0 || isControlled(past) || typeOf(object) === "PersistentVolume") continue;
    notes.push(...changes);
    draft.report(
      [object],
      "These objects name a node of the source. The copies name Trivet's node, but your manifests do not.",
      "Change the node name in the manifests or Helm values before you apply them again.",
    );
  }
}

/** Finds node selectors by their shape, because custom resources have them at any depth. */
function renameInSelectors(value: unknown, rename: (key: string, old: string) => string): void {
  if (Array.isArray(value)) for (const item of value) renameInSelectors(item, rename);
  if (!isObject(value)) return;
  const { key, values, [hostnameLabel]: hostname } = value;
  if (typeof hostname === "string") value[hostnameLabel] = rename(hostnameLabel, hostname);
  if (typeof key === "string" && Array.isArray(values))
    value["values"] = values.map((each: unknown) => (typeof each === "string" ? rename(key, each) : each));
  for (const member of Object.values(value)) renameInSelectors(member, rename);
}

function copyLabels(
  draft: Draft,
  pairs: ReadonlyMap<KubeObject, KubeObject>,
  targets: readonly KubeObject[],
): void {
  const selectors = JSON.stringify([
    draft.workloads().map(({ spec }) => [spec.nodeSelector, spec.affinity, spec.topologySpreadConstraints]),
    draft.objects("PersistentVolume").map((volume) => valueAt(volume, ["spec", "nodeAffinity"])),
  ]);
  const added = new Map<string, Record<string, string>>();
  for (const [source, target] of pairs)
    for (const [key, value] of Object.entries(source.metadata.labels ?? {})) {
      if (machineLabels.test(key) || (systemLabels.test(key) && !selectors.includes(`"${key}"`))) continue;
      // Trivet relies on the presence of the control-plane label, so only its value is copied.
      const receivers =
        key === controlPlaneLabel
          ? targets.filter(({ metadata }) => value !== "" && metadata.labels?.[key] === "")
          : [target].filter(({ metadata }) => metadata.labels?.[key] === undefined);
      for (const node of receivers) added.getOrInsert(nameOf(node), {})[key] ??= value;
    }
  draft.plan.settings.nodeLabels = Object.fromEntries(added);
}

function checkPlacement(draft: Draft, targets: readonly KubeObject[]): void {
  const labelled = targets.map(({ metadata }) => ({
    metadata: {
      ...metadata,
      labels: { ...metadata.labels, ...getOwn(draft.plan.settings.nodeLabels, metadata.name ?? "") },
    },
  }));
  draft.report(
    draft.workloadsWhere(({ spec }) => {
      const fits = ({ metadata }: KubeObject): boolean => matchesRequiredNodeAffinity({ spec }, { metadata });
      return draft.source.list("Node").some(fits) && !labelled.some(fits);
    }),
    "No Trivet node matches the node selector or affinity of these workloads.",
    'Add such a node, label one with "kubectl label node", or change the selector.',
  );
}
