/** Keeps the number of a ReplicaSet's active pods at `spec.replicas`. Finished and terminating pods are left alone. */
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { pods, replicaSets } from "#kube/kinds/resources.ts";
import type { Pod, ReplicaSet, ReplicationController } from "#kube/kinds/resources.ts";
import { on, requeueAfter, self, splitKey, updateStatus } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal } from "../equality.ts";
import { collectErrors } from "../independently.ts";
import {
  claim,
  claimable,
  controlledBy,
  controllerOf,
  isTerminating,
  ownersOfPod,
  selectsObject,
} from "../owner.ts";
import { isPodActive, isPodFinished, nextAvailableInMs } from "../pod.ts";
import { scaleDownOrder } from "./deletion-order.ts";
import { createPod, deletePod, podFromTemplate } from "./pod-control.ts";
import { replicaStatus } from "./replica-status.ts";

type Owner = ReplicaSet | ReplicationController;

/** The pods that are left after a plan's creations or deletions, and the first error. */
interface Outcome {
  active: readonly Pod[];
  failure?: unknown;
}

/** The watch events of the created or deleted pods queue the ReplicaSet again. */
const maxPodsPerPlan = 500;

export const replicaSetController: Controller = replicaController(
  "replicaset-controller",
  replicaSets,
  selectsObject,
);

/** ReplicationControllers differ only in the form of their selector, and in not counting terminating pods. */
export function replicaController<T extends Owner>(
  name: string,
  resource: Resource<T>,
  isSelected: (owner: T, pod: KubeObject) => boolean,
): Controller {
  return {
    name,
    triggers: [on(resource, self), on(pods, ownersOfPod(resource))],
    writes: [pods, resource],
    concurrency: 5,
    cooldownMs: 20,
    batchesUnderLoad: true,
    *plan(view, key, nowMs) {
      const { namespace, name: ownerName } = splitKey(key);
      const owner = view.get(resource, namespace, ownerName);
      if (owner === undefined) return;
      const matches = (pod: Pod): boolean => isSelected(owner, pod);
      const candidates = claimable(view, pods, owner).filter(isPodActive);
      const found = yield* claim({ ownerResource: resource, owner, resource: pods, candidates, matches });

      const missing = isTerminating(owner) ? 0 : (owner.spec.replicas ?? 1) - found.length;
      const count = Math.min(Math.abs(missing), maxPodsPerPlan);
      const { active, failure } = yield* missing < 0
        ? shrink(owner, found.sort(scaleDownOrder(relatedPods(view, resource, owner), nowMs)), count)
        : grow(resource, owner, found, count);

      const status = replicaStatus(owner, active, failure, nowMs);
      if (resource.kind === replicaSets.kind) {
        const isLeaving = (pod: Pod): boolean => isTerminating(pod) && !isPodFinished(pod) && matches(pod);
        status.terminatingReplicas = controlledBy(view, pods, owner).filter(isLeaving).length;
      }
      if (!equal(status, { ...owner.status, replicas: owner.status.replicas ?? 0 }))
        yield* updateStatus(resource, { ...owner, status });
      if (failure !== undefined) throw failure;
      const delayMs = nextAvailableInMs(active, owner.spec.minReadySeconds ?? 0, nowMs);
      if (delayMs !== undefined) yield* requeueAfter(delayMs);
    },
  };
}

/** Stops at the first failure, because all the pods are alike. */
function* grow(resource: Resource, owner: Owner, found: readonly Pod[], count: number): Plan<Outcome> {
  const active = [...found];
  try {
    while (active.length < found.length + count)
      active.push(yield* createPod(owner, podFromTemplate(resource, owner, owner.spec.template ?? {})));
    return { active };
  } catch (failure) {
    return { active, failure };
  }
}

/** Deletes the first `count` pods. No other pod takes the place of one that cannot be deleted. */
function* shrink(owner: Owner, ordered: readonly Pod[], count: number): Plan<Outcome> {
  const active = new Set(ordered);
  const [failure] = yield* collectErrors(ordered.slice(0, count), function* (pod) {
    yield* deletePod(owner, pod);
    active.delete(pod);
  });
  return { active: [...active], failure };
}

/** Returns the active pods of all sets that share the owner's controller, such as the revisions of a Deployment. */
function relatedPods(view: View, resource: Resource<Owner>, owner: Owner): Pod[] {
  const parent = controllerOf(owner);
  if (parent === undefined) return [];
  const { name, uid } = parent;
  const sets = controlledBy(view, resource, { metadata: { namespace: owner.metadata.namespace, name, uid } });
  return sets.flatMap((set) => controlledBy(view, pods, set)).filter(isPodActive);
}
