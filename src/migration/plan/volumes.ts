/**
 * Plans storage. A PVC keeps its spec and the name of its volume, because both are immutable and Helm applies them
 * again. The caller copies the data of each `VolumeTransfer`, and substitutes a local volume with the same name.
 */
import { driverName } from "#storage/local/plan/calls.ts";
import { hostnameLabel } from "#storage/local/plan/nodes.ts";
import { provisionedByAnnotation, selectedNodeAnnotation } from "#storage/local/plan/objects.ts";
import { formatVolumeSize, volumeSize } from "#storage/local/plan/placement.ts";
import { getOwn } from "#lib/base/json.ts";
import { selectsNode } from "#kube/kinds/core/node-selector.ts";
import { claimOfVolume, podSpecOf } from "#kube/kinds/core/pod-references.ts";
import { specifiesStorageClass } from "#kube/kinds/default-class.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import type { PersistentVolumeClaimSpec, PersistentVolumeSpec } from "#kube/kinds/types/core-v1.d.ts";
import { snapshotContentType, snapshotType, specOf } from "#ops/undo/plan/data-graph.ts";
import { typeOf } from "#ops/undo/plan/identity.ts";
import { bindingAnnotation } from "#ops/undo/plan/volumes.ts";
import { adoptedClassAnnotation } from "#kube/kinds/storage/provisioning.ts";
import { localProvisioners } from "./component-rules.ts";
import type { Draft } from "./draft.ts";
import { nameOf } from "./inventory.ts";
import type { Inventory } from "./inventory.ts";
import type { Copy, VolumeTransfer } from "./plan.ts";
import { distributionPaths } from "./workloads.ts";

/** What the snapshot does not show, by the name of the PersistentVolume. */
export interface VolumeFacts {
  /** The measured size of the data. */
  usedBytes?: Readonly<Record<string, number>> | undefined;
  /** The source node that had the data while the volume's pods were running. */
  volumeNodes?: Readonly<Record<string, string>> | undefined;
}

/** On a source's PersistentVolume, "false" keeps its path instead of copying its data, and "true" always copies it. */
export const copyDataAnnotation = "trivet.dev/migrate-data";
/** The source does not enforce sizes. A volume gets at least this multiple of its data, so that writes still succeed. */
export const headroom = 1.25;

/** Finds and reports snapshots, and the local volumes whose PVC was deleted. */
export function findUncopiedData(draft: Draft, candidates: readonly KubeObject[]): KubeObject[] {
  const snapshots = candidates.filter((each) => [snapshotType, snapshotContentType].includes(typeOf(each)));
  draft.report(
    snapshots,
    "Volume snapshots are not copied.",
    "To keep a snapshot's data, restore it to a PVC before you migrate.",
  );
  const released = candidates.filter(
    (each) =>
      directoryOf(each) !== undefined &&
      specOf<PersistentVolumeSpec>(each).claimRef?.uid !== undefined &&
      !claimOf(each, draft.source),
  );
  draft.report(
    released,
    "These volumes are released, so their data is not copied.",
    "To keep a volume's data, bind it to a PVC before you migrate.",
  );
  return [...snapshots, ...released];
}

export function translateVolumes(draft: Draft, facts: VolumeFacts): void {
  for (const copy of draft.copies("StorageClass.storage.k8s.io")) translateClass(draft, copy);
  for (const claim of draft.objects("PersistentVolumeClaim")) {
    draft.enable("storage");
    removeBinding(claim);
    const spec = specOf<PersistentVolumeClaimSpec>(claim);
    // Admission would assign the default class, which the volume does not have.
    if (spec.volumeName && !specifiesStorageClass(claim)) spec.storageClassName = "";
  }
  for (const copy of draft.copies("PersistentVolume")) {
    const spec = specOf<PersistentVolumeSpec>(copy.object);
    const [claim, path] = [claimOf(copy.past, draft.source), directoryOf(copy.past)];
    removeBinding(copy.object);
    // The PVC gets a new UID. With the old one, the volume would count as released.
    if (claim !== undefined)
      spec.claimRef = {
        apiVersion: "v1",
        kind: "PersistentVolumeClaim",
        namespace: claim.metadata.namespace ?? "",
        name: nameOf(claim),
      };
    if (spec.csi?.driver === driverName) continue;
    if (path !== undefined && staysInPlace(draft, copy.past, path)) keepInPlace(copy);
    else if (claim !== undefined && path !== undefined) planTransfer(draft, copy, claim, path, facts);
    else shareStorage(draft, copy);
  }
}

/** Other programs may use a hand-written volume's directory. But an uninstaller would delete one of the distribution's. */
function staysInPlace({ isSameMachine }: Draft, volume: KubeObject, path: string): boolean {
  return (
    isSameMachine &&
    isStatic(volume) &&
    !distributionPaths.test(path) &&
    volume.metadata.annotations?.[copyDataAnnotation] !== "true"
  );
}

function keepInPlace({ object, notes }: Copy): void {
  specOf<PersistentVolumeSpec>(object).persistentVolumeReclaimPolicy = "Retain";
  notes.push("keeps using its directory, with the reclaim policy Retain");
}

/** Returns the path of a PersistentVolume whose data can be copied as files. */
export function directoryOf(object: KubeObject): string | undefined {
  if (typeOf(object) !== "PersistentVolume" || object.metadata.annotations?.[copyDataAnnotation] === "false")
    return undefined;
  const { hostPath, local, volumeMode } = specOf<PersistentVolumeSpec>(object);
  const path = (hostPath ?? local)?.path;
  const isDirectory =
    volumeMode !== "Block" && /^(Directory|$)/.test(hostPath?.type ?? "") && !path?.startsWith("/dev/");
  return isDirectory ? path : undefined;
}

export function claimOf(volume: KubeObject, source: Inventory): KubeObject | undefined {
  const { claimRef } = specOf<PersistentVolumeSpec>(volume);
  const claim = claimRef && source.get("PersistentVolumeClaim", claimRef.namespace, claimRef.name);
  return claim && (claimRef?.uid ?? claim.metadata.uid) === claim.metadata.uid ? claim : undefined;
}

function removeBinding({ metadata: { annotations = {} } }: KubeObject): void {
  for (const key of Object.keys(annotations))
    if (key.includes("kubernetes.io/") && bindingAnnotation.test(key)) delete annotations[key];
}

/** The immutable fields stay, so that the user's manifest of the class still applies. */
function translateClass(draft: Draft, { object, past, notes }: Copy): void {
  if (!localProvisioners.test(String(object["provisioner"]))) return;
  notes.push("provisions Trivet's local volumes");
  object.metadata.annotations = { ...object.metadata.annotations, [adoptedClassAnnotation]: "true" };
  object["allowVolumeExpansion"] = true;
  delete object["allowedTopologies"];
  if (Object.keys(object["parameters"] ?? {}).length > 0)
    draft.report(
      [past],
      "The parameters of these StorageClasses have no effect, so their volumes are not stored on the disk that they name.",
      'Place the copies with "--volume-parameter directory=PATH". For new PVCs, create a class with that parameter.',
    );
}

export function isWithin(path: string, directory: string): boolean {
  const normalize = (text: string): string => `${text}/`.replaceAll(/\/(\.?\/)+/g, "/");
  return normalize(path).startsWith(normalize(directory));
}

function planTransfer(draft: Draft, copy: Copy, claim: KubeObject, path: string, facts: VolumeFacts): void {
  const { past } = copy;
  const volume = nameOf(past);
  const { nodeNames } = draft.plan;
  const sourceNode = nodeWithData(past, claim, draft.source, getOwn(facts.volumeNodes ?? {}, volume));
  const usedBytes = getOwn(facts.usedBytes ?? {}, volume);
  const transfer: VolumeTransfer = {
    namespace: claim.metadata.namespace ?? "",
    claim: nameOf(claim),
    volume,
    sourceNode,
    path,
    targetNode: getOwn(nodeNames, sourceNode ?? "") ?? Object.values(nodeNames)[0] ?? "",
    keepsPath: !draft.isSameMachine && isStatic(past) && !distributionPaths.test(path),
    capacityBytes: usedBytes ?? 0,
    usedBytes,
  };
  (transfer.keepsPath ? copyToSamePath : copyToLocalVolume)(draft, copy, transfer);
}

function copyToSamePath({ plan, target }: Draft, { object, notes }: Copy, transfer: VolumeTransfer): void {
  const spec = specOf<PersistentVolumeSpec>(object);
  const hostname = target.get("Node", undefined, transfer.targetNode)?.metadata.labels?.[hostnameLabel];
  const onNode = { key: hostnameLabel, operator: "In", values: [hostname ?? transfer.targetNode] };
  spec.nodeAffinity ??= { required: { nodeSelectorTerms: [{ matchExpressions: [onNode] }] } };
  spec.persistentVolumeReclaimPolicy = "Retain";
  notes.push("keeps its path on Trivet's node, with the reclaim policy Retain");
  // Volumes that share a directory also share its copy.
  if (plan.volumes.some((each) => each.keepsPath && contains(each, transfer))) return;
  plan.volumes = [...plan.volumes.filter((each) => !each.keepsPath || !contains(transfer, each)), transfer];
}

function copyToLocalVolume(draft: Draft, { past, notes }: Copy, transfer: VolumeTransfer): void {
  const declaredBytes = quantityValue(specOf<PersistentVolumeSpec>(past).capacity?.["storage"] ?? 0);
  const neededBytes = (transfer.usedBytes ?? 0) * headroom;
  const capacityBytes = volumeSize(Math.max(declaredBytes, neededBytes), "ext4");
  if (neededBytes > declaredBytes)
    notes.push(
      `grows from ${formatVolumeSize(declaredBytes)} to ${formatVolumeSize(capacityBytes)}, because Trivet enforces sizes`,
    );
  if (isStatic(past))
    draft.report(
      [past],
      "These static volumes become local volumes, so their manifests can no longer be applied.",
      `Remove them from your manifests, or annotate them with ${copyDataAnnotation}=false to keep using their directories.`,
    );
  if (draft.plan.volumes.some((each) => contains(each, transfer) || contains(transfer, each)))
    draft.report(
      [past],
      "These volumes share their directory with another volume, but each gets its own copy.",
      `To keep the shared directory, annotate all its volumes with ${copyDataAnnotation}=false.`,
    );
  draft.plan.volumes.push({ ...transfer, capacityBytes });
}

function isStatic({ metadata }: KubeObject): boolean {
  return metadata.annotations?.[provisionedByAnnotation] === undefined;
}

function contains(outer: VolumeTransfer, inner: VolumeTransfer): boolean {
  return outer.sourceNode === inner.sourceNode && isWithin(inner.path, outer.path);
}

/** A hostPath volume without node affinity is written wherever its pod runs, so pods count more than annotations. */
function nodeWithData(
  volume: KubeObject,
  claim: KubeObject,
  source: Inventory,
  recorded: string | undefined,
): string | undefined {
  const required = specOf<PersistentVolumeSpec>(volume).nodeAffinity?.required;
  const allowed = source
    .list("Node")
    .filter(({ metadata }) => required === undefined || selectsNode(required, { metadata }))
    .map(nameOf);
  if (allowed.length === 1) return allowed[0];
  const mounts = (pod: KubeObject): boolean =>
    pod.metadata.namespace === claim.metadata.namespace &&
    (podSpecOf(pod).volumes ?? []).some((each) => claimOfVolume(pod, each) === nameOf(claim));
  const ofPods = new Set(
    source
      .list("Pod")
      .filter(mounts)
      .flatMap((pod) => podSpecOf(pod).nodeName ?? []),
  );
  if (ofPods.size > 1) return undefined;
  return [
    ...ofPods,
    recorded,
    claim.metadata.annotations?.[selectedNodeAnnotation],
    volume.metadata.annotations?.["hostPathProvisionerIdentity"],
  ].find((name) => allowed.includes(name ?? ""));
}

/** Both clusters refer to the same storage, so nothing in Trivet may reclaim it. */
function shareStorage(draft: Draft, { object, notes }: Copy): void {
  const spec = specOf<PersistentVolumeSpec>(object);
  spec.persistentVolumeReclaimPolicy = "Retain";
  delete object.metadata.finalizers;
  notes.push("refers to the same storage, with the reclaim policy Retain");
  if (spec.hostPath ?? spec.local)
    draft.report(
      [object],
      "These volumes keep their path on the node, and their data is not copied.",
      "Make sure that the path exists on Trivet's node.",
    );
  else if (spec.csi !== undefined)
    draft.report(
      [object],
      `The data of the CSI driver ${spec.csi.driver} is not copied.`,
      "If the driver stores data on the source's nodes, use its own backup.",
    );
  else if (!(spec.nfs ?? spec.iscsi ?? spec.fc))
    draft.report(
      [object],
      "These volumes use an in-tree plugin that Trivet does not have.",
      "Replace them with volumes of the storage's CSI driver.",
    );
}
