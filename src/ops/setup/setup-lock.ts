/** Allows one `up` or `join` at a time per data directory. */
import { checkDataDirectory, withDataDirectory } from "#ops/reset/data-directory.ts";
import { acquireProcessLock, requireFreeProcessLock } from "#lib/host/process-lock.ts";
import { FatalError } from "#lib/base/errors.ts";
import { isOnReadOnlyMount } from "#lib/host/paths.ts";

/** A dry run only checks that the lock is free. */
export async function withSetupLock<T>(
  dataDir: string,
  work: () => Promise<T>,
  { dryRun = false } = {},
): Promise<T> {
  if (isOnReadOnlyMount(dataDir))
    throw new FatalError(
      "badDataDir",
      `${dataDir} is on a read-only file system: mount a writable one there, or choose another --data-dir`,
    );
  checkDataDirectory(dataDir);
  const lock = {
    directory: dataDir,
    name: "setup",
    conflict: 'another "trivet up" or "trivet join" is running',
  };
  if (dryRun) {
    requireFreeProcessLock(lock);
    return work();
  }
  using _ = await acquireProcessLock(lock);
  return await withDataDirectory(dataDir, work);
}
