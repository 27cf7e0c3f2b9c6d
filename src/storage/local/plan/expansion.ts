/**
 * Expands a local volume when its PVC requests more storage, with the conditions and events of upstream's
 * external-resizer. This is a step of the controller in `volume-lifecycle.ts`. A `Plan` is a generator that yields API
 * requests for the controller runtime to execute.
 */
import { requestedBytes } from "#kube/kinds/storage/provisioning.ts";
import { findCondition, setCondition } from "#control-plane/controllers/conditions.ts";
import { keyOf, record, requeueAfter, update, updateStatus } from "#control-plane/controllers/controller.ts";
import type { Plan, View } from "#control-plane/controllers/controller.ts";
import { equal } from "#control-plane/controllers/equality.ts";
import { persistentVolumeClaims, persistentVolumes } from "#control-plane/controllers/kubernetes.ts";
import type { PersistentVolume, PersistentVolumeClaim } from "#control-plane/controllers/kubernetes.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import type { Handle } from "./calls.ts";
import { callNode, retryWithBackoff } from "./nodes.ts";
import { formatVolumeSize } from "./placement.ts";
import type { LeaderHooks } from "../replication-hooks.ts";

const conditionTypes = ["Resizing", "FileSystemResizePending", "ControllerResizeError"];
const pendingMessage = "Waiting for user to (re-)start a pod to finish file system resize of volume on node.";
/** A pod's volume may stay mounted for a moment after the pod is deleted from the API. */
const pendingCheckMs = 60_000;

export function* expand(
  view: View,
  replication: LeaderHooks,
  volume: PersistentVolume,
  claim: PersistentVolumeClaim,
  { node, id }: Handle,
  nowMs: number,
): Plan {
  const sizeBytes = requestedBytes(claim);
  // Clear any condition that remains from a request that has been reverted.
  if (sizeBytes <= quantityValue(claim.status.capacity?.["storage"] ?? "0"))
    return yield* updateResizeStatus(claim, nowMs);
  const isNew = conditionTypes.every((type) => findCondition(claim.status.conditions, type) === undefined);
  if (isNew)
    yield* record(claim, "Normal", "Resizing", `External resizer is resizing volume ${keyOf(volume)}`);
  const outcome = isReplicated(volume)
    ? yield* replication.growCopies(view, { id, sizeBytes })
    : yield* callNode(view, node, "grow", { id, sizeBytes });
  if (outcome.state === "working") return yield* updateResizeStatus(claim, nowMs, { type: "Resizing" });
  if (outcome.state !== "done") {
    const message = `resize volume "${keyOf(volume)}" failed: ${outcome.message}`;
    yield* record(claim, "Warning", "VolumeResizeFailed", message);
    // Keep the first message. Updating it on each attempt would trigger another attempt, in an endless loop.
    if (findCondition(claim.status.conditions, "ControllerResizeError") === undefined)
      yield* updateResizeStatus(claim, nowMs, { type: "ControllerResizeError", message });
    retryWithBackoff(message);
  }
  const capacity = { storage: formatVolumeSize(outcome.result.sizeBytes) };
  if (!equal(capacity, volume.spec.capacity))
    yield* update(persistentVolumes, { ...volume, spec: { ...volume.spec, capacity } });
  if (outcome.result.awaitsRestart) {
    if (findCondition(claim.status.conditions, "FileSystemResizePending") === undefined)
      yield* record(
        claim,
        "Normal",
        "FileSystemResizeRequired",
        "Require file system resize of volume on node",
      );
    yield* updateResizeStatus(claim, nowMs, { type: "FileSystemResizePending", message: pendingMessage });
    return yield* requeueAfter(pendingCheckMs);
  }
  yield* updateResizeStatus(claim, nowMs, undefined, capacity);
  yield* record(claim, "Normal", "VolumeResizeSuccessful", "Resize volume succeeded");
}

/** Sets the given resize condition on the PVC, and removes the other resize conditions. */
function* updateResizeStatus(
  claim: PersistentVolumeClaim,
  nowMs: number,
  condition?: { type: string; message?: string },
  capacity = claim.status.capacity ?? {},
): Plan {
  const kept = (claim.status.conditions ?? []).filter(
    ({ type }) => type === condition?.type || !conditionTypes.includes(type),
  );
  const isUpToDate = condition === undefined || findCondition(kept, condition.type) !== undefined;
  const conditions = isUpToDate ? kept : setCondition(kept, { ...condition, status: "True" }, nowMs);
  const status = { ...claim.status, conditions, capacity };
  if (!equal(status, claim.status)) yield* updateStatus(persistentVolumeClaims, { ...claim, status });
}
