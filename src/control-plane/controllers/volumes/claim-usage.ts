/**
 * Maintains the condition Unused of bound PVCs. It is only a report: unlike the finalizer, it counts unscheduled pods
 * and ignores finished ones. The cache suffices, because it sees the changes of pods in order. It cannot show that a
 * PVC's last pod is gone while it lacks a pod that was created before.
 */
import { persistentVolumeClaims, pods } from "#kube/kinds/resources.ts";
import type { PersistentVolumeClaim, Pod } from "#kube/kinds/resources.ts";
import { findCondition, setCondition } from "../conditions.ts";
import { keyOf, updateStatus } from "../controller.ts";
import type { Plan, View } from "../controller.ts";
import { controllerOf } from "../owner.ts";
import { isPodFinished } from "../pod.ts";

const type = "Unused";
const used = {
  type,
  status: "False",
  reason: "PodUsingPVC",
  message: "A pod is currently referencing this PVC",
};
const unused = {
  type,
  status: "True",
  reason: "NoPodsUsingPVC",
  message: "No pods are currently referencing this PVC",
};

export function* reportUsage(view: View, claim: PersistentVolumeClaim, nowMs: number): Plan {
  const { metadata, status } = claim;
  if (status.phase !== "Bound" || metadata.deletionTimestamp !== undefined) return;
  const isUsed = view
    .byIndex(pods, "claims", keyOf(claim))
    .some((pod) => refersTo(pod, claim) && !hasEnded(pod));
  const condition = isUsed ? used : unused;
  if (findCondition(status.conditions, type)?.status === condition.status) return;
  const conditions = setCondition(status.conditions, condition, nowMs);
  yield* updateStatus(persistentVolumeClaims, { ...claim, status: { ...status, conditions } });
}

/** A terminating pod has ended as soon as none of its containers runs. */
export function hasEnded(pod: Pod): boolean {
  if (isPodFinished(pod)) return true;
  if (pod.metadata.deletionTimestamp === undefined) return false;
  const { initContainerStatuses = [], containerStatuses = [], ephemeralContainerStatuses = [] } = pod.status;
  return [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses].every(
    ({ state }) => (state?.waiting ?? state?.terminated) !== undefined,
  );
}

function refersTo({ metadata, spec }: Pod, claim: PersistentVolumeClaim): boolean {
  return (spec.volumes ?? []).some(({ name, ephemeral, persistentVolumeClaim }) =>
    ephemeral === undefined
      ? persistentVolumeClaim?.claimName === claim.metadata.name
      : controllerOf(claim)?.uid === metadata.uid && `${metadata.name}-${name}` === claim.metadata.name,
  );
}
