/**
 * Rebinds the PVCs that `trivet undelete` recreates to their retained volumes. The recorded history contains only API
 * objects, so each step has a note that tells the user what happens to the data. `volume-data.ts` revises the
 * steps of local volumes, whose nodes may have kept the data.
 */
import type {
  PersistentVolumeClaimSpec,
  PersistentVolumeSpec,
  PodSpec,
} from "#kube/kinds/types/core-v1.d.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { DataGraph } from "./data-graph.ts";
import { isRetained, specOf, withSpec } from "./data-graph.ts";
import { idOf, toId, typeOf } from "./identity.ts";
import type { Step } from "./step.ts";
import type { Timeline } from "./timeline.ts";

/** Matches the annotations that the PV controller, the scheduler and the provisioner set on PVCs and volumes. */
export const bindingAnnotation =
  /^(pv|volume|volume\.beta)\.kubernetes\.io\/(bind-completed|bound-by-controller|selected-node|storage-provisioner)$|^local\.trivet\.dev\/(provisioning-on|node-uid|snapshot)$/;

export function prepareClaim(step: Step, timeline: Timeline): void {
  const { annotations = {} } = step.object.metadata;
  for (const key of Object.keys(annotations)) if (bindingAnnotation.test(key)) delete annotations[key];
  step.dataNote = prepareBinding(step, timeline);
  step.notes.push(step.dataNote);
}

/** Gives a PVC from before its binding the volume that it had when it was deleted. Returns other objects unchanged. */
export function withLastBinding(timeline: Timeline, past: KubeObject): KubeObject {
  if (typeOf(past) !== "PersistentVolumeClaim" || volumeNameOf(past) !== undefined) return past;
  const last = timeline
    .changesOf(idOf(past))
    .find(({ type, identity }) => type === "deleted" && identity.metadata.uid === past.metadata.uid)
    ?.before();
  if (last === undefined || volumeNameOf(last) === undefined) return past;
  const { volumeName, storageClassName } = specOf<PersistentVolumeClaimSpec>(last);
  return withSpec(past, { volumeName, storageClassName });
}

/** Names the pods that keep a PVC terminating, because the PVC cannot be restored before they are gone. */
export function noteMountedClaim(graph: DataGraph, step: Step): Step {
  const { action, live } = step;
  if (action !== "create" || live === undefined || typeOf(live) !== "PersistentVolumeClaim") return step;
  const { namespace, name } = live.metadata;
  const pods = graph.objects
    .filter((each) => typeOf(each) === "Pod" && each.metadata.namespace === namespace)
    .filter((pod) => pod.metadata.deletionTimestamp === undefined)
    .filter((pod) => {
      const { nodeName, volumes = [] } = specOf<PodSpec>(pod);
      return nodeName && volumes.some((each) => each.persistentVolumeClaim?.claimName === name);
    })
    .map(({ metadata }) => metadata.name);
  if (pods.length === 0) return step;
  const note = `the PVC is still in use, so its deletion cannot finish: after you confirm, run "kubectl -n ${namespace} delete pod ${pods.join(" ")}"`;
  return { ...step, notes: [...step.notes, note] };
}

/** Reports a PVC that was recreated without its former volume, as a StatefulSet does. Returns undefined for others. */
export function planRecreatedClaim(timeline: Timeline, past: KubeObject, live: KubeObject): Step | undefined {
  const name = typeOf(past) === "PersistentVolumeClaim" ? volumeNameOf(past) : undefined;
  if (name === undefined) return undefined;
  const volume = timeline.current(volumeIdOf(past));
  const isDeleted = volume === undefined && timeline.lastDeletion(volumeIdOf(past)) !== undefined;
  if (volumeNameOf(live) === name && !isDeleted) return undefined;
  const dataNote =
    volume !== undefined && isRetained(volume) && isBindableTo(volume, live)
      ? describeRebinding(live, volume)
      : `the PVC was recreated without its former volume ${name}`;
  return { action: "leave", object: live, past, notes: [dataNote], dataNote };
}

/** Explains how an existing PVC gets a volume that is reserved for its name. Undo itself never deletes a PVC. */
export function describeRebinding(claim: KubeObject, volume: KubeObject): string {
  const [{ namespace, name }, volumeName] = [claim.metadata, volume.metadata.name];
  const isReleased = specOf<PersistentVolumeSpec>(volume).claimRef?.uid !== undefined;
  const isBoundElsewhere = (volumeNameOf(claim) ?? volumeName) !== volumeName;
  const actions = [
    isReleased && `run "kubectl patch pv ${volumeName} -p 'spec: {claimRef: {uid: null}}'"`,
    isBoundElsewhere &&
      `run "kubectl -n ${namespace} delete pvc ${name} --wait=false" and delete the pods that use it; a StatefulSet then recreates both, and other PVCs must be applied again`,
  ].filter((each) => each !== false);
  if (actions.length === 0) return `the existing PVC binds to volume ${volumeName}, with its data`;
  return `the PVC was recreated without its data, which is on volume ${volumeName}. To switch to that volume afterwards, ${actions.join(", then ")}`;
}

export function prepareVolume({ object, notes }: Step, timeline: Timeline): void {
  const { claimRef } = object["spec"] as PersistentVolumeSpec;
  const claim = timeline.current(toId("PersistentVolumeClaim", claimRef?.namespace, claimRef?.name ?? ""));
  // A volume whose claimRef has the UID of a deleted PVC would be reclaimed immediately.
  if (claimRef !== undefined && claim?.metadata.uid !== claimRef.uid) {
    delete claimRef.uid;
    delete claimRef.resourceVersion;
  }
  notes.push("the volume points to the same storage; data that was removed there cannot be restored");
}

export function prepareSnapshot({ object, notes }: Step): void {
  const claim = specOf<{ source: { persistentVolumeClaimName?: string } }>(object).source
    ?.persistentVolumeClaimName;
  if (claim !== undefined)
    notes.push(`this takes a new snapshot of PVC ${claim}, which does not contain the earlier data`);
}

/** Returns the ID of a PVC's volume if the PersistentVolume was deleted but its storage was retained. */
export function retainedVolumeOf(timeline: Timeline, claim: KubeObject): string | undefined {
  if (typeOf(claim) !== "PersistentVolumeClaim") return undefined;
  const volume = timeline.lastDeletion(volumeIdOf(claim))?.before();
  return volume !== undefined && isRetained(volume) && isBindableTo(volume, claim)
    ? volumeIdOf(claim)
    : undefined;
}

export function isBindableTo(volume: KubeObject, { metadata }: KubeObject): boolean {
  const { claimRef } = volume["spec"] as PersistentVolumeSpec;
  return (
    claimRef === undefined || (claimRef.namespace === metadata.namespace && claimRef.name === metadata.name)
  );
}

export function volumeNameOf(claim: KubeObject): string | undefined {
  return specOf<PersistentVolumeClaimSpec>(claim).volumeName || undefined;
}

export function volumeIdOf(claim: KubeObject): string {
  return toId("PersistentVolume", undefined, volumeNameOf(claim) ?? "");
}

/** Decides which volume the PVC requests, and returns the note about its data. */
function prepareBinding(step: Step, timeline: Timeline): string {
  const claim = step.object;
  const name = volumeNameOf(claim);
  if (name === undefined) return "the PVC was not bound to a volume; the history never contains volume data";
  const volume = timeline.current(volumeIdOf(claim));
  if (volume === undefined && retainedVolumeOf(timeline, claim) !== undefined)
    return `the PVC binds to volume ${name} again`;
  if (volume === undefined || !isBindableTo(volume, claim)) {
    delete (claim["spec"] as PersistentVolumeClaimSpec).volumeName;
    const reason = volume === undefined ? "was deleted" : "now belongs to another PVC";
    return `volume ${name} ${reason}: its data cannot be restored, and the PVC requests a new volume`;
  }
  step.volume = volume;
  return isRetained(volume) || step.live !== undefined
    ? `the PVC binds to the retained volume ${name} again, with the data that is on it`
    : `the PVC binds to volume ${name} again; data that was already reclaimed cannot be restored`;
}
