/**
 * Per-node locks for `trivet upgrade`: "command" for the CLI, and "move" for the detached process that restarts the
 * node on another release.
 */
import { acquireProcessLock, processLockHolders, requireFreeProcessLock } from "#lib/host/process-lock.ts";
import type { ProcessLock } from "#lib/host/process-lock.ts";
import type { ReleaseStore } from "#release/release-store.ts";

type Purpose = "command" | "move";

/** Holds the lock until this process exits. */
export async function acquireLock(releases: ReleaseStore, purpose: Purpose): Promise<void> {
  await acquireProcessLock(lockOf(releases, purpose));
}

export function requireUnlocked(releases: ReleaseStore, purpose: Purpose): void {
  requireFreeProcessLock(lockOf(releases, purpose));
}

/** Returns the PIDs of the other processes that hold the lock. */
export function lockHolders(releases: ReleaseStore, purpose: Purpose): number[] {
  return processLockHolders(lockOf(releases, purpose));
}

function lockOf({ directory }: ReleaseStore, purpose: Purpose): ProcessLock {
  const conflict = "another upgrade is running on this node, or a rolling reboot";
  return { directory, name: `claim-${purpose}`, conflict };
}
