/** Decides when a volume's second copy must be created or replaced, and creates it. */
import { assert } from "#lib/base/assert.ts";
import { findCondition } from "#control-plane/controllers/conditions.ts";
import { patch, requeueAfter } from "#control-plane/controllers/controller.ts";
import type { Plan } from "#control-plane/controllers/controller.ts";
import { differenceOf, reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { CopyTemplate, Placement } from "#storage/local/plan/calls.ts";
import { callNode } from "#storage/local/plan/nodes.ts";
import type { Outcome } from "#storage/local/plan/nodes.ts";
import { parsePlacement } from "#storage/local/plan/placement.ts";
import { effectiveClass } from "#kube/kinds/storage/provisioning.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { nodes, storageClasses } from "#kube/kinds/resources.ts";
import type { StorageClass } from "#kube/kinds/resources.ts";
import { mayBeOnlyCorrectCopy } from "../protocol/difference.ts";
import { candidateNodes, describeNoNode, keepsFailing, nodesOfSibling } from "./candidates.ts";
import type { VolumeContext } from "./context.ts";
import { replicatedVolumes } from "./resources.ts";

/** A node that returns within this time catches up incrementally, which is much cheaper than a new copy. */
export const rebuildAfterMs = 600_000;
/** After `kubectl delete node`, a running node registers again within this time. */
export const reregistrationMs = 15_000;
/** Free space does not trigger the controller. */
const retryMs = 15_000;
const delayedMove = 'the move waits, because the copies differ: see "trivet volumes resolve"';

interface SecondaryResult {
  isReplacing: boolean;
  /** The reason why a needed copy cannot be created. */
  problem?: string;
}

/**
 * Takes back the choice of a new secondary if the primary has failed before it could drop the old one. Only that copy
 * can take over. One that the administrator has discarded stays discarded.
 */
export function* keepCurrentSecondary(context: VolumeContext): Plan {
  const { primary, secondary, current } = context.status;
  const peer = current.find((node) => node !== primary);
  if (peer !== undefined && secondary !== undefined && !context.isReady(primary))
    yield* context.update({ secondary: peer });
}

export function* ensureSecondary(context: VolumeContext): Plan<SecondaryResult> {
  const { status, volume } = context;
  const { primary, secondary } = status;
  const { moveFrom } = volume.spec;
  if (moveFrom !== undefined && !status.nodes.includes(moveFrom))
    yield* patch(replicatedVolumes, volume, "merge", {
      metadata: { resourceVersion: volume.metadata.resourceVersion },
      spec: { moveFrom: null },
    });
  if (!context.isReady(primary) || reportOf(status, primary)?.state !== "Primary")
    return { isReplacing: false };
  // A discarded copy can be replaced on its own node only after the primary has dropped it, and has saved that.
  // Otherwise, a verification would wait for the copy set of the deleted copy.
  const isPrimaryAlone = status.current.length === 1 && reportOf(status, primary)?.epoch === status.epoch;
  if (secondary === undefined && !isPrimaryAlone) return { isReplacing: true };
  const siblingNodes = yield* nodesOfSibling(context);
  const { suitable, reasons } = candidateNodes(context, siblingNodes);
  if (secondary === undefined || secondary === context.moveFrom || (yield* isLost(context, secondary)))
    return yield* createSecondary(context, suitable, reasons);
  // The secondary may have the only correct copy.
  if (differenceOf(status) !== undefined)
    return { isReplacing: false, ...(status.current.includes(moveFrom ?? "") && { problem: delayedMove }) };
  // A pod can fail over only to a node that has all its volumes.
  const shared = suitable.filter((node) => siblingNodes.includes(node));
  if (shared.length === 0 || siblingNodes.includes(secondary) || !status.current.includes(secondary))
    return { isReplacing: false };
  return yield* createSecondary(context, shared, []);
}

function* isLost(context: VolumeContext, name: string): Plan<boolean> {
  const node = context.view.get(nodes, undefined, name);
  const { current, degradedSince = timestamp(context.nowMs) } = context.status;
  // Replacing a current copy would leave the volume with one copy for a whole rebuild.
  if (node === undefined)
    return !current.includes(name) || (yield* hasElapsed(context, degradedSince, reregistrationMs));
  // DRBD keeps replicating while Trivet is stopped on the node.
  if (current.includes(name)) return false;
  const report = reportOf(context.status, name);
  if (context.isReady(name)) return report?.state === "Missing" || keepsFailing(report);
  if (mayBeOnlyCorrectCopy(context.status, name)) return false;
  const since =
    findCondition(node.status.conditions, "Ready")?.lastTransitionTime ?? node.metadata.creationTimestamp;
  return yield* hasElapsed(context, since ?? "", rebuildAfterMs);
}

/** Requeues the volume for the end of a delay that has not elapsed yet. */
function* hasElapsed({ nowMs }: VolumeContext, since: string, delayMs: number): Plan<boolean> {
  const remainingMs = Date.parse(since) + delayMs - nowMs;
  if (remainingMs > 0) yield* requeueAfter(remainingMs);
  return remainingMs <= 0;
}

function* createSecondary(
  context: VolumeContext,
  candidates: readonly string[],
  rejections: readonly string[],
): Plan<SecondaryResult> {
  const { view, id, status } = context;
  const { current, secondary = "" } = status;
  assert(
    differenceOf(status) === undefined || !current.includes(secondary) || !context.exists(secondary),
    "only an administrator discards one of two differing copies",
  );
  yield* requeueAfter(retryMs);
  const template = yield* callNode(view, status.primary, "describeCopy", { id });
  if (template.state === "working") return { isReplacing: true };
  if (template.state !== "done") return { isReplacing: true, problem: template.message };
  const failures: string[] = [];
  for (const node of candidates) {
    const outcome = yield* createCopy(context, node, template.result);
    // The node may have reported the copy as missing while it was being created.
    const copies = context.status.copies.filter((each) => each.node !== node || each.state !== "Missing");
    if (outcome.state === "done")
      yield* context.update({ secondary: node, desiredPrimary: undefined, copies });
    if (!("message" in outcome)) return { isReplacing: true };
    failures.push(outcome.message);
  }
  return { isReplacing: true, problem: describeNoNode([...failures, ...rejections]) };
}

function* createCopy(context: VolumeContext, node: string, template: CopyTemplate): Plan<Outcome<null>> {
  const { view, id, status } = context;
  assert(node !== status.primary, "the primary's copy is never replaced");
  // The node is listed first, so that an interrupted attempt leaves no copy behind for good.
  if (!status.nodes.includes(node)) yield* context.update({ nodes: [...status.nodes, node] });
  const placement = copyPlacementOf(
    effectiveClass(view.get(storageClasses, undefined, context.volume.spec.storageClassName)),
  );
  return yield* callNode(view, node, "createCopy", { id, template, placement });
}

/** A volume that was converted from a local one keeps its class, of which only the directory applies. */
export function copyPlacementOf(storageClass: StorageClass | undefined): Placement {
  const parsed = parsePlacement(storageClass?.parameters);
  const directory = typeof parsed === "string" ? undefined : parsed.directory;
  return { fsType: "ext4", overcommit: 1, enforcement: "image", ...(directory && { directory }) };
}
