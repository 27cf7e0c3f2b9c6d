/** Detects a full file system, and waits for free space where a step cannot do without it. */
import { statfsSync } from "node:fs";
import { retry } from "#lib/async/wait.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";

/** Below this, writes fail sooner or later, although deleted files keep making space for a few. */
export const fullDiskBytes = 32 * 2 ** 20;

/** `freeBytes` is 0 if no file can be created, because there is no free inode. */
export function diskSpace(path: string): { diskBytes: number; freeBytes: number } {
  const { bavail, bsize, blocks, files, ffree } = statfsSync(path);
  // Some file systems report no totals.
  if (blocks === 0) return { diskBytes: Infinity, freeBytes: Infinity };
  return { diskBytes: blocks * bsize, freeBytes: files > 0 && ffree === 0 ? 0 : bavail * bsize };
}

export function freeBytes(path: string): number {
  return diskSpace(path).freeBytes;
}

export function isDiskFull(path: string): boolean {
  return freeBytes(path) < fullDiskBytes;
}

/**
 * Repeats `step` for as long as it fails while the disk of `dataDir` is full. Any error counts then, because SQLite
 * and other programs report a full disk in many ways. `action` completes "failed to".
 */
export function retryOnFullDisk<T>(
  action: string,
  { dataDir: directory, logger }: { dataDir: string; logger: Pick<Logger, "error"> },
  step: () => Promise<T>,
): Promise<T> {
  let wasFull = false;
  let lastError: string | undefined;
  const attempt = (): Promise<T> => {
    wasFull = isDiskFull(directory);
    return step();
  };
  const retryOn = (cause: unknown): boolean => {
    if (!wasFull && !isDiskFull(directory) && !hasCode(cause, "ENOSPC", "EDQUOT")) return false;
    const error = errorMessage(cause);
    if (error !== lastError)
      logger.error(`failed to ${action}: the disk is full; retrying`, { directory, error });
    lastError = error;
    return true;
  };
  return retry(attempt, {
    timeoutMs: Infinity,
    intervalMs: { initialMs: 1000, maxMs: 5000 },
    retryOn,
  });
}
