/**
 * Expands a local volume when its PVC requests more storage, with the status and events of upstream's
 * external-resizer. This is a step of the controller in `volume-lifecycle.ts`. A `Plan` is a generator that yields API
 * requests for the controller runtime to execute.
 */
import { findCondition, setCondition } from "#control-plane/controllers/conditions.ts";
import { keyOf, record, requeueAfter, update, updateStatus } from "#control-plane/controllers/controller.ts";
import type { Plan, View } from "#control-plane/controllers/controller.ts";
import { equal } from "#control-plane/controllers/equality.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import { persistentVolumeClaims, persistentVolumes } from "#kube/kinds/resources.ts";
import type { PersistentVolume, PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import type { Handle } from "./calls.ts";
import { callNode, retryWithBackoff } from "./nodes.ts";
import { formatVolumeSize, volumeSize } from "./placement.ts";
import type { LeaderHooks } from "../replication-hooks.ts";

/** An absent state or condition is removed from the PVC's status. An absent size is kept. */
interface Progress {
  state?: "ControllerResizeInProgress" | "ControllerResizeInfeasible" | "NodeResizePending";
  condition?: { type: string; message?: string };
  allocated?: string;
  capacity?: string;
}

const conditionTypes = ["Resizing", "FileSystemResizePending", "ControllerResizeError"];
const inProgress: Progress = { state: "ControllerResizeInProgress", condition: { type: "Resizing" } };
const awaitingRestart: Progress = {
  state: "NodeResizePending",
  condition: {
    type: "FileSystemResizePending",
    message: "Waiting for user to (re-)start a pod to finish file system resize of volume on node.",
  },
};
/** A pod's volume may stay mounted for a moment after the pod is deleted from the API. */
const pendingCheckMs = 60_000;

export function* expand(
  view: View,
  replication: LeaderHooks,
  volume: PersistentVolume,
  found: PersistentVolumeClaim,
  { node, id }: Handle,
  nowMs: number,
): Plan {
  const { capacity: reached, allocatedResources } = found.status;
  const target = targetSizeOf(found);
  const sizeBytes = quantityValue(target);
  // Clear what remains from a request that has been reverted.
  if (sizeBytes <= quantityValue(reached?.["storage"] ?? "0")) {
    yield* updateResizeStatus(found, nowMs, allocatedResources ? { allocated: target } : {});
    return;
  }
  const isNew = sizeBytes !== quantityValue(allocatedResources?.["storage"] ?? "0");
  // Quotas count the allocated size, so it is stored before the volume can grow.
  const claim = isNew ? yield* updateResizeStatus(found, nowMs, { ...inProgress, allocated: target }) : found;
  if (isNew)
    yield* record(claim, "Normal", "Resizing", `External resizer is resizing volume ${keyOf(volume)}`);
  const outcome = isReplicated(volume)
    ? yield* replication.growCopies(view, { id, sizeBytes })
    : yield* callNode(view, node, "grow", { id, sizeBytes });
  if (outcome.state === "working") {
    yield* updateResizeStatus(claim, nowMs, inProgress);
    return;
  }
  if (outcome.state !== "done") {
    const message = `resize volume "${keyOf(volume)}" failed: ${outcome.message}`;
    yield* record(claim, "Warning", "VolumeResizeFailed", message);
    const state = outcome.state === "failed" ? "ControllerResizeInfeasible" : "ControllerResizeInProgress";
    yield* updateResizeStatus(claim, nowMs, { state, condition: { type: "ControllerResizeError", message } });
    retryWithBackoff(message);
  }
  const capacity = formatVolumeSize(outcome.result.sizeBytes);
  // Beyond rounding, a volume is larger than its target only if an earlier, larger expansion has succeeded after all.
  const allocated = outcome.result.sizeBytes > volumeSize(sizeBytes, undefined) ? capacity : target;
  if (capacity !== volume.spec.capacity?.["storage"])
    yield* update(persistentVolumes, {
      ...volume,
      spec: { ...volume.spec, capacity: { storage: capacity } },
    });
  if (outcome.result.awaitsRestart) {
    if (findCondition(claim.status.conditions, "FileSystemResizePending") === undefined)
      yield* record(
        claim,
        "Normal",
        "FileSystemResizeRequired",
        "Require file system resize of volume on node",
      );
    yield* updateResizeStatus(claim, nowMs, { ...awaitingRestart, allocated });
    return yield* requeueAfter(pendingCheckMs);
  }
  yield* updateResizeStatus(claim, nowMs, { allocated, capacity });
  yield* record(claim, "Normal", "VolumeResizeSuccessful", "Resize volume succeeded");
}

export function isResizing({ status }: PersistentVolumeClaim): boolean {
  return (status.conditions ?? []).some(({ type }) => conditionTypes.includes(type));
}

/** A lowered request takes effect only once the node has refused the larger size, which it may otherwise still reach. */
function targetSizeOf(claim: PersistentVolumeClaim): string {
  const requested = claim.spec.resources?.requests?.["storage"] ?? "0";
  const allocated = claim.status.allocatedResources?.["storage"] ?? "0";
  const wasRefused = claim.status.allocatedResourceStatuses?.["storage"] === "ControllerResizeInfeasible";
  return wasRefused || quantityValue(requested) > quantityValue(allocated) ? requested : allocated;
}

/**
 * Replaces the PVC's resize state and condition. An existing condition keeps its message, because an update on each
 * failed attempt would trigger another attempt, in an endless loop.
 */
function* updateResizeStatus(
  claim: PersistentVolumeClaim,
  nowMs: number,
  { state, condition, allocated, capacity }: Progress,
): Plan<PersistentVolumeClaim> {
  const kept = (claim.status.conditions ?? []).filter(
    ({ type }) => type === condition?.type || !conditionTypes.includes(type),
  );
  const isUpToDate = condition === undefined || findCondition(kept, condition.type) !== undefined;
  const { storage: _, ...otherStates } = claim.status.allocatedResourceStatuses ?? {};
  const status = {
    ...claim.status,
    conditions: isUpToDate ? kept : setCondition(kept, { ...condition, status: "True" }, nowMs),
    allocatedResourceStatuses: { ...otherStates, ...(state && { storage: state }) },
    ...(allocated && { allocatedResources: { ...claim.status.allocatedResources, storage: allocated } }),
    ...(capacity && { capacity: { storage: capacity } }),
  };
  return equal(status, claim.status)
    ? claim
    : yield* updateStatus(persistentVolumeClaims, { ...claim, status });
}
