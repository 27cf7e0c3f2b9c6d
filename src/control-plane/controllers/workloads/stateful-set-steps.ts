/**
 * Computes a StatefulSet's next steps from its pods. There are three duties, in falling priority: to fill the range of
 * ordinals, to remove the pods outside it, and to replace outdated pods. Unless the policy is Parallel, a duty waits
 * until the ones before it are done, and a pod starts only if all lower ones are healthy.
 */
import { resolveIntOrPercent } from "#kube/kinds/int-or-string.ts";
import type { ControllerRevision, Pod, StatefulSet } from "#kube/kinds/resources.ts";
import { isTerminating } from "../owner.ts";
import { isPodActive, isPodAvailable, isPodFinished } from "../pod.ts";
import { revisionLabel } from "./revision-history.ts";

/**
 * Marks a revision whose rollout replaces unavailable pods without waiting for their turn. Earlier releases kept
 * such pods and set no mark, so an upgrade does not restart the pods of a rollout that is stuck.
 */
export const replacesUnavailableAnnotation = "trivet.dev/replaces-unavailable";

export interface Member {
  ordinal: number;
  pod: Pod;
}

/**
 * - provision: create the missing PVCs of a pod that has not started.
 * - repair: correct the pod's labels and the owners of its PVCs.
 * - retire: correct the owners of a surplus pod's PVCs, which must precede its deletion.
 */
export type Step =
  | { type: "create"; ordinal: number }
  | ({ type: "provision" | "repair" | "retire" | "delete" } & Member);

/** `members` are sorted by ordinal, and `latest` is the revision of the set's template. */
export function* nextSteps(
  set: StatefulSet,
  members: readonly Member[],
  latest: ControllerRevision,
  nowMs: number,
): Iterable<Step> {
  const isOrdered = set.spec.podManagementPolicy !== "Parallel";
  const isHealthy = (pod: Pod): boolean =>
    pod.status.phase === "Running" &&
    !isTerminating(pod) &&
    isPodAvailable(pod, set.spec.minReadySeconds ?? 0, nowMs);
  const { start, end } = rangeOf(set);
  const range = new Map(
    members.filter((each) => !isSurplus(set, each)).map(({ ordinal, pod }) => [ordinal, pod]),
  );
  for (let ordinal = start; ordinal < end; ordinal++) {
    const pod = range.get(ordinal);
    if (pod === undefined) yield { type: "create", ordinal };
    else if (pod.status.phase === "Pending") yield { type: "provision", ordinal, pod };
    else if (isPodFinished(pod) && !isTerminating(pod)) yield { type: "delete", ordinal, pod };
    if (isOrdered && (pod === undefined || !isHealthy(pod))) return;
    if (pod !== undefined && !isPodFinished(pod)) yield { type: "repair", ordinal, pod };
  }

  const surplus = members.filter((each) => isSurplus(set, each)).reverse();
  for (const each of surplus) yield { type: "retire", ...each };
  // With OrderedReady, an unhealthy pod is deleted only if all lower pods are healthy.
  const unhealthy = surplus.filter(({ pod }) => !isHealthy(pod));
  const isHighestStuck = unhealthy.length > 1 && unhealthy[0] === surplus[0];
  for (const each of isOrdered ? surplus.slice(0, isHighestStuck ? 0 : 1) : surplus)
    if (!isTerminating(each.pod)) yield { type: "delete", ...each };
  if (isOrdered && surplus.length > 0) return;

  for (const each of podsToReplace(set, range, latest, isHealthy)) yield { type: "delete", ...each };
}

/** `end` is the first ordinal after the range. */
export function rangeOf({ spec }: StatefulSet): { start: number; end: number } {
  const start = spec.ordinals?.start ?? 0;
  return { start, end: start + (spec.replicas ?? 1) };
}

export function isSurplus(set: StatefulSet, { ordinal }: { ordinal: number }): boolean {
  const { start, end } = rangeOf(set);
  return ordinal < start || ordinal >= end;
}

/** Only the revision label decides whether a pod is outdated, so that no upgrade restarts a pod. */
function podsToReplace(
  set: StatefulSet,
  range: ReadonlyMap<number, Pod>,
  { metadata: latest }: ControllerRevision,
  isHealthy: (pod: Pod) => boolean,
): Member[] {
  const { replicas = 1, updateStrategy } = set.spec;
  if (updateStrategy?.type === "OnDelete") return [];
  const { partition = 0, maxUnavailable } = updateStrategy?.rollingUpdate ?? {};
  const { start, end } = rangeOf(set);
  const fromHighest = [...range].map(([ordinal, pod]) => ({ ordinal, pod })).reverse();
  const healthy = fromHighest.filter(({ pod }) => isHealthy(pod));
  const outdated = fromHighest.filter(
    ({ ordinal, pod }) =>
      ordinal >= start + partition && pod.metadata.labels?.[revisionLabel] !== latest.name,
  );
  if (maxUnavailable !== undefined) {
    const budget =
      Math.max(resolveIntOrPercent(maxUnavailable, replicas, false), 1) - (replicas - healthy.length);
    const active = outdated.filter(({ pod }) => isPodActive(pod));
    // Replacing a pod that is unavailable already costs nothing, and lets a rollout recover from a broken template.
    const isMarked = latest.annotations?.[replacesUnavailableAnnotation] !== undefined;
    const { free = [], budgeted = [] } = Object.groupBy(active, ({ pod }) =>
      isMarked && !isHealthy(pod) ? "free" : "budgeted",
    );
    return [...free, ...budgeted.slice(0, Math.max(budget, 0))];
  }
  // The highest outdated pod goes, healthy or not, once every ordinal above it has a healthy pod.
  const [next] = outdated;
  if (next === undefined || !isPodActive(next.pod)) return [];
  return healthy.filter(({ ordinal }) => ordinal > next.ordinal).length === end - 1 - next.ordinal
    ? [next]
    : [];
}
