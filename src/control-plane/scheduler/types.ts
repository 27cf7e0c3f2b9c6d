/** Defines the scheduler's snapshot of the cluster and its plugin interfaces. */
import type { TopologyCounts } from "./topology-counts.ts";
import type * as core from "#kube/kinds/types/core-v1.d.ts";
import type {
  CsiDriver,
  CsiNode,
  CsiStorageCapacity,
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  PodDisruptionBudget,
  StorageClass,
} from "#kube/kinds/resources.ts";

export type Taint = core.Taint;
export type PodAffinityTerm = core.PodAffinityTerm;

export interface Snapshot {
  nodes: readonly NodeInfo[];
  /** Whether any pod has required anti-affinity, or terms that affect the scores of other pods, respectively. */
  hasRequiredAntiAffinity: boolean;
  hasScoredAffinity: boolean;
  /** Shared between snapshots of the same cluster. See `topologyCountsOf`. */
  topologyCache: Map<string, TopologyCounts<NodeInfo>>;
  claim(namespace: string, name: string): PersistentVolumeClaim | undefined;
  volume(name: string): PersistentVolume | undefined;
  volumesOfClass(className: string): readonly PersistentVolume[];
  storageClass(name: string): StorageClass | undefined;
  csiNode(nodeName: string): CsiNode | undefined;
  csiDriver(name: string): CsiDriver | undefined;
  /** Includes volumes that no pod uses any more, because they count towards the limit until they are detached. */
  attachedVolumes(nodeName: string): readonly PersistentVolume[];
  /** Returns the free capacity that CSI drivers report for a StorageClass. */
  storageCapacities(className: string): readonly CsiStorageCapacity[];
  namespaceLabels(name: string): Record<string, string>;
  disruptionBudgets(namespace: string): readonly PodDisruptionBudget[];
  /**
   * Returns a matcher for pods of the same Services and controllers, for default spreading, or undefined if the pod has
   * neither. Matchers with equal keys are equivalent.
   */
  siblings(pod: Pod): { key: string; includes(other: Pod): boolean } | undefined;
  /** By node name, the nominated pods whose place the pod being scheduled must not take. They are not in `nodes`. */
  nominees?: ReadonlyMap<string, readonly Pod[]>;
  /** Set if the pod being scheduled needs DRA devices. */
  devices?: DeviceDemand;
}

export interface DeviceDemand {
  /** The extended resources that a node need not advertise, because DeviceClasses provide them. */
  fromClasses: readonly string[];
  /** If set, the reason that the pod fits on no node. */
  unschedulableReason: string | undefined;
  /** Returns the reason that the node cannot provide the devices, or else a score. Higher is better. */
  evaluate(info: NodeInfo): string | number;
  /** After scheduling has failed, the action to take on a ResourceClaim that blocks the pod. */
  blockingClaim: { remedy: "deallocation" | "deletion" } | undefined;
}

/** A node and its pods. Immutable, except that a pod may be replaced by a version that is equivalent for scheduling. */
export interface NodeInfo {
  /** Unique to this object. Caches store this number, because a reference would keep deleted pods in memory. */
  version: number;
  node: Node;
  name: string;
  pods: readonly Pod[];
  /** The pods with affinity or anti-affinity to other pods, usually few even on a full node. */
  podsWithAffinity: readonly Pod[];
  allocatable: Amounts;
  requested: Amounts;
  /** Requested CPU and memory (bytes), with defaults for containers that have no requests. Used only for scoring. */
  load: { milliCpu: number; memory: number };
}

/** Quantities by resource name. CPU is in millicores, and other resources are in units or bytes. */
export type Amounts = Readonly<Record<string, number>>;

export interface Rejection {
  reasons: readonly string[];
  /** True if preempting pods on the node could help. */
  resolvable: boolean;
}

/** A rejection, with the name of the plugin that returned it. */
export type FilterFailure = Rejection & { plugin: string };

/** The reason that a pod fits on no node, with the name of the plugin that returned it. */
export interface Blocker {
  reason: string;
  plugin: string;
}

/** How a hypothetical node differs from the one in the snapshot. */
export interface PodChange {
  /** Nominated pods. They may never arrive, so they can keep a pod off the node, but never let it on. */
  added: readonly Pod[];
  /** The victims of a preemption. */
  removed: readonly Pod[];
}

/** A filter that has been prepared for one pod and one snapshot. The node's pods already reflect `change`. */
export type Filter = (node: NodeInfo, change?: PodChange) => Rejection | undefined;

export interface FilterPlugin {
  name: string;
  /** Returns undefined if the plugin does not apply to the pod, or a reason if the pod fits on no node. */
  prepare(pod: Pod, snapshot: Snapshot): Filter | string | undefined;
}

/** A filter plugin that depends only on the pod and a single node. */
export interface NodeLocalFilterPlugin {
  name: string;
  /** See `DeviceDemand.fromClasses` for the second parameter. */
  prepare(pod: Pod, fromClasses: readonly string[]): Filter | undefined;
}

export interface ScorePlugin {
  name: string;
  weight: number;
  /** Returns a score from 0 to 100 for each node, or undefined if the plugin does not apply to the pod. */
  score(pod: Pod, nodes: readonly NodeInfo[], snapshot: Snapshot): readonly number[] | undefined;
}

export function priorityOf(pod: Pod): number {
  return pod.spec.priority ?? 0;
}
