/**
 * Lets root store backups safely in a directory whose path is partly owned by other users. The directory is pinned
 * by a file descriptor, so that it cannot be swapped.
 */
import { closeSync, constants, lstatSync, mkdirSync, openSync, readlinkSync, statSync } from "node:fs";
import { isAbsolute } from "node:path";
import { hasCode } from "#lib/base/errors.ts";
import { isTrustedUid, protectsEntries } from "#lib/host/root-only.ts";

const maxSymlinks = 40;

/**
 * Calls `work` with a path that keeps referring to the directory even if it is renamed. Follows only symbolic links
 * that no other user could have created. With `create`, missing directories are created with mode 0700.
 */
export async function withPinnedDirectory<T>(
  path: string,
  { create }: { create: boolean },
  work: (pinned: string) => Promise<T>,
): Promise<T> {
  let descriptor = openSync("/", constants.O_DIRECTORY);
  const pinned = (): string => `/proc/self/fd/${descriptor}`;
  const enter = (directory: string): void => {
    const next = openSync(directory, constants.O_DIRECTORY | constants.O_NOFOLLOW);
    closeSync(descriptor);
    descriptor = next;
  };
  try {
    const names = path.split("/");
    for (let links = 0, name = names.shift(); name !== undefined; name = names.shift()) {
      const next = `${pinned()}/${name}`;
      const stats = create ? lstatSync(next, { throwIfNoEntry: false }) : lstatSync(next);
      if (stats === undefined) makeDirectory(next);
      if (!stats?.isSymbolicLink()) {
        enter(next);
        continue;
      }
      if (!isTrustedUid(stats.uid) || !protectsEntries(statSync(pinned())))
        throw new Error(
          `${path} contains a symbolic link that another user can change: specify the real path`,
        );
      if (++links > maxSymlinks) throw new Error(`${path} contains a loop of symbolic links`);
      const target = readlinkSync(next);
      if (isAbsolute(target)) enter("/");
      names.unshift(...target.split("/"));
    }
    return await work(pinned());
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Ignores EEXIST, because another node may create the directory first. `recursive` would too, but hangs under /proc.
 */
function makeDirectory(path: string): void {
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (error) {
    if (!hasCode(error, "EEXIST")) throw error;
  }
}
