/** Serializes processes with flock(2). The kernel releases the lock after a crash, and NFS extends it across nodes. */
import { once } from "node:events";
import { constants, open } from "node:fs/promises";
import { startProcess } from "#lib/host/subprocess.ts";

export async function withFileLock<T>(
  path: string,
  signal: AbortSignal | undefined,
  work: () => Promise<T>,
): Promise<T> {
  await using file = await open(path, constants.O_RDWR | constants.O_CREAT | constants.O_NOFOLLOW, 0o600);
  // The lock belongs to the open file, so it outlives the child.
  const child = startProcess("flock", ["3"], { stdio: ["ignore", "ignore", "ignore", file.fd], signal });
  await once(child, "exit");
  if (child.exitCode !== 0)
    throw new Error("failed to lock the backup directory: its file system must support flock(2)");
  return await work();
}
