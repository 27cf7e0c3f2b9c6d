/**
 * Computes how many evictions each PodDisruptionBudget allows. The key "NAMESPACE/NAME" is a PDB, and "pod NAMESPACE/NAME"
 * is a pod.
 *
 * The API server grants an eviction by writing the PDB's status. A plan therefore writes the status only with the
 * resourceVersion of the PDB that it computed it from, or it would grant the same eviction again.
 */
import { errorMessage } from "#lib/base/errors.ts";
import { resolveIntOrPercent } from "#kube/kinds/int-or-string.ts";
import type { Identified } from "#kube/kinds/object.ts";
import { podDisruptionBudgets, pods, replicaSets } from "#kube/kinds/resources.ts";
import type { Pod, PodDisruptionBudget } from "#kube/kinds/resources.ts";
import { setCondition } from "../conditions.ts";
import {
  isAddOrDelete,
  keyOf,
  on,
  record,
  requeueAfter,
  self,
  splitKey,
  updateStatus,
} from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal, omitEmpty } from "../equality.ts";
import { controlledBy, controllerOf } from "../owner.ts";
import { isPodReady } from "../pod.ts";
import { formatGoSelector, selectedBy, selecting } from "../selector.ts";
import { cachedWorkloads, totalScale } from "./expected-pods.ts";
import { clearStaleDisruption, isDisruptionTarget } from "./stale-disruption.ts";

type Status = PodDisruptionBudget["status"];

const podPrefix = "pod ";
/** A pod whose eviction was granted counts as disrupted for this long, while its deletion reaches the cache. */
const evictionTimeoutMs = 120_000;

export const disruptionController: Controller = {
  name: "disruption-controller",
  eventSource: "controllermanager",
  triggers: [
    on(podDisruptionBudgets, self),
    on(pods, (pod, view) => {
      const keys = selecting(view, podDisruptionBudgets, pod).map(keyOf);
      return keys.length > 1 || isDisruptionTarget(pod) ? [...keys, podPrefix + keyOf(pod)] : keys;
    }),
    ...cachedWorkloads.map((resource) =>
      on(
        resource,
        budgetsOfWorkload,
        (workload, old) => isAddOrDelete(workload, old) || workload?.spec.replicas !== old?.spec.replicas,
      ),
    ),
  ],
  writes: [podDisruptionBudgets, pods],
  plan: (view, key, nowMs) =>
    key.startsWith(podPrefix)
      ? planPod(view, key.slice(podPrefix.length), nowMs)
      : planBudget(view, key, nowMs),
};

function* budgetsOfWorkload(workload: Identified, view: View): Iterable<string> {
  for (const owner of [workload, ...controlledBy(view, replicaSets, workload)])
    for (const pod of controlledBy(view, pods, owner))
      yield* selecting(view, podDisruptionBudgets, pod).map(keyOf);
}

function* planPod(view: View, key: string, nowMs: number): Plan {
  const { namespace, name } = splitKey(key);
  const pod = view.get(pods, namespace, name);
  if (pod === undefined) return;
  const [first, second] = selecting(view, podDisruptionBudgets, pod).map(({ metadata }) => metadata.name);
  if (second !== undefined) {
    const message = `Pod "${namespace}"/"${name}" matches multiple PodDisruptionBudgets.  Chose "${first}" arbitrarily.`;
    yield* record(pod, "Warning", "MultiplePodDisruptionBudgets", message);
  }
  yield* clearStaleDisruption(pod, nowMs);
}

function* planBudget(view: View, key: string, nowMs: number): Plan {
  const { namespace, name } = splitKey(key);
  const budget = view.get(podDisruptionBudgets, namespace, name);
  if (budget === undefined) return;
  const members = selectedBy(view, pods, namespace, budget.spec.selector);
  if (members.length === 0) yield* record(budget, "Normal", "NoPods", "No matching pods found");
  let expectedPods: number;
  try {
    expectedPods = yield* countExpected(view, budget, members);
  } catch (error) {
    const message = errorMessage(error);
    yield* record(
      budget,
      "Warning",
      "CalculateExpectedPodCountFailed",
      `Failed to calculate the number of expected pods: ${message}`,
    );
    const {
      currentHealthy = 0,
      desiredHealthy = 0,
      expectedPods: earlier = 0,
    } = budget.status as Partial<Status>;
    const status = {
      ...budget.status,
      currentHealthy,
      desiredHealthy,
      disruptionsAllowed: 0,
      expectedPods: earlier,
    };
    return yield* writeStatus(budget, status, { reason: "SyncFailed", message }, nowMs);
  }

  const granted = new Map(Object.entries(budget.status.disruptedPods ?? {}));
  const disrupted = new Map<string, string>();
  let currentHealthy = 0;
  let nextExpiryMs = Infinity;
  for (const pod of members) {
    if (pod.metadata.deletionTimestamp !== undefined) continue;
    const grantedAt = granted.get(pod.metadata.name);
    const leftMs = grantedAt === undefined ? 0 : Date.parse(grantedAt) + evictionTimeoutMs - nowMs;
    if (leftMs > 0) {
      disrupted.set(pod.metadata.name, grantedAt!);
      nextExpiryMs = Math.min(nextExpiryMs, leftMs);
      continue;
    }
    if (grantedAt !== undefined)
      yield* record(
        pod,
        "Warning",
        "NotDeleted",
        `Pod was expected by PDB ${key} to be deleted but it wasn't`,
      );
    if (isPodReady(pod)) currentHealthy++;
  }
  const { minAvailable, maxUnavailable } = budget.spec;
  const desiredHealthy =
    maxUnavailable === undefined
      ? resolveIntOrPercent(minAvailable, expectedPods, true)
      : Math.max(0, expectedPods - resolveIntOrPercent(maxUnavailable, expectedPods, true));
  const disruptionsAllowed = expectedPods === 0 ? 0 : Math.max(0, currentHealthy - desiredHealthy);
  const status = {
    currentHealthy,
    desiredHealthy,
    disruptionsAllowed,
    expectedPods,
    ...omitEmpty({ observedGeneration: budget.metadata.generation }),
    ...(disrupted.size > 0 && { disruptedPods: Object.fromEntries(disrupted) }),
  };
  yield* writeStatus(
    budget,
    status,
    { reason: disruptionsAllowed > 0 ? "SufficientPods" : "InsufficientPods", message: "" },
    nowMs,
  );
  if (disrupted.size > 0) yield* requeueAfter(nextExpiryMs);
}

/** A PDB with neither limit expects no pods, and so allows no eviction. */
function* countExpected(view: View, budget: PodDisruptionBudget, members: readonly Pod[]): Plan<number> {
  const { minAvailable, maxUnavailable, selector } = budget.spec;
  if (maxUnavailable === undefined && typeof minAvailable !== "string")
    return minAvailable === undefined ? 0 : members.length;
  const total = yield* totalScale(view, members);
  if (members.some((pod) => controllerOf(pod) === undefined)) {
    const message =
      `Pods selected by this PodDisruptionBudget (selector: ${formatGoSelector(selector)}) were found to be unmanaged. ` +
      "As a result, the status of the PDB cannot be calculated correctly, which may result in undefined behavior. " +
      'To account for these pods please set ".spec.minAvailable" field of the PDB to an integer value.';
    yield* record(budget, "Warning", "UnmanagedPods", message);
  }
  return total;
}

function* writeStatus(
  budget: PodDisruptionBudget,
  counts: Status,
  why: { reason: string; message: string },
  nowMs: number,
): Plan {
  const condition = {
    type: "DisruptionAllowed",
    status: counts.disruptionsAllowed ? "True" : "False",
    ...why,
    ...omitEmpty({ observedGeneration: counts.observedGeneration }),
  };
  const status = { ...counts, conditions: setCondition(budget.status.conditions, condition, nowMs) };
  if (!equal(status, budget.status)) yield* updateStatus(podDisruptionBudgets, { ...budget, status });
}
