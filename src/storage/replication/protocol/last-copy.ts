/** Decides whether a replicated volume depends on one node, for everything that takes a node away. */
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { CopyReport, ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { mayBeOnlyCorrectCopy } from "./difference.ts";

/** Returns whether the node may have data that no other ready node could serve. */
export function hasLastCopy(
  { status }: ReplicatedVolume,
  node: string,
  isReady: (node: string) => boolean,
): boolean {
  if (status === undefined || reportOf(status, node)?.state === "Missing") return false;
  // Any copy may be newer than a restored datastore.
  if (status.phase === "Verifying")
    return status.nodes.includes(node) || reportOf(status, node) !== undefined;
  const canServe = (other: string): boolean =>
    other !== node && isReady(other) && isUsable(reportOf(status, other));
  return (
    status.current.includes(node) && (mayBeOnlyCorrectCopy(status, node) || !status.current.some(canServe))
  );
}

/** After a reboot, a write-through secondary is idle until it takes over. */
function isUsable(report: CopyReport | undefined): boolean {
  const { state, writeThrough = false, error } = report ?? {};
  return (
    state === "Primary" || state === "Synced" || (state === "Idle" && writeThrough && error === undefined)
  );
}
