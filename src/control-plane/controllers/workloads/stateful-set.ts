/** Runs a StatefulSet's pods under stable names. This file takes the steps of stateful-set-steps.ts, and reports them. */
import { isEmptySelector } from "#kube/kinds/label-selector.ts";
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import type { Unsaved } from "#kube/kinds/object.ts";
import { controllerRevisions, persistentVolumeClaims, pods, statefulSets } from "#kube/kinds/resources.ts";
import type { ControllerRevision, PersistentVolumeClaim, Pod, StatefulSet } from "#kube/kinds/resources.ts";
import {
  create,
  ignoreNotFound,
  keyOf,
  on,
  patch,
  record,
  remove,
  requeueAfter,
  self,
  splitKey,
  updateStatus,
} from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal, omitEmpty } from "../equality.ts";
import {
  claim,
  claimable,
  controlledBy,
  controllerKeys,
  isTerminating,
  ownersOfPod,
  selectsObject,
} from "../owner.ts";
import { isPodAvailable, isPodReady, nextAvailableInMs } from "../pod.ts";
import { podFromTemplate } from "./pod-control.ts";
import { revisionLabel, syncHistory, templateOf, truncateHistory } from "./revision-history.ts";
import { applyRetention, claimName, createClaims, hasDoomedClaim, podName } from "./stateful-set-claims.ts";
import { nextSteps, rangeOf, replacesUnavailableAnnotation } from "./stateful-set-steps.ts";
import type { Member, Step } from "./stateful-set-steps.ts";

/** An update moves the pods from the `current` revision to the `latest`. */
interface Revisions {
  current: ControllerRevision;
  latest: ControllerRevision;
}

const podNameLabel = "statefulset.kubernetes.io/pod-name";

export const statefulSetController: Controller = {
  name: "statefulset-controller",
  triggers: [
    on(statefulSets, self),
    on(pods, ownersOfPod(statefulSets)),
    on(controllerRevisions, (revision) => controllerKeys(statefulSets, revision)),
    on(persistentVolumeClaims, setsOfClaim, isRemovedOrReowned),
  ],
  writes: [statefulSets, pods, controllerRevisions, persistentVolumeClaims],
  concurrency: 5,
  *plan(view, key, nowMs) {
    const { namespace, name } = splitKey(key);
    const set = view.get(statefulSets, namespace, name);
    if (set === undefined || isEmptySelector(set.spec.selector)) return;
    const matches = (pod: Pod): boolean => !Number.isNaN(ordinalOf(set, pod)) && selectsObject(set, pod);
    const candidates = claimable(view, pods, set);
    let owned = yield* claim({
      ownerResource: statefulSets,
      owner: set,
      resource: pods,
      candidates,
      matches,
    });
    // A new revision would block a foreground deletion.
    if (isTerminating(set) && owned.length === 0) return yield* reportNoPods(set);

    const { collisionCount = 0, currentRevision } = set.status;
    const labels = (hash: string): Record<string, string> => ({ "controller.kubernetes.io/hash": hash });
    const history = yield* syncHistory({ view, resource: statefulSets, owner: set, collisionCount, labels });
    if (history === "collision")
      return yield* saveStatus(set, { ...set.status, collisionCount: collisionCount + 1 });
    const latest = yield* markNewRollout(set, history.current, owned);
    const current = history.all.find(({ metadata }) => metadata.name === currentRevision) ?? latest;
    const revisions = { current, latest };

    try {
      const steps = isTerminating(set) ? [] : nextSteps(set, membersOf(set, owned), latest, nowMs);
      for (const step of steps) yield* take(view, set, revisions, step);
    } finally {
      owned = controlledBy(view, pods, set).filter(matches);
      yield* saveStatus(set, statusOf(set, membersOf(set, owned), revisions, nowMs));
    }
    const used = new Set([
      current.metadata.name,
      ...owned.map((pod) => pod.metadata.labels?.[revisionLabel] ?? ""),
    ]);
    yield* truncateHistory(set, history, used, false);
    const delayMs = nextAvailableInMs(owned, set.spec.minReadySeconds ?? 0, nowMs);
    if (delayMs !== undefined) yield* requeueAfter(delayMs);
  },
};

/** A rollout is new until the status names its revision, so the mark must be written before the status. */
function* markNewRollout(
  { spec, status }: StatefulSet,
  latest: ControllerRevision,
  owned: readonly Pod[],
): Plan<ControllerRevision> {
  const { name, uid, annotations } = latest.metadata;
  const isFirstRevision = status.updateRevision === undefined && owned.length === 0;
  const isNew = status.updateRevision !== name && !isFirstRevision;
  if (spec.podManagementPolicy !== "Parallel" || !isNew || annotations?.[replacesUnavailableAnnotation])
    return latest;
  const metadata = { uid, annotations: { [replacesUnavailableAnnotation]: "true" } };
  return yield* patch(controllerRevisions, latest, "merge", { metadata });
}

const verbs: Partial<Record<Step["type"], string>> = { create: "Create", repair: "Update", delete: "Delete" };

/** Records the outcome of a step that has a verb, unless there was nothing to do. */
function* take(view: View, set: StatefulSet, revisions: Revisions, step: Step): Plan {
  const verb = verbs[step.type];
  const name = step.type === "create" ? podName(set, step.ordinal) : step.pod.metadata.name;
  const subject = `${verb} Pod ${name} in StatefulSet ${set.metadata.name}`;
  try {
    if ((yield* perform(view, set, revisions, step)) && verb !== undefined)
      yield* record(set, "Normal", `Successful${verb}`, `${subject} successful`);
  } catch (error) {
    if (verb !== undefined && !hasReason(error, "AlreadyExists"))
      yield* record(set, "Warning", `Failed${verb}`, `${subject} failed error: ${errorMessage(error)}`);
    throw error;
  }
}

/** Returns whether anything changed. */
function* perform(view: View, set: StatefulSet, revisions: Revisions, step: Step): Plan<boolean> {
  const { ordinal } = step;
  switch (step.type) {
    case "create": {
      if (hasDoomedClaim(view, set, ordinal)) return false;
      yield* createClaims(view, set, ordinal);
      let pod: Pod;
      try {
        pod = yield* create(pods, newPod(set, revisions, ordinal));
      } catch (error) {
        // The PVCs go with the set even if they never get a pod, unless they may belong to another pod of that name.
        if (!hasReason(error, "AlreadyExists"))
          yield* applyRetention(view, set, { ordinal, pod: undefined }, false);
        throw error;
      }
      yield* applyRetention(view, set, { ordinal, pod }, true);
      return true;
    }
    case "provision":
      yield* createClaims(view, set, ordinal);
      return yield* applyRetention(view, set, step, true);
    case "repair": {
      const { name, uid, labels } = step.pod.metadata;
      const isMislabeled = labels?.[podNameLabel] !== name;
      if (isMislabeled)
        yield* patch(pods, step.pod, "merge", { metadata: { uid, labels: identity(name, ordinal) } });
      return (yield* applyRetention(view, set, step, false)) || isMislabeled;
    }
    case "retire":
      return yield* applyRetention(view, set, step, false);
    case "delete":
      yield* ignoreNotFound(remove(pods, step.pod));
      return true;
  }
}

function newPod(set: StatefulSet, { current, latest }: Revisions, ordinal: number): Unsaved<Pod> {
  const { updateStrategy, serviceName = "", volumeClaimTemplates = [] } = set.spec;
  const partition = updateStrategy?.rollingUpdate?.partition ?? set.status.currentReplicas ?? 0;
  const revision =
    updateStrategy?.type !== "OnDelete" && ordinal < rangeOf(set).start + partition ? current : latest;
  const pod = podFromTemplate(statefulSets, set, templateOf(revision));
  const name = podName(set, ordinal);
  const labels = {
    ...pod.metadata.labels,
    ...identity(name, ordinal),
    [revisionLabel]: revision.metadata.name,
  };
  const claimed = volumeClaimTemplates.map((template) => ({
    name: template.metadata?.name ?? "",
    persistentVolumeClaim: { claimName: claimName(set, template, ordinal) },
  }));
  const { volumes = [], ...spec } = pod.spec as Pod["spec"];
  const others = volumes.filter((volume) => !claimed.some((each) => each.name === volume.name));
  return {
    ...pod,
    metadata: { ...pod.metadata, name, labels },
    spec: {
      ...spec,
      hostname: name,
      subdomain: serviceName,
      ...omitEmpty({ volumes: [...claimed, ...others] }),
    },
  };
}

function identity(name: string, ordinal: number): Record<string, string> {
  return { [podNameLabel]: name, "apps.kubernetes.io/pod-index": String(ordinal) };
}

/** Returns NaN unless the pod is named SET-DIGITS. */
function ordinalOf(set: StatefulSet, { metadata: { name } }: Pod): number {
  const prefix = podName(set, "");
  const digits = name.slice(prefix.length);
  return name.startsWith(prefix) && /^\d+$/.test(digits) ? Number(digits) : NaN;
}

/** A pod whose number is too large for an ordinal is owned, but neither counted nor deleted. */
function membersOf(set: StatefulSet, owned: readonly Pod[]): Member[] {
  const members = owned.map((pod) => ({ ordinal: ordinalOf(set, pod), pod }));
  return members.filter(({ ordinal }) => ordinal < 2 ** 31).sort((a, b) => a.ordinal - b.ordinal);
}

function statusOf(
  set: StatefulSet,
  members: readonly Member[],
  { current, latest }: Revisions,
  nowMs: number,
): StatefulSet["status"] {
  const { replicas = 1, minReadySeconds = 0 } = set.spec;
  const all = members.map(({ pod }) => pod);
  const ready = all.filter((pod) => pod.status.phase === "Running" && isPodReady(pod));
  const countOf = ({ metadata }: ControllerRevision): number =>
    all.filter((pod) => !isTerminating(pod) && pod.metadata.labels?.[revisionLabel] === metadata.name).length;
  const isUpdated = [all.length, ready.length, countOf(latest)].every((count) => count === replicas);
  const settled = isUpdated ? latest : current;
  return {
    replicas: all.length,
    availableReplicas: ready.filter((pod) => isPodAvailable(pod, minReadySeconds, nowMs)).length,
    collisionCount: set.status.collisionCount ?? 0,
    ...omitEmpty({
      observedGeneration: set.metadata.generation,
      readyReplicas: ready.length,
      currentReplicas: countOf(settled),
      updatedReplicas: countOf(latest),
      currentRevision: settled.metadata.name,
      updateRevision: latest.metadata.name,
      conditions: set.status.conditions,
    }),
  };
}

function* reportNoPods(set: StatefulSet): Plan {
  const { replicas, availableReplicas, readyReplicas, currentReplicas, updatedReplicas, ...rest } =
    set.status;
  if ([replicas, availableReplicas, readyReplicas, currentReplicas, updatedReplicas].some(Boolean))
    yield* saveStatus(set, { replicas: 0, availableReplicas: 0, ...rest });
}

function* saveStatus(set: StatefulSet, status: StatefulSet["status"]): Plan {
  if (!equal(set.status, status)) yield* updateStatus(statefulSets, { ...set, status });
}

function setsOfClaim({ metadata: { namespace, name } }: PersistentVolumeClaim, view: View): string[] {
  const isOwner = (set: StatefulSet): boolean =>
    (set.spec.volumeClaimTemplates ?? []).some((template) => name.startsWith(claimName(set, template, "")));
  return view.list(statefulSets, namespace).filter(isOwner).map(keyOf);
}

/** Either change can end a pod's wait for a doomed PVC. */
function isRemovedOrReowned(
  now: PersistentVolumeClaim | undefined,
  old: PersistentVolumeClaim | undefined,
): boolean {
  return (
    now === undefined ||
    (old !== undefined && !equal(now.metadata.ownerReferences, old.metadata.ownerReferences))
  );
}
