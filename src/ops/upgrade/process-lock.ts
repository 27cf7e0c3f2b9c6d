/**
 * Per-node locks for `trivet upgrade`: "command" for the CLI, and "move" for the detached process that restarts the
 * node on another release. A lock is a file that names its process, and it expires when that process exits.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { waitForProcessExit } from "#lib/host/processes.ts";
import type { ReleaseStore } from "#release/release-store.ts";
import { processFromPidFile, writePidFile } from "#lib/host/pid-file.ts";

type Purpose = "command" | "move";

/** If two processes race, the one with the lower PID waits this long for the other to give up. */
const contentionTimeoutMs = 1_000;

/**
 * Holds the lock until this process exits. Each process writes its file before checking for others, so at least one of
 * two racing processes sees the other.
 */
export async function acquireLock(releases: ReleaseStore, purpose: Purpose): Promise<void> {
  const path = releases.preparePath(`claim-${purpose}-${process.pid}`);
  const withdraw = (): void => rmSync(path, { force: true });
  writePidFile(path, process.pid);
  if (lockHolders(releases, purpose).every((pid) => pid > process.pid))
    await waitForProcessExit(() => lockHolders(releases, purpose).length > 0, contentionTimeoutMs);
  try {
    requireUnlocked(releases, purpose);
  } catch (error) {
    withdraw();
    throw error;
  }
  process.once("exit", withdraw);
}

export function requireUnlocked(releases: ReleaseStore, purpose: Purpose): void {
  const [pid] = lockHolders(releases, purpose);
  if (pid !== undefined)
    throw new Error(
      `another upgrade is running on this node, or a rolling reboot (process ${pid}): wait for it to finish`,
    );
}

/** Returns the PIDs of the other processes that hold the lock. */
export function lockHolders(releases: ReleaseStore, purpose: Purpose): number[] {
  return releases
    .names()
    .filter((name) => name.startsWith(`claim-${purpose}-`))
    .flatMap((name) => processFromPidFile(join(releases.directory, name))?.pid ?? [])
    .filter((pid) => pid !== process.pid);
}
