/** Keeps other users of the host out of a tree of state, also if its directory existed before. */
import { chmodSync, lstatSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { isTrustedUid, requireRootOnly, requireRootOnlyWay, WritableByOthersError } from "./root-only.ts";

type IsOwnEntry = (name: string) => boolean;

/** Creates the directory if it is missing, and then calls `closeDirectory`. */
export function ensurePrivateDirectory(path: string, isOwnEntry: IsOwnEntry): void {
  requireRootOnlyWay(path);
  mkdirSync(path, { recursive: true, mode: 0o700 });
  closeDirectory(path, isOwnEntry);
}

/**
 * Gives the directory mode 0700. A directory that also has other software's files keeps its mode, and its own entries
 * are closed instead. Throws like `inspectDirectory`.
 */
export function closeDirectory(path: string, isOwnEntry: IsOwnEntry): void {
  const kind = inspectDirectory(path, isOwnEntry);
  if (kind === "open" && [0, statSync(path).uid].includes(process.geteuid?.() ?? 0)) chmodSync(path, 0o700);
  if (kind === "shared")
    for (const name of readdirSync(path).filter(isOwnEntry)) closeEntry(join(path, name));
}

/** Changes nothing. Throws WritableByOthersError if closing the directory would not keep other users out. */
export function inspectDirectory(path: string, isOwnEntry: IsOwnEntry): "private" | "open" | "shared" {
  requireRootOnlyWay(path);
  const mode = statSync(path, { throwIfNoEntry: false })?.mode ?? 0;
  if ((mode & 0o077) === 0) return "private";
  const names = readdirSync(path).filter((name) => name !== "lost+found");
  if (!names.every(isOwnEntry)) {
    requireRootOnly(path);
    return "shared";
  }
  if ((mode & 0o022) !== 0) for (const name of names) rejectPlanted(join(path, name));
  return "open";
}

function rejectPlanted(path: string): void {
  const uid = lstatSync(path, { throwIfNoEntry: false })?.uid ?? 0;
  if (!isTrustedUid(uid))
    throw new WritableByOthersError(
      `${path} was created by the user ${uid}: remove it, or choose another directory`,
    );
}

/** A group other than root's is that of a daemon, which needs its access. */
function closeEntry(path: string): void {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats?.isSymbolicLink() === false) chmodSync(path, stats.mode & (stats.gid === 0 ? 0o7700 : 0o7770));
}
