/** Decides which of two differing copies serves a volume. */
import { differenceOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";

/** Returns whether only a failure may move the volume, because the secondary has other data than pods have read so far. */
export function mustKeepPrimary(status: ReplicationStatus): boolean {
  return mayBeOnlyCorrectCopy(status, status.primary) && !isSwitchRequested(status);
}

export function mayBeOnlyCorrectCopy(status: ReplicationStatus, node: string): boolean {
  return differenceOf(status) !== undefined && status.unreadableOn !== node;
}

/** Returns whether an administrator has chosen the secondary's copy. The takeover ends the epoch, and so the request. */
export function isSwitchRequested({ switchEpoch, epoch }: ReplicationStatus): boolean {
  return switchEpoch === epoch;
}
