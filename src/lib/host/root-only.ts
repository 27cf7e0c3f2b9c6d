/**
 * The check that only root can write a path. Whoever can change a file that root applies, or any directory or link on
 * the way to it, can become root. Users who can already become root count as root.
 */
import { lstatSync, readlinkSync } from "node:fs";
import type { Stats } from "node:fs";
import { lstat, readlink } from "node:fs/promises";
import { dirname, isAbsolute, join } from "node:path";
import { hasCode } from "#lib/base/errors.ts";
import { shellWord } from "#lib/base/shell.ts";
import { isAdministrator, isAdministratorGroup } from "./administrators.ts";

export interface Trust {
  /** Also trusts the user who runs this command through sudo. A running node has no such user. */
  invoker?: boolean;
  /** Also trusts the group of each file, for directories that other system software manages. */
  groups?: boolean;
}

export class WritableByOthersError extends Error {
  override name = "WritableByOthersError";
}

type Ownership = Pick<Stats, "uid" | "gid" | "mode">;
type Entry = { stats: Stats; target: string | undefined };

const maxSymlinks = 40;
const stickyBit = 0o1000;

/** Throws WritableByOthersError, or ENOENT if the path does not exist. */
export function requireRootOnly(path: string, trust: Trust = {}): void {
  walkSync(walk(path, trust));
}

/** For a directory that root will create, or whose mode it will set: checks only its owner and the way to it. */
export function requireRootOnlyWay(path: string): void {
  try {
    walkSync(walk(path, {}, false));
  } catch (error) {
    if (!hasCode(error, "ENOENT")) throw error;
  }
}

/** Like `requireRootOnly`, but a hung network mount does not block the thread. */
export async function requireRootOnlyAsync(path: string): Promise<void> {
  const steps = walk(path, {});
  for (let step = steps.next(); !step.done;) {
    const stats = await lstat(step.value);
    step = steps.next({ stats, target: stats.isSymbolicLink() ? await readlink(step.value) : undefined });
  }
}

/** For a path that root will create if it is missing. The nearest existing directory decides who else could. */
export function requireRootOnlyIfCreated(path: string, trust: Trust = {}): void {
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined)
    requireRootOnlyIfCreated(dirname(path), trust);
  else requireRootOnly(path, trust);
}

/** Checks one file or directory, but not the way to it. */
export function isRootOnly(stats: Ownership): boolean {
  return describeOtherWriters("", stats, {}) === undefined;
}

/** Checks whether root's entries in the directory stay root's. Others may add entries to a sticky one, such as /tmp. */
export function protectsEntries(directory: Ownership): boolean {
  return isRootOnly(asParent(directory));
}

export function isTrustedUid(uid: number): boolean {
  return uid === process.geteuid?.() || isAdministrator(uid);
}

function walkSync(steps: Generator<string, void, Entry>): void {
  for (let step = steps.next(); !step.done;) {
    const stats = lstatSync(step.value);
    step = steps.next({ stats, target: stats.isSymbolicLink() ? readlinkSync(step.value) : undefined });
  }
}

/** Yields each path that the kernel would visit, and receives its entry. */
function* walk(path: string, trust: Trust, checksOwnMode = true): Generator<string, void, Entry> {
  // An unprivileged process, such as a test cluster, reads its user's own files.
  const isPrivileged = process.geteuid?.() === 0;
  const check = (visited: string, stats: Ownership): void => {
    const problem = describeOtherWriters(visited, stats, trust);
    if (problem !== undefined) throw new WritableByOthersError(problem);
  };
  const names = [".", ...`${isAbsolute(path) ? "" : process.cwd()}/${path}`.split("/").filter(Boolean)];
  for (let directory = "/", links = 0, name = names.shift(); name !== undefined; name = names.shift()) {
    const visited = join(directory, name);
    // The caller has passed a descriptor, as in /dev/stdin.
    if (visited === "/proc/self") return;
    const { stats, target } = yield visited;
    const isLast = target === undefined && names.length === 0;
    const { uid, gid } = isPrivileged ? stats : { uid: 0, gid: 0 };
    if (isLast) check(visited, { uid, gid, mode: checksOwnMode ? stats.mode : 0 });
    else if (isPrivileged) check(visited, target === undefined ? asParent(stats) : { uid, gid, mode: 0 });
    if (target === undefined) directory = visited;
    else {
      if (++links > maxSymlinks) throw new Error(`${path} contains a loop of symbolic links`);
      if (isAbsolute(target)) directory = "/";
      names.unshift(...target.split("/").filter(Boolean));
    }
  }
}

function asParent({ uid, gid, mode }: Ownership): Ownership {
  return { uid, gid, mode: (mode & stickyBit) === 0 ? mode : 0 };
}

function describeOtherWriters(path: string, { uid, gid, mode }: Ownership, trust: Trust): string | undefined {
  const invoker = trust.invoker ? Number(process.env["SUDO_UID"]) : undefined;
  if ((mode & 0o002) !== 0) return `${path} is world-writable: run "chmod o-w ${shellWord(path)}"`;
  if (uid !== invoker && !isTrustedUid(uid))
    return `${path} belongs to the user ${uid}, who could become root through it: use a path that only root can write, or run "chown -h root ${shellWord(path)}"`;
  if ((mode & 0o020) !== 0 && !trust.groups && !isAdministratorGroup(gid, invoker))
    return `${path} is writable by the group ${gid}: run "chmod g-w ${shellWord(path)}"`;
  return undefined;
}
