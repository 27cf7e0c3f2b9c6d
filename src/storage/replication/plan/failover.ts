/** Reports whether a replicated volume's pods would leave a failed primary, and moves them after a forced promotion. */
import { setCondition } from "#control-plane/controllers/conditions.ts";
import type { Condition } from "#control-plane/controllers/conditions.ts";
import type { Plan, View } from "#control-plane/controllers/controller.ts";
import { isReplaceable, isUnreachable, replacePod } from "#control-plane/controllers/fencing/lost-pods.ts";
import { isMovedByFencing } from "#control-plane/controllers/fencing/movable.ts";
import {
  allowsFastFailover,
  hasCopiesElsewhere,
  hasFastFailover,
} from "#control-plane/controllers/fencing/replicated-pods.ts";
import { isFencingEnabled, schedulingAttributes } from "#control-plane/controllers/fencing/request.ts";
import { unfencedNodes } from "#kube/contracts/fencing.ts";
import { differenceOf, failoverCondition, isShared } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicationPhase, ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import { nodes } from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/resources.ts";
import type { VolumeContext } from "./context.ts";

export function failoverStatusOf(
  context: VolumeContext,
  phase: ReplicationPhase,
): Partial<ReplicationStatus> {
  const { view, persistentVolume, status, nowMs } = context;
  return {
    failover: hasFastFailover(view, persistentVolume) && !isShared(persistentVolume) ? "fast" : undefined,
    conditions: setCondition(
      status.conditions,
      { type: failoverCondition, ...assess(context, phase) },
      nowMs,
    ),
  };
}

/** The administrator has confirmed that the former primary is off. That counts only where fencing cannot prove it. */
export function* replaceOverruledPods(context: VolumeContext): Plan {
  const { view, status, id, nowMs } = context;
  if (status.forcedEpoch !== status.epoch) return;
  for (const pod of context.localPods()) {
    const node = pod.spec.nodeName ?? "";
    const isLost = !status.current.includes(node) && isUnreachable(view.get(nodes, undefined, node));
    if (isLost && fencingBlockerOf(view, node) !== undefined && isReplaceable(view, pod))
      yield* replacePod(
        pod,
        "DeletionByPromotion",
        `Volume ${id} was promoted on node ${status.primary}`,
        nowMs,
      );
  }
}

/** The parts of a Node on which this file's decisions depend, besides its readiness. */
export function failoverAttributes(node: Node | undefined): unknown {
  return node && [isUnreachable(node), unfencedNodes([node]), schedulingAttributes(node)];
}

function assess(context: VolumeContext, phase: ReplicationPhase): Omit<Condition, "type"> {
  const { view, persistentVolume } = context;
  const { primary, secondary } = context.status;
  const ready = (reason: string, message: string) => ({ status: "True", reason, message });
  const blocked = (reason: string, message: string) => ({ status: "False", reason, message });
  if (phase !== "Healthy") return blocked("NotHealthy", "the volume does not have two usable copies");
  if (differenceOf(context.status) !== undefined)
    return blocked("CopiesDiffer", "the copies differ, so a failover may serve corrupt data");
  if (isShared(persistentVolume))
    return ready("Shared", "the pods keep running while the secondary takes over");
  const pods = context.localPods().filter(({ spec }) => spec.nodeName === primary);
  const tied = pods.find((pod) => !isMovedByFencing(view, pod) || !hasCopiesElsewhere(view, pod));
  if (tied !== undefined)
    return blocked(
      "PodCannotMove",
      `pod "${tied.metadata.name}" cannot move to node "${secondary}": check its node constraints, tolerations and other volumes`,
    );
  const isFast =
    hasFastFailover(view, persistentVolume) && pods.every((pod) => allowsFastFailover(view, pod));
  if (isFast && isFencingEnabled(view))
    return ready("Fast", "the pods move as soon as the primary has failed");
  const blocker = fencingBlockerOf(view, primary);
  return blocker === undefined
    ? ready("Fencing", "the pods move once a failed primary is fenced")
    : blocked("NoFencing", `node "${primary}" cannot be fenced: ${blocker}`);
}

function fencingBlockerOf(view: View, name: string): string | undefined {
  if (!isFencingEnabled(view)) return 'the add-on is disabled; run "trivet enable fencing"';
  return unfencedNodes([view.get(nodes, undefined, name) ?? []].flat())[0]?.message;
}
