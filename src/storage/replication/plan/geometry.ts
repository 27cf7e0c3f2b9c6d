/** Expands replicated volumes, and keeps the size and the sector size of their two copies equal. */
import { find, requeueAfter } from "#control-plane/controllers/controller.ts";
import type { Controller, Plan, View } from "#control-plane/controllers/controller.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import { nodes, persistentVolumes } from "#kube/kinds/resources.ts";
import type { RequestOf, VolumeInfo } from "#storage/local/plan/calls.ts";
import { backoff, callNode, retryWithBackoff } from "#storage/local/plan/nodes.ts";
import type { Outcome } from "#storage/local/plan/nodes.ts";
import { persistentVolumeById } from "./context.ts";
import { onReplicatedVolumes, replicatedVolumes } from "./resources.ts";

const intervalMs = 2000;

/**
 * Grows no copy unless all have space, and the primary last, because DRBD's device has the size of the smaller image. A
 * secondary that is down or has failed is left to `geometryController`.
 */
export function* growCopies(view: View, request: RequestOf<"grow">): Plan<Outcome<VolumeInfo>> {
  const status = (yield* find(replicatedVolumes, undefined, request.id))?.status;
  if (status === undefined || !isServed(view, status))
    return { state: "failed", message: "a replicated volume is expanded only while a node serves it" };
  const { primary, secondary = "", current } = status;
  const check = yield* callNode(view, primary, "checkGrowth", request);
  if (check.state !== "done") return check;
  const isCatchingUp = reportOf(status, secondary)?.state === "Syncing" && isReady(view, secondary);
  if (current.includes(secondary) || isCatchingUp) {
    const outcome = yield* callNode(view, secondary, "grow", request);
    if (outcome.state !== "done") return outcome;
  }
  return yield* callNode(view, primary, "grow", request);
}

/** It is separate from the volume's controller, because a call to a node that has just failed would delay the failover. */
export const geometryController: Controller = {
  name: "replicated-storage-geometry",
  triggers: [],
  allResources: onReplicatedVolumes,
  reads: [nodes, persistentVolumes],
  writes: [],
  concurrency: 4,
  cooldownMs: intervalMs,
  backoff,
  *plan(view, id) {
    const status = (yield* find(replicatedVolumes, undefined, id))?.status;
    if (status === undefined || !isServed(view, status)) return;
    const outcome = yield* alignCopies(view, id, status);
    if (outcome !== undefined && "message" in outcome) retryWithBackoff(outcome.message);
  },
};

function* alignCopies(view: View, id: string, status: ReplicationStatus): Plan<Outcome<unknown> | undefined> {
  const { primary, secondary = "" } = status;
  const first = yield* callNode(view, primary, "describeCopy", { id });
  if (first.state !== "done") return first;
  const { sizeBytes, deviceBytes = 0, sectorBytes } = first.result;
  // A copy that was promoted by force may have missed an expansion.
  const capacityBytes = quantityValue(persistentVolumeById(view, id)?.spec.capacity?.["storage"] ?? "0");
  if (sizeBytes < capacityBytes) return yield* growCopies(view, { id, sizeBytes: capacityBytes });

  const state = reportOf(status, secondary)?.state ?? "Missing";
  if (state === "Missing" || !isReady(view, secondary)) return undefined;
  // Neither attaching a copy nor expanding its peer changes its report.
  if (state === "Idle") yield* requeueAfter(intervalMs);
  const second = yield* callNode(view, secondary, "describeCopy", { id });
  if (second.state !== "done") return second;
  if (sectorBytes !== undefined && sectorBytes !== (second.result.sectorBytes ?? sectorBytes))
    return yield* callNode(view, secondary, "setSectorSize", { id, sectorBytes });
  if ((second.result.deviceBytes ?? second.result.imageBytes) < deviceBytes)
    return yield* callNode(view, secondary, "grow", { id, sizeBytes });
  return undefined;
}

function isServed(view: View, status: ReplicationStatus): boolean {
  const { phase, primary } = status;
  return phase !== "Verifying" && reportOf(status, primary)?.state === "Primary" && isReady(view, primary);
}

function isReady(view: View, node: string): boolean {
  return isNodeReady(view.get(nodes, undefined, node));
}
