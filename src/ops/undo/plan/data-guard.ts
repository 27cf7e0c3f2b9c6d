/**
 * Ensures that restoring old state never deletes volume data. Undo and restore write old objects, which controllers act
 * on as the current desired state. Every undo step passes through `guardStep`, and every restored datastore through
 * `guardRestore`. A "holder" is a PersistentVolume or a snapshot content (see `data-graph.ts`).
 */
import type { StatefulSetSpec } from "#kube/kinds/types/apps-v1.d.ts";
import type { HorizontalPodAutoscalerSpec } from "#kube/kinds/types/autoscaling-v2.d.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { isBuiltIn } from "./catalog.ts";
import { contentDiffers } from "./content.ts";
import type { DataGraph } from "./data-graph.ts";
import {
  deletesClaimsWhenScaled,
  isDataHolder,
  isRetained,
  ordinalsOf,
  policyFieldOf,
  policyKeyOf,
  representsData,
  requiredUids,
  specOf,
  statefulSetType,
  withSpec,
} from "./data-graph.ts";
import { crdType, isControlled, ownersOf, titleOf, toId, typeOf } from "./identity.ts";
import type { Step } from "./step.ts";
import { isUnfinished } from "./step.ts";
import type { Timeline } from "./timeline.ts";

/** The only kind of step that can be executed. */
export interface GuardedStep extends Step {
  /** The holders to set to Retain before anything is written. */
  retain: KubeObject[];
}

export interface Cluster {
  timeline: Timeline;
  graph: DataGraph;
  /** Contains one entry for each kind that could not be listed. */
  warnings: readonly string[];
}

/** The type of the Secret that stores a custom add-on. The leader deletes whatever its manifests no longer contain. */
const addonRecordType = "trivet.dev/addon.v1";

/** Returns a step that deletes no data, directly or through a controller. Its notes explain each difference. */
export function guardStep(cluster: Cluster, planned: Step): GuardedStep {
  if (planned.action === "leave") return { ...planned, retain: [] };
  const skipReason = findSkipReason(cluster, planned);
  if (skipReason !== undefined) return skipStep(planned, [skipReason]);
  const step = keepReplicas(keepClaimRetention(keepPolicy(planned)));
  const { action, object, live = object, past = object } = step;
  if (action === "update" && step !== planned && !contentDiffers(live, past, cluster.timeline))
    return isUnfinished(live, past)
      ? guardStep(cluster, { ...step, action: "finish" })
      : skipStep(step, step.notes);
  const retain = cluster.graph.endangeredBy(mayBeDeleted(cluster.graph, step));
  const notes = retain.map(
    (holder) => `${titleOf(holder)} is set to Retain, because its data could otherwise be deleted`,
  );
  return { ...step, retain, notes: [...step.notes, ...notes] };
}

/**
 * Returns the holders to set to Retain in a restored datastore. A deletion that was in progress in the backup may have
 * been cancelled later, and any policy may have been changed to Retain. A policy therefore stays only if it is in
 * `currentPolicies`, which has the `policyKeyOf` each object that the replaced cluster has confirmed.
 */
export function guardRestore(graph: DataGraph, currentPolicies: ReadonlySet<string>): KubeObject[] {
  const uids = new Set(graph.objects.map(({ metadata }) => metadata.uid));
  const isUnconfirmed = (object: KubeObject): boolean =>
    (isDataHolder(object) || typeOf(object) === statefulSetType) && !currentPolicies.has(policyKeyOf(object));
  const roots = graph.objects.filter(
    (object) =>
      object.metadata.deletionTimestamp !== undefined ||
      requiredUids(object).some((uid) => !uids.has(uid)) ||
      isReleased(object) ||
      isUnconfirmed(object),
  );
  const claims = graph.objects.flatMap((each) =>
    graph.surplusClaims(each, isUnconfirmed(each) ? 0 : undefined),
  );
  return graph.endangeredBy([...roots, ...claims]);
}

/** Reports whether the object is of a kind that undo never deletes. */
export function containsData(object: KubeObject): boolean {
  return representsData(object) || ["Namespace", crdType].includes(typeOf(object));
}

function findSkipReason(
  { graph, warnings }: Cluster,
  { action, object, live = object }: Step,
): string | undefined {
  if (typeOf(live) === "Secret" && live["type"] === addonRecordType)
    return 'skipped: changing an add-on can delete its PVCs; use "trivet enable"';
  if (action !== "delete" && action !== "replace") return undefined;
  if (warnings.length > 0) return "not deleted: some kinds could not be listed, so the object may own data";
  const isOrphaning = action === "replace" && typeOf(live) === statefulSetType;
  const deleted = isOrphaning ? [live] : graph.cascade([live]);
  const data = deleted.find(containsData);
  if (data !== undefined) return `not deleted: the data of ${titleOf(data)} would be deleted with it`;
  // Storage operators delete volumes in their finalizers, without any owner reference.
  const finalized = deleted.find((each) => !isBuiltIn(typeOf(each)) && each.metadata.finalizers?.length);
  return finalized && `not deleted: the finalizer of ${titleOf(finalized)} may delete data`;
}

/** A holder's policy only ever changes to Retain. */
function keepPolicy(step: Step): Step {
  const { action, object, live = object } = step;
  if (!isDataHolder(object) || isRetained(object)) return step;
  const field = policyFieldOf(object);
  if (action === "create") return revise(step, { [field]: "Retain" }, `restored with ${field}: Retain`);
  const policy = specOf<Record<string, string>>(live)[field];
  if (policy === specOf(object)[field]) return step;
  return revise(
    step,
    { [field]: policy },
    `${field} stays ${policy}: the earlier policy would delete the data`,
  );
}

function keepClaimRetention(step: Step): Step {
  if (typeOf(step.object) !== statefulSetType || step.live === undefined) return step;
  const field = "persistentVolumeClaimRetentionPolicy";
  const [current, desired] = [step.live, step.object].map((set) => specOf<StatefulSetSpec>(set)[field]);
  const weakened = (["whenDeleted", "whenScaled"] as const).filter(
    (when) => desired?.[when] === "Delete" && current?.[when] !== "Delete",
  );
  if (weakened.length === 0) return step;
  const policy = { ...desired, ...Object.fromEntries(weakened.map((when) => [when, "Retain"])) };
  return revise(step, { [field]: policy }, `${field} stays Retain: the earlier policy would delete PVCs`);
}

function keepReplicas(step: Step): Step {
  if (!deletesClaimsWhenScaled(step.object) || step.live === undefined) return step;
  const [current, desired] = [ordinalsOf(step.live), ordinalsOf(step.object)];
  if (current.start === current.end || (desired.start <= current.start && desired.end >= current.end))
    return step;
  const { replicas, ordinals } = specOf<StatefulSetSpec>(step.live);
  return revise(
    step,
    { replicas, ordinals },
    `replicas stays ${replicas}: scaling down would delete PVCs (whenScaled: Delete)`,
  );
}

/** Returns the existing objects that a controller may delete in response to the step. It may overestimate. */
function mayBeDeleted(graph: DataGraph, step: Step): KubeObject[] {
  const { action, object, live, past = object, volume } = step;
  if (action === "delete") return [];
  const indirect = [...graph.surplusClaims(object), ...deletedByAutoscaler(graph, object)];
  if (action === "create" || live === undefined) {
    const terminating = live !== undefined && representsData(live) ? [live] : [];
    return [...indirect, ...adoptedBy(graph, object), ...terminating, ...(volume ? [volume] : [])];
  }
  const getsFormerOwners =
    live.metadata.uid !== past.metadata.uid && ownersOf(live).length < ownersOf(past).length;
  // Labels decide which controller adopts a pod, and annotations decide which provisioner reclaims a released volume.
  const changesController = typeOf(live) === "Pod" || isReleased(live);
  if (action === "replace" || getsFormerOwners || changesController) return [...indirect, live];
  return [...indirect, ...replacedByUpdate(graph, live, object)];
}

/** A new spec makes a workload replace its pods, with their ephemeral volumes. An operator may delete anything that it owns. */
function replacedByUpdate(graph: DataGraph, live: KubeObject, object: KubeObject): KubeObject[] {
  if (containsData(live)) return [];
  const { replicas: current = 0, ...rest } = specOf<{ replicas: number }>(live);
  const { replicas: desired = 0, ...desiredRest } = specOf<{ replicas: number }>(object);
  if (desired >= current && deepEqual(rest, desiredRest)) return [];
  return disposableDependents(graph, live);
}

/** A StatefulSet deletes its own PVCs only by scaling down, which `surplusClaims` covers. */
function disposableDependents(graph: DataGraph, owner: KubeObject): KubeObject[] {
  return graph
    .dependentsOf(owner)
    .filter((each) => typeOf(owner) !== statefulSetType || !representsData(each));
}

function deletedByAutoscaler(graph: DataGraph, object: KubeObject): KubeObject[] {
  if (typeOf(object) !== "HorizontalPodAutoscaler.autoscaling") return [];
  const { scaleTargetRef: reference, minReplicas = 1 } = specOf<HorizontalPodAutoscalerSpec>(object);
  const target = reference && graph.find(toId(typeOf(reference), object.metadata.namespace, reference.name));
  return target ? [...graph.surplusClaims(target, minReplicas), ...disposableDependents(graph, target)] : [];
}

/** A restored workload adopts the orphans that match its selector, and may then replace them. */
function adoptedBy(graph: DataGraph, workload: KubeObject): KubeObject[] {
  if (!/\.(apps|batch)$/.test(typeOf(workload))) return [];
  const { selector } = specOf<StatefulSetSpec>(workload);
  return graph.objects.filter(
    (each) =>
      each.metadata.namespace === workload.metadata.namespace &&
      ["Pod", "ReplicaSet.apps"].includes(typeOf(each)) &&
      !isControlled(each) &&
      matchesLabelSelector(selector, each.metadata.labels),
  );
}

function isReleased(object: KubeObject): boolean {
  const { phase = "" } = (object["status"] ?? {}) as { phase?: string };
  return isDataHolder(object) && ["Released", "Failed"].includes(phase);
}

/** Changes `past` too, because an update is computed from it again when it is written. */
function revise(step: Step, fields: Record<string, unknown>, note: string): Step {
  const { object, past = object, notes } = step;
  return { ...step, object: withSpec(object, fields), past: withSpec(past, fields), notes: [...notes, note] };
}

function skipStep({ object, live = object }: Step, notes: string[]): GuardedStep {
  return { action: "leave", object: live, notes, retain: [] };
}
