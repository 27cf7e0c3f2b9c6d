/**
 * Plans how `trivet undelete` and `trivet rollback` recreate deleted objects from their recorded history (`Timeline`),
 * with one step per object. A live object with the same name is never overwritten.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { isBuiltIn } from "./catalog.ts";
import { contentDiffers, creatableCopyOf, withContentOf } from "./content.ts";
import { snapshotType } from "./data-graph.ts";
import { idOf, ownerIds, ownersOf, typeOf } from "./identity.ts";
import { prepareService } from "./services.ts";
import {
  helmStatusOf,
  isUnmodifiedDefaultAccount,
  isFinishedPod,
  prepareJob,
  preparePod,
  prepareSecret,
} from "./special-kinds.ts";
import type { Root } from "./cascade.ts";
import { withCascade } from "./cascade.ts";
import type { Step } from "./step.ts";
import { isUnfinished, unavailableStep } from "./step.ts";
import type { Timeline } from "./timeline.ts";
import { keptVersions } from "./timeline.ts";
import { planRecreatedClaim, prepareClaim, prepareSnapshot, prepareVolume } from "./volumes.ts";

/** Kind-specific adjustments. Each modifies the step in place. */
const preparers = new Map<string, (step: Step, timeline: Timeline) => void>([
  ["Job.batch", prepareJob],
  ["Pod", preparePod],
  ["Secret", prepareSecret],
  ["Service", prepareService],
  ["PersistentVolumeClaim", prepareClaim],
  ["PersistentVolume", prepareVolume],
  [snapshotType, prepareSnapshot],
]);

const rolloutHistory = new Set(["ReplicaSet.apps", "ControllerRevision.apps"]);

/** Restores the roots with their cascade. `isNamed` reports whether the user selected the object by name. */
export function planRestores(
  timeline: Timeline,
  roots: readonly Root[],
  isNamed: (object: KubeObject) => boolean,
): Step[] {
  const { objects, thinned } = withCascade(timeline, roots);
  const restoredIds = new Set(objects.map(idOf));
  const steps = objects.flatMap((object): Step | [] => {
    const past = versionToRestore(timeline, object);
    const live = timeline.current(idOf(past));
    if (live !== undefined) return planForExisting(timeline, past, live) ?? [];
    if (isFinishedPod(past) && !isNamed(past))
      return {
        action: "leave",
        object: past,
        notes: ["the pod had finished and would run again: specify its name to restore it"],
      };
    const absent = ownersOf(past).filter(
      (owner) => !ownerIds(past, owner).some((id) => timeline.current(id)),
    );
    // An existing workload has its own rollout history, and an old ReplicaSet would start outdated pods next to it.
    if (rolloutHistory.has(typeOf(past)) && absent.length < ownersOf(past).length && !isNamed(past))
      return [];
    const lost = absent.filter((owner) => !ownerIds(past, owner).some((id) => restoredIds.has(id)));
    // The PVC of an ephemeral volume would block the next pod with the same name.
    if (lost.some((owner) => typeOf(owner) === "Pod") && !isNamed(past)) return [];
    const step = planCreation(timeline, past);
    for (const owner of lost)
      step.notes.push(`restored without its owner, ${owner.kind} ${owner.name}, which no longer exists`);
    return step;
  });
  return [...steps, ...thinned.filter((each) => !timeline.current(idOf(each))).map(unavailableStep)];
}

export function planCreation(timeline: Timeline, past: KubeObject): Step {
  const object = creatableCopyOf(past);
  const { finalizers } = object.metadata;
  const live = timeline.terminating(idOf(past));
  const step: Step = { action: "create", object, past, notes: [], ...(live && { live }) };
  if (live?.metadata.deletionTimestamp !== undefined)
    step.notes.push("the object is still being deleted, and will be restored afterwards");
  preparers.get(typeOf(past))?.(step, timeline);
  if (!isBuiltIn(typeOf(past)) && finalizers !== undefined && finalizers.length > 0)
    step.notes.push(`external resources that ${finalizers.join(", ")} removed cannot be restored`);
  return step;
}

function planForExisting(timeline: Timeline, past: KubeObject, live: KubeObject): Step | undefined {
  if (live.metadata.uid === past.metadata.uid) return undefined;
  if (isUnfinished(live, past)) return { action: "finish", object: live, past, live, notes: [] };
  const recreatedClaim = planRecreatedClaim(timeline, past, live);
  if (recreatedClaim !== undefined) return recreatedClaim;
  if (!contentDiffers(live, past, timeline)) return undefined;
  if (isUnmodifiedDefaultAccount(live))
    return { action: "update", object: withContentOf(live, past, timeline), past, live, notes: [] };
  return {
    action: "leave",
    object: live,
    notes: ['the object was recreated with different content: use "trivet rollback" to replace it'],
  };
}

/**
 * Returns the object with its last recorded status. For a Helm release, returns the version before `helm uninstall`.
 */
function versionToRestore(timeline: Timeline, object: KubeObject): KubeObject {
  const history = timeline
    .changesOf(idOf(object))
    .filter(({ identity }) => identity.metadata.uid === object.metadata.uid);
  const isUninstalled = (each: KubeObject) => helmStatusOf(each)?.startsWith("uninstall") === true;
  if (helmStatusOf(object) === "uninstalling")
    return keptVersions(history).findLast((each) => !isUninstalled(each)) ?? object;
  const status = keptVersions(history.slice(-1))[0]?.["status"];
  return status === undefined || !isBuiltIn(typeOf(object)) ? object : { ...object, status };
}
