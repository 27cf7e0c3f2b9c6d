/**
 * Moves a Deployment's replicas to the ReplicaSet of its template, one step per plan. This file makes the requests.
 * The decisions are in deployment-sets.ts, deployment-steps.ts and deployment-status.ts.
 */
import { isEmptySelector } from "#kube/kinds/label-selector.ts";
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { deployments, pods, replicaSets } from "#kube/kinds/resources.ts";
import type { Deployment, Pod, ReplicaSet } from "#kube/kinds/resources.ts";
import {
  create,
  get,
  ignoreNotFound,
  on,
  record,
  remove,
  requeueAfter,
  self,
  splitKey,
  update,
  updateStatus,
} from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal } from "../equality.ts";
import { collectErrors } from "../independently.ts";
import {
  claim,
  claimable,
  controlledBy,
  controllerOf,
  isControlledBy,
  isTerminating,
  ownersOfPod,
  selectsObject,
} from "../owner.ts";
import { isPodFinished } from "../pod.ts";
import {
  annotationKeys,
  annotationsOf,
  asCurrent,
  bareTemplate,
  byRevision,
  expiredSets,
  hasTemplate,
  newSet,
  parseRevision,
  revisionOf,
  rolloutOf,
  setsOf,
} from "./deployment-sets.ts";
import type { Rollout } from "./deployment-sets.ts";
import { deadlineAtMs, deploymentStatus, isComplete, reported } from "./deployment-status.ts";
import {
  currentSize,
  isRecreate,
  isResized,
  resizeSteps,
  rolloutSteps,
  sizeOf,
  withSize,
} from "./deployment-steps.ts";
import type { Step } from "./deployment-steps.ts";
import { syncEquivalentTemplate } from "./old-releases.ts";
import { isNamespaceTerminating } from "./pod-control.ts";

export const deploymentController: Controller = {
  name: "deployment-controller",
  triggers: [
    on(deployments, self),
    on(replicaSets, ownersOfPod(deployments)),
    on(pods, recreatingOwnerKeys, (pod) => pod === undefined),
  ],
  writes: [deployments, replicaSets],
  concurrency: 5,
  cooldownMs: 20,
  batchesUnderLoad: true,
  *plan(view, key, nowMs) {
    const { namespace, name } = splitKey(key);
    const deployment = view.get(deployments, namespace, name);
    if (deployment === undefined) return;
    if (isEmptySelector(deployment.spec.selector)) return yield* refuseEmptySelector(deployment);
    let rollout = yield* observe(view, deployment);
    if (isTerminating(deployment)) return yield* report(rollout, false, nowMs);

    const isPaused = deployment.spec.paused === true;
    const rollbackTo = parseRevision(deployment.metadata.annotations?.[annotationKeys.rollbackTo]);
    if (rollbackTo !== undefined && !isPaused)
      return yield* rollBack(yield* ensureCurrent(rollout, nowMs), rollbackTo);

    const isRolling = !isPaused && !isResized(rollout);
    const mustWait = isRecreate(deployment) && rollout.old.some((set) => mayRunPods(view, set));
    if (isRolling && !mustWait) rollout = yield* ensureCurrent(rollout, nowMs);
    const steps = isRolling ? rolloutSteps(rollout, mustWait) : resizeSteps(rollout);
    rollout = yield* takeSteps(rollout, steps);

    // Only its old set tells a Recreate rollout that a pod may still run.
    const mayPrune = isPaused
      ? rollbackTo === undefined
      : isRolling && !mustWait && steps.length === 0 && isComplete(deployment);
    if (mayPrune) for (const set of expiredSets(rollout)) yield* ignoreNotFound(remove(replicaSets, set));
    yield* report(rollout, isRolling, nowMs);
  },
};

/** Claims the sets, and updates the metadata of the current one. */
function* observe(view: View, owner: Deployment): Plan<Rollout> {
  const sets = yield* claim({
    ownerResource: deployments,
    owner,
    resource: replicaSets,
    candidates: claimable(view, replicaSets, owner),
    matches: (set) => selectsObject(owner, set),
  });
  const latest = byRevision(sets).at(-1);
  if (latest === undefined || isTerminating(owner)) return rolloutOf(owner, sets);
  sets[sets.indexOf(latest)] = yield* syncEquivalentTemplate({
    resource: replicaSets,
    owner,
    ownerTemplate: bareTemplate(owner),
    latest,
    latestTemplate: bareTemplate(latest),
  });
  const rollout = rolloutOf(owner, sets);
  const { current } = rollout;
  return { ...rollout, current: current && (yield* save(current, asCurrent(rollout, current))) };
}

/** Creates the current set if it is missing, and reports the outcome before any other step can fail. */
function* ensureCurrent(rollout: Rollout, nowMs: number): Plan<Rollout> {
  if (rollout.current !== undefined) return rollout;
  const { deployment } = rollout;
  const desired = withSize(deployment, newSet(rollout), currentSize(rollout));
  const { namespace, name = "" } = desired.metadata;
  let current: ReplicaSet;
  try {
    current = yield* create(replicaSets, desired);
  } catch (error) {
    if (hasReason(error, "AlreadyExists")) {
      const other = yield* get(replicaSets, namespace, name);
      if (isControlledBy(other, deployment) && hasTemplate(other, bareTemplate(deployment)))
        return { ...rollout, current: other };
      const collisionCount = (deployment.status.collisionCount ?? 0) + 1;
      yield* saveStatus(rollout, { ...deployment.status, collisionCount });
    } else if (!isNamespaceTerminating(error)) {
      const message = `Failed to create new replica set "${name}": ${errorMessage(error)}`;
      const status = reported(deployment, ["ReplicaSetCreateError", message], nowMs);
      // The failed creation is the error to report and retry, even if this write fails too.
      yield* collectErrors([status], (each) => saveStatus(rollout, each));
      yield* record(deployment, "Warning", "ReplicaSetCreateError", message);
    }
    throw error;
  }
  yield* recordScaling(deployment, current, 0);
  const status = reported(deployment, ["NewReplicaSetCreated", `Created new replica set "${name}"`], nowMs);
  return { ...rollout, current, deployment: yield* saveStatus({ ...rollout, current }, status) };
}

function* takeSteps({ deployment, current, old }: Rollout, steps: readonly Step[]): Plan<Rollout> {
  const written = new Map<ReplicaSet, ReplicaSet>();
  const latest = (set: ReplicaSet): ReplicaSet => written.get(set) ?? set;
  for (const { set, size } of steps) {
    const before = latest(set);
    written.set(set, yield* save(before, withSize(deployment, before, size)));
    yield* recordScaling(deployment, latest(set), sizeOf(before));
  }
  return { deployment, current: current && latest(current), old: old.map(latest) };
}

/**
 * Updates the Deployment's status. The watch event of that update queues the Deployment again. If the status is unchanged,
 * no event follows, so the Deployment is queued for its progress deadline.
 */
function* report(rollout: Rollout, isRolling: boolean, nowMs: number): Plan {
  const saved = yield* saveStatus(rollout, deploymentStatus(rollout, isRolling, nowMs));
  const atMs = isRolling && saved === rollout.deployment ? deadlineAtMs(saved) : undefined;
  if (atMs !== undefined) yield* requeueAfter(atMs - nowMs < 1000 ? 1000 : atMs - nowMs + 1000);
}

/** Restores the template and annotations of a revision, where 0 means the previous one. The request is always removed. */
function* rollBack(rollout: Rollout, requested: bigint): Plan {
  const { deployment, old } = rollout;
  const { metadata, spec } = deployment;
  const previous = byRevision(old).at(-1);
  const revision = requested || (previous === undefined ? 0n : revisionOf(previous));
  const target = revision === 0n ? undefined : setsOf(rollout).find((set) => revisionOf(set) === revision);
  const { [annotationKeys.rollbackTo]: _, ...own } = annotationsOf(deployment, "own");
  const restore = (source: Deployment | ReplicaSet, template: typeof spec.template): Plan<Deployment> => {
    const annotations = { ...own, ...annotationsOf(source, "shared") };
    return update(deployments, {
      ...deployment,
      metadata: { ...metadata, annotations },
      spec: { ...spec, template },
    });
  };
  if (target === undefined) {
    const message = `Unable to find ${revision === 0n ? "last revision" : "the revision to rollback to"}.`;
    yield* record(deployment, "Warning", "DeploymentRollbackRevisionNotFound", message);
  } else if (hasTemplate(target, bareTemplate(deployment))) {
    const message = `The rollback revision contains the same template as current deployment "${metadata.name}"`;
    yield* record(deployment, "Warning", "DeploymentRollbackTemplateUnchanged", message);
  } else {
    yield* restore(target, bareTemplate(target));
    const message = `Rolled back deployment "${metadata.name}" to revision ${revision}`;
    return yield* record(deployment, "Normal", "DeploymentRollback", message);
  }
  yield* restore(deployment, spec.template);
}

function* refuseEmptySelector(deployment: Deployment): Plan {
  const message = "This deployment is selecting all pods. A non-empty selector is required.";
  yield* record(deployment, "Warning", "SelectingAll", message);
  const status = { ...deployment.status, observedGeneration: deployment.metadata.generation ?? 0 };
  yield* saveStatus({ deployment, current: undefined, old: [] }, status);
}

function* save(stored: ReplicaSet, desired: ReplicaSet): Plan<ReplicaSet> {
  return equal(stored, desired) ? stored : yield* update(replicaSets, desired);
}

/** Also writes the current set's revision. A plain update of that annotation would raise the generation. */
function* saveStatus({ deployment, current }: Rollout, status: Deployment["status"]): Plan<Deployment> {
  const { metadata } = deployment;
  const revision = isTerminating(deployment)
    ? undefined
    : current?.metadata.annotations?.[annotationKeys.revision];
  const annotations = revision && { ...metadata.annotations, [annotationKeys.revision]: revision };
  const desired = { ...deployment, metadata: annotations ? { ...metadata, annotations } : metadata, status };
  return equal(deployment, desired) ? deployment : yield* updateStatus(deployments, desired);
}

function* recordScaling(deployment: Deployment, set: ReplicaSet, from: number): Plan {
  const to = sizeOf(set);
  const message = `Scaled ${to > from ? "up" : "down"} replica set ${set.metadata.name} from ${from} to ${to}`;
  if (to !== from) yield* record(deployment, "Normal", "ScalingReplicaSet", message);
}

/** The status does not count terminating pods, which may still run. */
function mayRunPods(view: View, set: ReplicaSet): boolean {
  return sizeOf(set) > 0 || set.status.replicas > 0 || !controlledBy(view, pods, set).every(isPodFinished);
}

function recreatingOwnerKeys(pod: Pod, view: View): string[] {
  const set = cachedController(view, replicaSets, pod);
  const deployment = set && cachedController(view, deployments, set);
  return deployment !== undefined && isRecreate(deployment) ? self(deployment) : [];
}

function cachedController<T extends KubeObject>(
  view: View,
  resource: Resource<T>,
  object: KubeObject,
): T | undefined {
  const owner = controllerOf(object);
  return owner?.kind === resource.kind
    ? view.get(resource, object.metadata.namespace, owner.name)
    : undefined;
}
