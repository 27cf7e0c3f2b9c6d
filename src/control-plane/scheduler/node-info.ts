/** Computes the resource requests of pods, and builds NodeInfo objects with the totals for each node. */
import type * as core from "#kube/kinds/types/core-v1.d.ts";
import { isPodLevelResource, isResizing, resizeStages } from "#kube/kinds/core/pod-requests.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import { quantityMilliValue, quantityValue } from "#kube/kinds/quantity.ts";
import type { Node, Pod } from "#kube/kinds/resources.ts";
import type { Amounts, NodeInfo } from "./types.ts";

const defaultMilliCpu = 100;
const defaultMemoryBytes = 200 * 1024 * 1024;

interface PodResources {
  requests: Record<string, number>;
  load: { milliCpu: number; memory: number };
  /** The load with which the pod is scored. As upstream, it ignores pod-level requests until the pod is placed. */
  incomingLoad: { milliCpu: number; memory: number };
}

const resourcesByPod = new WeakMap<Pod, PodResources>();
const allocatableByNode = new WeakMap<Node, Amounts>();
const countsByNode = new WeakMap<NodeInfo, Map<string, number>>();
const maxCountsPerNode = 256;
let lastVersion = 0;

export function createNodeInfo(node: Node, pods: readonly Pod[]): NodeInfo {
  const requested: Record<string, number> = { pods: pods.length };
  const load = { milliCpu: 0, memory: 0 };
  for (const pod of pods) {
    const resources = podResources(pod);
    add(requested, resources.requests);
    load.milliCpu += resources.load.milliCpu;
    load.memory += resources.load.memory;
  }
  return {
    version: ++lastVersion,
    node,
    name: node.metadata.name,
    pods: [...pods],
    podsWithAffinity: pods.filter(
      ({ spec: { affinity } }) => affinity?.podAffinity ?? affinity?.podAntiAffinity,
    ),
    allocatable: allocatableOf(node),
    requested,
    load,
  };
}

/**
 * Counts the node's pods that pass `test`. Equal keys must mean equal tests: the count is cached until the node
 * changes, so that scheduling a thousand similar pods does not rescan every pod on every node.
 */
export function countPods(info: NodeInfo, key: string, test: (pod: Pod) => boolean): number {
  if (info.pods.length === 0) return 0;
  const cached = countsByNode.getOrInsertComputed(info, () => new Map());
  let count = cached.get(key);
  if (count === undefined) {
    count = 0;
    for (const pod of info.pods) if (test(pod)) count++;
    // Bound the cache, because a node that never changes would accumulate keys forever.
    if (cached.size >= maxCountsPerNode) cached.clear();
    cached.set(key, count);
  }
  return count;
}

/**
 * True if no plugin can distinguish these two versions of a scheduled pod: they have the same UID, labels, spec,
 * requests and termination state.
 */
export function isEquivalentForScheduling(before: Pod, after: Pod): boolean {
  return (
    before.metadata.uid === after.metadata.uid &&
    before.metadata.deletionTimestamp === after.metadata.deletionTimestamp &&
    isFinished(before) === isFinished(after) &&
    deepEqual(before.metadata.labels, after.metadata.labels) &&
    deepEqual(before.spec, after.spec) &&
    ((!isResizing(before) && !isResizing(after)) || deepEqual(podResources(before), podResources(after)))
  );
}

/** True if any resource request of the pod has decreased. */
export function hasShrunk(before: Pod, after: Pod): boolean {
  const [oldRequests, newRequests] = [requestsOfPod(before), requestsOfPod(after)];
  return (
    oldRequests !== newRequests &&
    Object.entries(oldRequests).some(([name, amount]) => (newRequests[name] ?? 0) < amount)
  );
}

/** Replaces a pod in place with a newer, equivalent version. */
export function replacePod({ pods, podsWithAffinity }: NodeInfo, before: Pod, after: Pod): void {
  for (const each of [pods, podsWithAffinity] as Pod[][]) {
    const at = each.indexOf(before);
    if (at >= 0) each[at] = after;
  }
}

/** Returns a copy of the pod that is bound to the node. */
export function assignedTo(pod: Pod, nodeName: string): Pod {
  const assigned = { ...pod, spec: { ...pod.spec, nodeName } };
  copyCachedResources(pod, assigned);
  return assigned;
}

/** Reuses the cached requests for an equivalent version of the pod. */
export function copyCachedResources(before: Pod, after: Pod): void {
  const resources = resourcesByPod.get(before);
  if (resources !== undefined) resourcesByPod.set(after, resources);
}

export function withPods(info: NodeInfo, pods: readonly Pod[]): NodeInfo {
  return createNodeInfo(info.node, pods);
}

/** During a resize, the larger of the old and new requests counts until the kubelet reports completion. */
export function podResources(pod: Pod): PodResources {
  const cached = resourcesByPod.get(pod);
  if (cached !== undefined) return cached;
  const [first, ...others] = isResizing(pod) ? resizeStages(pod.spec, pod.status) : [pod.spec];
  const resources = resourcesOf(first!);
  for (const other of others.map(resourcesOf))
    for (const part of ["requests", "load", "incomingLoad"] as const) raiseTo(resources[part], other[part]);
  resourcesByPod.set(pod, resources);
  return resources;
}

function resourcesOf(spec: core.PodSpec): PodResources {
  const requests = podTotal(spec, requestsOf);
  const load = loadOf(spec, requests);
  const incomingLoad = spec.resources === undefined ? load : loadOf({ ...spec, resources: {} }, requests);
  return { requests, load, incomingLoad };
}

export function requestsOfPod(pod: Pod): Amounts {
  return podResources(pod).requests;
}

function allocatableOf(node: Node): Amounts {
  return allocatableByNode.getOrInsertComputed(node, () =>
    amounts(node.status.allocatable ?? node.status.capacity),
  );
}

function isFinished({ status }: Pod): boolean {
  return status.phase === "Succeeded" || status.phase === "Failed";
}

export function hasRequiredAntiAffinity({ spec: { affinity } }: Pod): boolean {
  return (affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []).length > 0;
}

export function hasScoredAffinity({ spec: { affinity } }: Pod): boolean {
  if (affinity?.podAffinity !== undefined) return true;
  return (affinity?.podAntiAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).length > 0;
}

/**
 * Regular containers run together. Init containers run one at a time, alongside the sidecars that started earlier.
 * Pod-level requests override the containers' total.
 */
function podTotal(
  spec: core.PodSpec,
  requests: (container: core.Container) => Record<string, number>,
): Record<string, number> {
  const total: Record<string, number> = {};
  for (const container of spec.containers) add(total, requests(container));
  // Going backwards, `total` is the peak of the containers that start later. Only a sidecar runs alongside them.
  for (const container of (spec.initContainers ?? []).toReversed())
    if (container.restartPolicy === "Always") add(total, requests(container));
    else raiseTo(total, requests(container));
  for (const [name, amount] of Object.entries(amounts(spec.resources?.requests)))
    if (isPodLevelResource(name)) total[name] = amount;
  add(total, amounts(spec.overhead));
  return total;
}

function requestsOf(container: core.Container): Record<string, number> {
  return amounts(container.resources?.requests);
}

function loadOf(spec: core.PodSpec, requests: Amounts): PodResources["load"] {
  const withDefaults = podTotal(spec, (container) => ({
    cpu: defaultMilliCpu,
    memory: defaultMemoryBytes,
    ...requestsOf(container),
  }));
  // With pod-level requests, the defaults apply only to resources that neither the pod nor a container requests.
  const total = spec.resources?.requests === undefined ? withDefaults : { ...withDefaults, ...requests };
  return { milliCpu: total["cpu"] ?? 0, memory: total["memory"] ?? 0 };
}

function amounts(list: Record<string, unknown> | undefined): Record<string, number> {
  const result: Record<string, number> = {};
  for (const [name, quantity] of Object.entries(list ?? {})) {
    result[name] = name === "cpu" ? quantityMilliValue(String(quantity)) : quantityValue(String(quantity));
  }
  return result;
}

function add(total: Record<string, number>, more: Record<string, number>): void {
  for (const name in more) total[name] = (total[name] ?? 0) + more[name]!;
}

function raiseTo(total: Record<string, number>, minimums: Record<string, number>): void {
  for (const [name, amount] of Object.entries(minimums)) total[name] = Math.max(total[name] ?? 0, amount);
}
