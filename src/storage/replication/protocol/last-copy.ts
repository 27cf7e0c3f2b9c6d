/** Decides whether a replicated volume depends on one node, for everything that takes a node away. */
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";

/** Returns whether the node may have writes that no other ready node could serve. */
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
    other !== node && isReady(other) && ["Primary", "Synced"].includes(reportOf(status, other)?.state ?? "");
  return status.current.includes(node) && !status.current.some(canServe);
}
