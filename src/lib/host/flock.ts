/** Serializes processes with flock(2). The kernel releases the lock after a crash, and NFS extends it across nodes. */
import { once } from "node:events";
import { constants, open } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { startProcess } from "./subprocess.ts";

export type LockMode = "shared" | "exclusive";

interface FlockOptions {
  /** Default: exclusive. */
  mode?: LockMode;
  /** A directory must exist. A missing file is created. */
  isDirectory?: boolean;
  signal?: AbortSignal | undefined;
}

/** Waits for the lock, which lasts until the returned handle is closed. */
export async function flock(path: string, options: FlockOptions = {}): Promise<FileHandle> {
  const { mode = "exclusive", isDirectory, signal } = options;
  const { O_CREAT, O_DIRECTORY, O_NOFOLLOW, O_RDWR } = constants;
  const file = await open(path, isDirectory ? O_DIRECTORY : O_RDWR | O_CREAT | O_NOFOLLOW, 0o600);
  try {
    // The lock belongs to the open file, so it outlives the child.
    const child = await startProcess("flock", [`--${mode}`, "3"], {
      stdio: ["ignore", "ignore", "ignore", file.fd],
      signal,
    });
    await once(child, "exit");
    if (child.exitCode === 0) return file;
    throw new Error(`failed to lock ${path}: its file system must support flock(2)`);
  } catch (error) {
    await file.close();
    throw error;
  }
}
