/** Computes which volumes must be attached to a node for its pods, and reports Multi-Attach errors. */
import {
  csiVolumeName,
  fibreChannelVolumeName,
  iscsiVolumeName,
} from "#kube/kinds/core/attachable-volumes.ts";
import { csiDrivers, nodes, persistentVolumeClaims, persistentVolumes, pods } from "#kube/kinds/resources.ts";
import type { PersistentVolume, Pod } from "#kube/kinds/resources.ts";
import { record } from "../controller.ts";
import type { Plan, View } from "../controller.ts";
import { claimsOfPod, isPodFinished } from "../pod.ts";
import { wasBound } from "./binding-rules.ts";

export interface DesiredAttachment {
  /** The name of the PersistentVolume, or the name of an inline volume in the pod. */
  name: string;
  volume: PersistentVolume | undefined;
  pods: Pod[];
  /** True if a pod writes to it as an inline volume, with a file system that a second node would corrupt. */
  hasInlineWriter?: boolean;
}

type Sources = Pick<PersistentVolume["spec"], "iscsi" | "fc">;

const clusterFileSystems = ["gfs2", "ocfs2"];

/** Returns the node's desired attachments by unique volume name. */
export function desiredAttachmentsOf(view: View, nodeName: string): Map<string, DesiredAttachment> {
  const attachments = new Map<string, DesiredAttachment>();
  const inUse = view.get(nodes, undefined, nodeName)?.status.volumesInUse ?? [];
  for (const pod of view.byIndex(pods, "node", nodeName)) {
    if (isPodFinished(pod)) continue;
    const add = (uniqueName: string | undefined, name: string, volume?: PersistentVolume) => {
      // The pod's status may be stale, so a volume that is in use stays, and is not force-detached from a silent node.
      if (uniqueName === undefined || (hasStopped(pod) && !inUse.includes(uniqueName))) return;
      const users = attachments.getOrInsert(uniqueName, { name, volume, pods: [] }).pods;
      if (!users.includes(pod)) users.push(pod);
    };
    for (const inline of pod.spec.volumes ?? []) {
      add(diskName(inline), inline.name);
      const attachment = attachments.get(diskName(inline) ?? "");
      const { readOnly, fsType = "" } = inline.iscsi ?? inline.fc ?? {};
      if (attachment && !readOnly && !clusterFileSystems.includes(fsType)) attachment.hasInlineWriter = true;
    }
    for (const claimName of claimsOfPod(pod)) {
      const claim = view.get(persistentVolumeClaims, pod.metadata.namespace, claimName);
      const volume = view.get(persistentVolumes, undefined, claim?.spec.volumeName ?? "");
      if (claim === undefined || volume === undefined) continue;
      const { claimRef, csi } = volume.spec;
      // The binder restores the claimRef of a bound PVC, so its removal must not detach the volume.
      if (claimRef === undefined ? !wasBound(claim) : claimRef.uid !== claim.metadata.uid) continue;
      // As upstream, a driver without a CSIDriver object requires attachment.
      if (csi && view.get(csiDrivers, undefined, csi.driver)?.spec.attachRequired === false) continue;
      add(uniqueNameOf(volume), volume.metadata.name, volume);
    }
  }
  return attachments;
}

/** Returns true for a terminating pod in which no container runs. None will start. */
export function hasStopped({ metadata, status }: Pod): boolean {
  if (metadata.deletionTimestamp === undefined) return false;
  return [status.initContainerStatuses, status.containerStatuses, status.ephemeralContainerStatuses]
    .flatMap((each) => each ?? [])
    .every(({ state }) => (state?.waiting ?? state?.terminated) !== undefined);
}

/** Returns undefined for volume types that are not attachable. */
export function uniqueNameOf({ spec }: PersistentVolume): string | undefined {
  return spec.csi ? csiVolumeName(spec.csi) : diskName(spec);
}

export function mayNeedAttachment(pod: Pod): boolean {
  return (pod.spec.volumes ?? []).some(
    (each) => each.persistentVolumeClaim ?? each.ephemeral ?? diskName(each),
  );
}

/** Inline volumes have no access modes, so upstream lets two nodes write to one. */
export function allowsManyNodes({ volume, hasInlineWriter }: DesiredAttachment): boolean {
  if (hasInlineWriter) return false;
  const modes = volume?.spec.accessModes ?? [];
  return modes.length === 0 || modes.includes("ReadWriteMany") || modes.includes("ReadOnlyMany");
}

/** `holders` are the names of the nodes to which the volume is attached. */
export function* recordMultiAttachError(
  view: View,
  uniqueName: string,
  desired: DesiredAttachment,
  holders: readonly string[],
): Plan {
  const prefix = `Multi-Attach error for volume "${desired.name}" Volume is already`;
  const others = holders.flatMap(
    (nodeName) => desiredAttachmentsOf(view, nodeName).get(uniqueName)?.pods ?? [],
  );
  for (const pod of desired.pods) {
    const { namespace } = pod.metadata;
    const visible = others
      .filter((each) => each.metadata.namespace === namespace)
      .map((each) => each.metadata.name);
    const hidden = others.length - visible.length;
    const list = visible.join(", ") + (hidden === 0 ? "" : ` and ${hidden} pod(s) in different namespaces`);
    const message =
      others.length === 0
        ? `${prefix} exclusively attached to one node and can't be attached to another`
        : `${prefix} used by ${visible.length === 0 ? `${hidden} pod(s) in different namespaces` : `pod(s) ${list}`}`;
    yield* record(pod, "Warning", "FailedAttachVolume", message);
  }
}

function diskName({ iscsi, fc }: Sources): string | undefined {
  return iscsi ? iscsiVolumeName(iscsi) : fc && fibreChannelVolumeName(fc);
}
