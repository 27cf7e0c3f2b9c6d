/**
 * Caches nodes and their pods for the scheduler, and updates them incrementally. It includes assumed pods, whose
 * binding is not yet visible, nominated pods, and the volumes that were chosen for them.
 */
import { zoneOf } from "#control-plane/controllers/nodes/node-zones.ts";
import { storageClassOf } from "#kube/kinds/default-class.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import type { View } from "#control-plane/controllers/controller.ts";
import { controllerOf } from "#control-plane/controllers/owner.ts";
import { isPodFinished } from "#control-plane/controllers/pod.ts";
import { selecting } from "#control-plane/controllers/selector.ts";
import {
  assignedTo,
  isEquivalentForScheduling,
  copyCachedResources,
  createNodeInfo,
  hasRequiredAntiAffinity,
  hasScoredAffinity,
  replacePod,
} from "#control-plane/scheduler/node-info.ts";
import { priorityOf } from "#control-plane/scheduler/types.ts";
import type { NodeInfo, Snapshot } from "#control-plane/scheduler/types.ts";
import { reservedFor, selectedNodeAnnotation } from "#control-plane/scheduler/volume-demand.ts";
import type { VolumeBindings } from "#control-plane/scheduler/volume-demand.ts";
import { matchesLabelSelector, matchesSelectorMap } from "#kube/kinds/label-selector.ts";
import { effectiveClass } from "#kube/kinds/storage/provisioning.ts";
import {
  csiDrivers,
  csiNodes,
  csiStorageCapacities,
  namespaces,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  podDisruptionBudgets,
  pods,
  replicaSets,
  replicationControllers,
  services,
  statefulSets,
  storageClasses,
  volumeAttachments,
} from "#kube/kinds/resources.ts";
import type { Node, Pod } from "#kube/kinds/resources.ts";

export const schedulerReads: readonly Resource[] = [
  pods,
  nodes,
  namespaces,
  services,
  replicaSets,
  replicationControllers,
  statefulSets,
  persistentVolumes,
  persistentVolumeClaims,
  storageClasses,
  csiNodes,
  csiDrivers,
  volumeAttachments,
  csiStorageCapacities,
  podDisruptionBudgets,
];

/** Builds a one-off snapshot, for infrequent callers that keep no cache. */
export function snapshotOf(view: View): Snapshot {
  return new SchedulerCache(view).snapshot();
}

export class SchedulerCache {
  readonly #view: View;
  /** NodeInfos by node name. An entry is removed when its node changes, and rebuilt on demand. */
  readonly #infos = new Map<string, NodeInfo>();
  /** The nodes in evaluation order. It is reset to undefined when the set of nodes changes. */
  #ordered: NodeInfo[] | undefined;
  /** How many nodes in `#ordered` have pods with required anti-affinity, and pods with affinity that affects scores. */
  #antiAffinityNodeCount = 0;
  #scoredAffinityNodeCount = 0;
  /** The index of each node in `#ordered`. */
  readonly #indexByName = new Map<string, number>();
  /** The nodes that have changed since `#ordered` was built. */
  readonly #stale = new Set<string>();
  readonly #topologyCache: Snapshot["topologyCache"] = new Map();
  readonly #assumed = new Map<string, Pod>();
  readonly #assumedByNode = new Map<string, Set<Pod>>();
  /** Unscheduled pods with a nominated node, by UID. */
  readonly #nominated = new Map<string, Pod>();
  /** Like `#nominated`, for nominations that have not been written yet. */
  readonly #assumedNominations = new Map<string, Pod>();
  /** The PVs and PVCs as they will be once the scheduler's writes succeed, by UID. */
  readonly #assumedStorage = new Map<string | undefined, KubeObject>();

  constructor(view: View) {
    this.#view = view;
  }

  /** Invalidates a node after it or one of its pods has changed. */
  onNode(name: string): void {
    this.#infos.delete(name);
    this.#stale.add(name);
  }

  /** Invalidates the order after a node was added, removed or moved to another zone. */
  onNodeSet(): void {
    this.#ordered = undefined;
  }

  onPod(pod: Pod | undefined, old: Pod | undefined): void {
    const uid = (pod ?? old)?.metadata.uid ?? "";
    if (!this.#updateInPlace(pod, old)) {
      for (const each of [pod, old]) if (nodeOf(each) !== "") this.onNode(nodeOf(each));
      if (pod === undefined || nodeOf(pod) !== "") this.#unassume(uid);
    }
    const isNominated =
      pod !== undefined && nodeOf(pod) === "" && (pod.status.nominatedNodeName ?? "") !== "";
    if (isNominated && !this.#assumed.has(uid)) this.#nominated.set(uid, pod);
    else this.#nominated.delete(uid);
  }

  /**
   * Replaces the pod without invalidating its node, if it was bound as assumed or only irrelevant status fields
   * changed. Returns whether it did.
   */
  #updateInPlace(pod: Pod | undefined, old: Pod | undefined): boolean {
    if (pod === undefined || nodeOf(pod) === "") return false;
    const assumed = this.#assumed.get(pod.metadata.uid);
    const before = assumed ?? old;
    if (before === undefined || nodeOf(before) !== nodeOf(pod) || !isEquivalentForScheduling(before, pod))
      return false;
    copyCachedResources(before, pod);
    const info = this.#infos.get(nodeOf(pod));
    if (info !== undefined) replacePod(info, before, pod);
    if (assumed !== undefined) this.#dropAssumed(assumed);
    return true;
  }

  assume(pod: Pod, nodeName: string): void {
    const assumed = assignedTo(pod, nodeName);
    this.#assumed.set(pod.metadata.uid, assumed);
    this.#nominated.delete(pod.metadata.uid);
    const onNode = this.#assumedByNode.get(nodeName);
    if (onNode === undefined) this.#assumedByNode.set(nodeName, new Set([assumed]));
    else onNode.add(assumed);
    this.onNode(nodeName);
  }

  unassume(pod: Pod): void {
    this.#unassume(pod.metadata.uid);
  }

  /** Counts the pod as nominated until the returned function is called, so that the next pod needs other victims. */
  assumeNomination(pod: Pod, nominatedNodeName: string): () => void {
    const { uid } = pod.metadata;
    this.#assumedNominations.set(uid, { ...pod, status: { ...pod.status, nominatedNodeName } });
    return () => void this.#assumedNominations.delete(uid);
  }

  /** Counts the PVs as reserved, and the node as selected for the PVCs, until the returned function is called. */
  assumeVolumes({ bind, provision }: VolumeBindings, nodeName: string): () => void {
    const assumed = [
      ...bind.map(({ volume, claim }) => reservedFor(volume, claim)),
      ...provision.map((claim) => {
        const annotations = { ...claim.metadata.annotations, [selectedNodeAnnotation]: nodeName };
        return { ...claim, metadata: { ...claim.metadata, annotations } };
      }),
    ];
    const storage = this.#assumedStorage;
    for (const each of assumed) storage.set(each.metadata.uid, each);
    return () => {
      for (const each of assumed)
        if (storage.get(each.metadata.uid) === each) storage.delete(each.metadata.uid);
    };
  }

  /** An assumption applies only to the version of the object from which it was made. */
  #asAssumed<T extends KubeObject | undefined>(stored: T): T {
    const assumed = this.#assumedStorage.get(stored?.metadata.uid);
    return assumed && assumed.metadata.resourceVersion === stored?.metadata.resourceVersion
      ? (assumed as T)
      : stored;
  }

  isAssumed(uid: string): boolean {
    return this.#assumed.has(uid);
  }

  snapshot(pod?: Pod): Snapshot {
    const view = this.#view;
    const claims = persistentVolumeClaims;
    const all = this.#allNodes();
    const nominated = pod === undefined ? [] : this.#competingNominatedPods(pod);
    return {
      nodes: all,
      ...(nominated.length > 0 && {
        nominees: Map.groupBy(nominated, ({ status }) => status.nominatedNodeName!),
      }),
      hasRequiredAntiAffinity: this.#antiAffinityNodeCount > 0 || nominated.some(hasRequiredAntiAffinity),
      hasScoredAffinity: this.#scoredAffinityNodeCount > 0,
      topologyCache: this.#topologyCache,
      claim: (namespace, name) => this.#asAssumed(view.get(claims, namespace, name)),
      volume: (name) => view.get(persistentVolumes, undefined, name),
      volumesOfClass: (className) =>
        view
          .list(persistentVolumes)
          .filter((each) => storageClassOf(each) === className)
          .map((each) => this.#asAssumed(each)),
      storageClass: (name) => effectiveClass(view.get(storageClasses, undefined, name)),
      csiNode: (name) => view.get(csiNodes, undefined, name),
      csiDriver: (name) => view.get(csiDrivers, undefined, name),
      attachedVolumes: (nodeName) =>
        view
          .byIndex(volumeAttachments, "node", nodeName)
          .map(({ spec }) => view.get(persistentVolumes, undefined, spec.source.persistentVolumeName ?? ""))
          .filter((volume) => volume !== undefined),
      storageCapacities: (className) =>
        view.list(csiStorageCapacities).filter((each) => each.storageClassName === className),
      namespaceLabels: (name) => view.get(namespaces, undefined, name)?.metadata.labels ?? {},
      disruptionBudgets: (namespace) => view.list(podDisruptionBudgets, namespace),
      siblings: (each) => this.#siblings(each),
    };
  }

  /** Returns the nominated pods of equal or higher priority, whose resources this pod must not take. */
  #competingNominatedPods(pod: Pod): Pod[] {
    if (this.#nominated.size + this.#assumedNominations.size === 0) return [];
    return [...new Map([...this.#nominated, ...this.#assumedNominations]).values()].filter(
      (each) =>
        each.metadata.uid !== pod.metadata.uid &&
        priorityOf(each) >= priorityOf(pod) &&
        !this.isAssumed(each.metadata.uid),
    );
  }

  #allNodes(): NodeInfo[] {
    const ordered = this.#ordered;
    if (ordered === undefined) return this.#order();
    if (this.#stale.size === 0) return ordered;
    // Copy the list, so that existing snapshots do not change.
    const updated = [...ordered];
    for (const name of this.#stale) {
      const node = this.#view.get(nodes, undefined, name);
      const index = this.#indexByName.get(name);
      // A pod may reference a node that does not exist.
      if (node === undefined || index === undefined) continue;
      this.#count(updated[index]!, -1);
      this.#count((updated[index] = this.#infoOf(node)), 1);
    }
    this.#stale.clear();
    this.#ordered = updated;
    return updated;
  }

  #order(): NodeInfo[] {
    const ordered = interleaveZones(this.#view.list(nodes)).map((node) => this.#infoOf(node));
    this.#stale.clear();
    this.#indexByName.clear();
    ordered.forEach(({ name }, index) => this.#indexByName.set(name, index));
    this.#antiAffinityNodeCount = this.#scoredAffinityNodeCount = 0;
    for (const info of ordered) this.#count(info, 1);
    this.#ordered = ordered;
    return ordered;
  }

  #count({ podsWithAffinity }: NodeInfo, amount: 1 | -1): void {
    if (podsWithAffinity.some(hasRequiredAntiAffinity)) this.#antiAffinityNodeCount += amount;
    if (podsWithAffinity.some(hasScoredAffinity)) this.#scoredAffinityNodeCount += amount;
  }

  #infoOf(node: Node): NodeInfo {
    const name = node.metadata.name;
    return this.#infos.getOrInsertComputed(name, () => createNodeInfo(node, this.#podsOn(name)));
  }

  #podsOn(name: string): Pod[] {
    const running = this.#view.byIndex(pods, "node", name).filter((pod) => !isPodFinished(pod));
    return [...running, ...(this.#assumedByNode.get(name) ?? [])];
  }

  #unassume(uid: string): void {
    const pod = this.#assumed.get(uid);
    if (pod === undefined) return;
    this.#dropAssumed(pod);
    this.onNode(nodeOf(pod));
  }

  #dropAssumed(pod: Pod): void {
    this.#assumed.delete(pod.metadata.uid);
    const onNode = this.#assumedByNode.get(nodeOf(pod));
    onNode?.delete(pod);
    if (onNode?.size === 0) this.#assumedByNode.delete(nodeOf(pod));
  }

  /** Returns a matcher for pods with the same Services and controller, or undefined if the pod has neither. */
  #siblings(pod: Pod): { key: string; includes(other: Pod): boolean } | undefined {
    const { namespace } = pod.metadata;
    const matchers: ((other: KubeObject) => boolean)[] = [];
    const selectors: unknown[] = [];
    for (const { spec } of selecting(this.#view, services, pod)) {
      selectors.push(spec.selector);
      matchers.push((other) => matchesSelectorMap(spec.selector, other.metadata.labels));
    }
    const owner = controllerOf(pod);
    if (owner?.kind === "ReplicationController") {
      const selector = this.#view.get(replicationControllers, namespace, owner.name)?.spec.selector;
      if (selector !== undefined) {
        selectors.push(selector);
        matchers.push((other) => matchesSelectorMap(selector, other.metadata.labels));
      }
    } else if (owner?.kind === "ReplicaSet" || owner?.kind === "StatefulSet") {
      const resource = owner.kind === "ReplicaSet" ? replicaSets : statefulSets;
      const selector = this.#view.get<KubeObject & { spec: { selector: object } }>(
        resource,
        namespace,
        owner.name,
      )?.spec.selector;
      if (selector !== undefined) {
        selectors.push(selector);
        matchers.push((other) => matchesLabelSelector(selector, other.metadata.labels));
      }
    }
    if (matchers.length === 0) return undefined;
    return { key: JSON.stringify(selectors), includes: (other) => matchers.every((each) => each(other)) };
  }
}

/** Orders nodes round-robin by zone, as upstream does, so that a partial scan covers every zone. */
function interleaveZones(all: readonly Node[]): Node[] {
  const zones = [...Map.groupBy(all, zoneOf).values()];
  const longest = Math.max(0, ...zones.map((each) => each.length));
  const ordered: Node[] = [];
  for (let round = 0; round < longest; round++) {
    for (const zone of zones) {
      const node = zone[round];
      if (node !== undefined) ordered.push(node);
    }
  }
  return ordered;
}

function nodeOf(pod: Pod | undefined): string {
  return pod?.spec.nodeName ?? "";
}
