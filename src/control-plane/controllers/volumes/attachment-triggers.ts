/** Defines the triggers of the attach/detach controller, which map object changes to the nodes to reconcile. */
import {
  csiDrivers,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  volumeAttachments,
} from "#kube/kinds/resources.ts";
import type { Node, PersistentVolume, Pod, VolumeAttachment } from "#kube/kinds/resources.ts";
import { on, self } from "../controller.ts";
import type { Trigger, View } from "../controller.ts";
import { equal } from "../equality.ts";
import { isNodeReady } from "../nodes/node-conditions.ts";
import { isPodFinished } from "../pod.ts";
import { hasStopped, mayNeedAttachment } from "./desired-attachments.ts";

export const managedAnnotation = "volumes.kubernetes.io/controller-managed-attach-detach";
export const csiPrefix = "kubernetes.io/csi/";

export const attachmentTriggers: readonly Trigger[] = [
  on(nodes, self, isRelevantNodeChange),
  on(nodes, nodesWaitingForDisks, (node, old) => !equal(nonCsiVolumesOf(node), nonCsiVolumesOf(old))),
  on(pods, nodesOfPod, isRelevantPodChange),
  on(
    persistentVolumeClaims,
    ({ metadata }, view) => nodesUsing(view, metadata),
    (claim, old) => claim?.spec.volumeName !== old?.spec.volumeName,
  ),
  on(
    persistentVolumes,
    ({ spec }, view) => nodesUsing(view, spec.claimRef),
    (volume, old) =>
      volume?.spec.claimRef?.uid !== old?.spec.claimRef?.uid ||
      !equal(volume?.spec.accessModes, old?.spec.accessModes),
  ),
  on(persistentVolumes, nodesSharingDisk, (volume) => volume === undefined),
  on(
    csiDrivers,
    (_, view) => view.list(nodes).flatMap(self),
    (driver, old) => driver?.spec.attachRequired !== old?.spec.attachRequired,
  ),
  on(volumeAttachments, nodesOfAttachment),
  on(
    volumeAttachments,
    (attachment, view) => nodesSharingDisk(sourceOf(view, attachment), view),
    (attachment) => attachment === undefined,
  ),
];

export function attachedTo(node: Node | undefined): string[] {
  return (node?.status.volumesAttached ?? []).map(({ name }) => name);
}

/** Returns the node's attached iSCSI and Fibre Channel volumes. */
export function nonCsiVolumesOf(node: Node | undefined): string[] {
  return attachedTo(node).filter((name) => !name.startsWith(csiPrefix));
}

function isRelevantNodeChange(node: Node | undefined, old: Node | undefined): boolean {
  const relevantFields = (each: Node) => [
    each.status.volumesInUse,
    each.status.volumesAttached,
    each.spec.taints,
    isNodeReady(each),
    each.metadata.annotations?.[managedAnnotation],
  ];
  return node === undefined || old === undefined || !equal(relevantFields(node), relevantFields(old));
}

function isRelevantPodChange(pod: Pod | undefined, old: Pod | undefined): boolean {
  if (pod === undefined || old === undefined) return true;
  return (
    pod.spec.nodeName !== old.spec.nodeName ||
    isPodFinished(pod) !== isPodFinished(old) ||
    hasStopped(pod) !== hasStopped(old) ||
    pod.metadata.uid !== old.metadata.uid
  );
}

/** The pod of a deleted Node may hold a disk for which any other node waits. */
function nodesOfPod(pod: Pod, view: View): string[] {
  const { nodeName } = pod.spec;
  if (nodeName === undefined || !mayNeedAttachment(pod)) return [];
  return view.get(nodes, undefined, nodeName) ? [nodeName] : [nodeName, ...view.list(nodes).flatMap(self)];
}

function nodesWaitingForDisks(node: Node, view: View): string[] {
  return nonCsiVolumesOf(node).length === 0 ? [] : view.list(nodes).flatMap(self);
}

/** Yields the attachment's node, and the nodes whose pods wait for the volume to be detached. */
function* nodesOfAttachment(attachment: VolumeAttachment, view: View): Iterable<string> {
  yield attachment.spec.nodeName;
  yield* nodesUsing(view, sourceOf(view, attachment)?.spec.claimRef);
}

/** Yields the nodes whose pods use the same disk through another PersistentVolume. */
function* nodesSharingDisk(volume: PersistentVolume | undefined, view: View): Iterable<string> {
  const { driver, volumeHandle } = volume?.spec.csi ?? {};
  if (driver === undefined) return;
  for (const other of view.list(persistentVolumes)) {
    const { csi, claimRef } = other.spec;
    if (other !== volume && csi?.driver === driver && csi.volumeHandle === volumeHandle)
      yield* nodesUsing(view, claimRef);
  }
}

function sourceOf(view: View, { spec }: VolumeAttachment): PersistentVolume | undefined {
  return view.get(persistentVolumes, undefined, spec.source.persistentVolumeName ?? "");
}

function* nodesUsing(view: View, claim: { namespace?: string; name?: string } | undefined): Iterable<string> {
  if (claim?.name === undefined) return;
  for (const { spec } of view.byIndex(pods, "claims", `${claim.namespace}/${claim.name}`))
    if (spec.nodeName !== undefined) yield spec.nodeName;
}
