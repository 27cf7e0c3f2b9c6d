/**
 * Finds volumes for WaitForFirstConsumer PVCs. Whatever does not depend on the node is decided once per pod, so a node
 * only takes the first candidate that it can reach.
 */
import {
  dataSourceOf,
  isAllowedByClass,
  localProvisioner,
  requestedBytes,
} from "#kube/kinds/storage/provisioning.ts";
import { storageClassOf } from "#kube/kinds/default-class.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import { selectsNode } from "#kube/kinds/core/node-selector.ts";
import type { CsiStorageCapacity, PersistentVolume, PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import type { NodeInfo, Snapshot } from "./types.ts";

export const selectedNodeAnnotation = "volume.kubernetes.io/selected-node";
const noProvisioner = "kubernetes.io/no-provisioner";
const noVolumes = "node(s) didn't find available persistent volumes to bind";

export interface VolumeBindings {
  bind: { claim: PersistentVolumeClaim; volume: PersistentVolume }[];
  provision: PersistentVolumeClaim[];
}

interface Demand {
  claim: PersistentVolumeClaim;
  /** The node for which provisioning has already begun. */
  selectedNode: string | undefined;
  /** The volumes that the PVC may bind, best first. */
  candidates: PersistentVolume[];
  /** The reported capacities that can hold the PVC. Undefined if its driver reports none. */
  pools: CsiStorageCapacity[] | undefined;
  /** Returns the reason that no volume can be created for a node with these labels. */
  provisioningProblem: (labels: Record<string, string>) => string | undefined;
}

export function awaitsNode(claim: PersistentVolumeClaim, snapshot: Snapshot): boolean {
  const { volumeBindingMode, provisioner } = snapshot.storageClass(storageClassOf(claim)) ?? {};
  if (claim.spec.volumeName || volumeBindingMode !== "WaitForFirstConsumer") return false;
  return provisioner !== localProvisioner || !hasPlacedSource(claim, snapshot);
}

/**
 * A copy of a local volume or snapshot is created immediately, on its source's node. If the scheduler selected a node
 * before that, the pod's other volumes could be created where the copy is not.
 */
function hasPlacedSource(claim: PersistentVolumeClaim, snapshot: Snapshot): boolean {
  const source = dataSourceOf(claim);
  if (source?.kind !== "claim") return source?.kind === "snapshot";
  return Boolean(snapshot.claim(claim.metadata.namespace, source.name)?.spec.volumeName);
}

/** Returns the demands of the PVCs that await a node. The smallest chooses first. */
export function demandsOf(claims: readonly PersistentVolumeClaim[], snapshot: Snapshot): Demand[] {
  return claims
    .filter((claim) => awaitsNode(claim, snapshot))
    .sort((a, b) => requestedBytes(a) - requestedBytes(b))
    .map((claim) => {
      const selectedNode = selectedNodeOf(claim);
      const candidates = selectedNode === undefined ? candidatesFor(claim, snapshot) : [];
      const pools = poolsFor(claim, snapshot);
      const provisioningProblem = provisioningCheck(claim, pools, snapshot);
      return { claim, selectedNode, candidates, pools, provisioningProblem };
    });
}

/** Meets the demands on one node. The bindings are valid only if there is no problem. */
export function supply(
  demands: readonly Demand[],
  info: NodeInfo,
): { bindings: VolumeBindings; problem: string | undefined } {
  const bindings: VolumeBindings = { bind: [], provision: [] };
  const isFree = (volume: PersistentVolume) =>
    bindings.bind.every((each) => each.volume.metadata.name !== volume.metadata.name);
  let problem: string | undefined;
  for (const { claim, selectedNode = info.name, candidates, provisioningProblem } of demands) {
    if (selectedNode !== info.name) return { bindings, problem: noVolumes };
    const volume = candidates.find((each) => isFree(each) && isReachable(each, info));
    if (volume === undefined) {
      bindings.provision.push(claim);
      problem ??= provisioningProblem(info.node.metadata.labels ?? {});
    } else bindings.bind.push({ claim, volume });
  }
  return { bindings, problem };
}

/**
 * Returns the percentage of storage that the demands leave free on a node that meets them, as the mean of their
 * StorageClasses. If any PVC binds an existing volume there, only such volumes count.
 */
export function freePercentAfter(demands: readonly Demand[], info: NodeInfo): number {
  const { bind } = supply(demands, info).bindings;
  const uses =
    bind.length > 0
      ? bind.map(({ claim, volume }) => ({ claim, bytes: sizeOf(volume) }))
      : demands.flatMap(({ claim, pools }) => (pools ? [{ claim, bytes: largestOn(info, pools) }] : []));
  const percentages = Array.from(
    Map.groupBy(uses, ({ claim }) => storageClassOf(claim)).values(),
    (group) => {
      const requested = sum(group.map(({ claim }) => requestedBytes(claim)));
      const sizes = group.map(({ bytes }) => bytes);
      // New volumes of one class share its capacity.
      const capacity = bind.length > 0 ? sum(sizes) : Math.max(...sizes);
      return capacity === 0 || capacity < requested ? 0 : 100 - Math.floor((100 * requested) / capacity);
    },
  );
  return Math.round(sum(percentages) / Math.max(1, percentages.length));
}

export function selectedNodeOf(claim: PersistentVolumeClaim | undefined): string | undefined {
  return claim?.metadata.annotations?.[selectedNodeAnnotation];
}

/** Returns the volume as it is stored once the scheduler has chosen it. The volume controller completes the binding. */
export function reservedFor(volume: PersistentVolume, claim: PersistentVolumeClaim): PersistentVolume {
  const { namespace, name, uid, resourceVersion = "" } = claim.metadata;
  const claimRef = { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name, uid, resourceVersion };
  const spec = { ...volume.spec, claimRef };
  // Without the annotation, a user's reservation is kept even if the PVC binds another volume.
  if (volume.spec.claimRef !== undefined) return { ...volume, spec };
  const annotations = { ...volume.metadata.annotations, "pv.kubernetes.io/bound-by-controller": "yes" };
  return { ...volume, metadata: { ...volume.metadata, annotations }, spec };
}

/** Returns the suitable volumes by size. A volume that is pre-bound to the PVC is its only candidate. */
function candidatesFor(claim: PersistentVolumeClaim, snapshot: Snapshot): PersistentVolume[] {
  const { namespace, name, uid } = claim.metadata;
  const { volumeMode = "Filesystem", accessModes = [], selector = {} } = claim.spec;
  const neededBytes = requestedBytes(claim);
  const usable = snapshot
    .volumesOfClass(storageClassOf(claim))
    .filter(
      ({ metadata, spec }) => !metadata.deletionTimestamp && (spec.volumeMode ?? "Filesystem") === volumeMode,
    )
    .filter(
      ({ spec }) => (spec.volumeAttributesClassName ?? "") === (claim.spec.volumeAttributesClassName ?? ""),
    )
    .filter((volume) => sizeOf(volume) >= neededBytes);
  const preBound = usable.find(
    ({ spec: { claimRef } }) =>
      claimRef?.name === name && claimRef?.namespace === namespace && (claimRef?.uid ?? uid) === uid,
  );
  if (preBound !== undefined) return [preBound];
  return usable
    .filter(({ spec, status }) => spec.claimRef === undefined && status.phase === "Available")
    .filter(({ spec }) => accessModes.every((mode) => spec.accessModes?.includes(mode)))
    .filter(({ metadata }) => matchesLabelSelector(selector, metadata.labels))
    .sort((a, b) => sizeOf(a) - sizeOf(b));
}

/** Capacity is reported only by drivers that set `storageCapacity`. */
function poolsFor(claim: PersistentVolumeClaim, snapshot: Snapshot): Demand["pools"] {
  const className = storageClassOf(claim);
  const { provisioner = noProvisioner } = snapshot.storageClass(className) ?? {};
  if (!snapshot.csiDriver(provisioner)?.spec.storageCapacity) return undefined;
  return snapshot
    .storageCapacities(className)
    .filter(
      (each) => quantityValue(each.maximumVolumeSize ?? each.capacity ?? "-1") >= requestedBytes(claim),
    );
}

function largestOn({ node }: NodeInfo, pools: readonly CsiStorageCapacity[]): number {
  const reachable = pools.filter(({ nodeTopology }) =>
    matchesLabelSelector(nodeTopology, node.metadata.labels),
  );
  return Math.max(0, ...reachable.map(({ capacity = "0" }) => quantityValue(capacity)));
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

function provisioningCheck(
  claim: PersistentVolumeClaim,
  pools: Demand["pools"],
  snapshot: Snapshot,
): Demand["provisioningProblem"] {
  const { provisioner = noProvisioner, allowedTopologies = [] } =
    snapshot.storageClass(storageClassOf(claim)) ?? {};
  if (provisioner === noProvisioner) return () => noVolumes;
  return (labels) => {
    if (!isAllowedByClass(labels, { allowedTopologies })) return noVolumes;
    const hasSpace = pools?.some(({ nodeTopology }) => matchesLabelSelector(nodeTopology, labels)) ?? true;
    return hasSpace ? undefined : "node(s) did not have enough free storage";
  };
}

function sizeOf(volume: PersistentVolume): number {
  return quantityValue(volume.spec.capacity?.["storage"] ?? "0");
}

export function isReachable(volume: PersistentVolume, { node }: Pick<NodeInfo, "node">): boolean {
  const required = volume.spec.nodeAffinity?.required;
  return required === undefined || selectsNode(required, node);
}
