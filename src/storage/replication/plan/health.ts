/** Derives a replicated volume's phase, and reports its changes as events on the PVC. */
import { record, splitKey } from "#control-plane/controllers/controller.ts";
import type { Plan } from "#control-plane/controllers/controller.ts";
import { isShared, reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { mayBeOnlyCorrectCopy } from "../protocol/difference.ts";
import { candidateNodes, describeNoNode, supportOf } from "./candidates.ts";
import type { VolumeContext } from "./context.ts";
import { failoverStatusOf } from "./failover.ts";
import { rebuildAfterMs } from "./secondary.ts";

type Health = Pick<ReplicationStatus, "phase" | "message" | "progress">;

/** `problem` is the reason why a needed copy cannot be created. */
export function healthOf(context: VolumeContext, problem: string | undefined): Health {
  const { primary, secondary, current } = context.status;
  const primaryFault = context.faultOf(primary);
  const secondaryFault = secondary === undefined ? undefined : context.faultOf(secondary);
  const isSecondaryCurrent = secondary !== undefined && current.includes(secondary);
  if (primaryFault !== undefined) {
    if (isSecondaryCurrent && secondaryFault === undefined)
      return {
        phase: "Degraded",
        message: `${primaryFault}; node "${secondary}" takes over${isShared(context.persistentVolume) ? "" : " once the volume's pods have stopped"}`,
      };
    return {
      phase: "Unavailable",
      message: `${primaryFault}, and no other current copy is available; ${forceHint(context)}`,
    };
  }
  if (secondaryFault !== undefined) {
    const outlook = outlookOf(context, secondary ?? "");
    return { phase: "Degraded", message: `${secondaryFault}; ${problem ?? outlook}` };
  }
  const report = reportOf(context.status, secondary);
  const isServed = reportOf(context.status, primary)?.state === "Primary";
  if (isSecondaryCurrent && isServed && report?.state === "Synced")
    return { phase: "Healthy", message: problem };
  if (problem !== undefined) return { phase: "Degraded", message: problem };
  if (secondary === undefined) return { phase: "Rebuilding", message: "creating the second copy" };
  if (report?.state !== "Syncing")
    return {
      phase: "Rebuilding",
      message: `connecting to the copy on node "${secondary}"${report?.address ? ` (${report.address})` : ""}`,
    };
  return {
    phase: "Rebuilding",
    message: `the copy on node "${secondary}" is catching up`,
    progress: `${report.syncedPercent ?? 0}%`,
  };
}

export function verificationHealth(context: VolumeContext, waitingFor: readonly string[]): Health {
  const names = waitingFor.map((node) => `node "${node}"`).join(" and ");
  const message = `the datastore was restored or recovered, and ${names} must confirm which copy is current; ${forceHint(context)}`;
  return { phase: "Verifying", message };
}

export function* publishHealth(context: VolumeContext, { phase, message, progress }: Health): Plan {
  const { status: old, claim, nowMs } = context;
  const hasTwoCopies = old.current.filter((node) => context.exists(node)).length > 1;
  const degradedSince = hasTwoCopies ? undefined : (old.degradedSince ?? timestamp(nowMs));
  yield* context.update({ phase, message, progress, degradedSince, ...failoverStatusOf(context, phase) });
  // The provisioner reports on a PVC that is not bound yet.
  if (phase === old.phase || !claim?.spec.volumeName) return;
  const type = phase === "Healthy" || phase === "Rebuilding" ? "Normal" : "Warning";
  yield* record(
    claim,
    type,
    `Volume${phase}`,
    message ?? `the copies on ${old.current.join(" and ")} are current`,
  );
}

function outlookOf(context: VolumeContext, secondary: string): string {
  if (context.isReady(secondary)) return "retrying";
  if (context.exists(secondary) && mayBeOnlyCorrectCopy(context.status, secondary))
    return 'the copies differ, so its copy is replaced only by "trivet volumes move"';
  const { suitable, reasons } = candidateNodes(context, []);
  if (suitable.length === 0) return `its copy catches up when it returns; ${describeNoNode(reasons)}`;
  const delay = context.exists(secondary) ? ` after ${rebuildAfterMs / 60_000} minutes` : "";
  return `its copy is rebuilt elsewhere${delay}`;
}

function forceHint(context: VolumeContext): string {
  const { view, volume, status, claim } = context;
  const { namespace, name } = claim?.metadata ?? splitKey(volume.spec.claim);
  const lacksDrbd = supportOf(view.get(nodes, undefined, status.primary))?.status === "False";
  if (lacksDrbd && context.isReady(status.primary) && status.copies.every(({ lastKnown }) => !lastKnown))
    return `to continue without DRBD, run "trivet volumes unreplicate ${name} -n ${namespace}"`;
  return `if that copy is lost for good, run "trivet volumes promote ${name} -n ${namespace}", or restore a backup with "trivet backups restore-volumes"`;
}
