/**
 * Lets `trivet lab` commands run at the same time, with the result that they would have one after the other. A command
 * takes the locks that it needs in the order of this file, and reads the state that they protect only afterwards.
 */
import { existsSync, mkdirSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { hasCode } from "#lib/base/errors.ts";
import { flock } from "#lib/host/flock.ts";
import type { LockMode } from "#lib/host/flock.ts";
import { createLabDirectory, locksName, stateName } from "./lab-directory.ts";
import { namedLabsDir } from "./names.ts";

export function removedLabError(dir: string): Error {
  return new Error(`the lab in ${dir} was removed by another command`);
}

/** Held for all of a pause, a resume or an operation on snapshots, each of which takes the next lock several times. */
export function lockPause(dir: string): Promise<AsyncDisposable> {
  return lockName(dir, "pause");
}

/** Exclusive while a lab is created or removed, and shared while it is changed. An exclusive lock creates `dir`. */
export async function lockLab(dir: string, mode: LockMode): Promise<AsyncDisposable> {
  for (;;) {
    if (mode === "exclusive") createLabDirectory(dir);
    const lock = await flock(dir, { mode, isDirectory: true }).catch((error: unknown) => {
      throw hasCode(error, "ENOENT") ? removedLabError(dir) : error;
    });
    // The previous holder may have removed the directory.
    if ((await lock.stat()).ino === statSync(dir, { throwIfNoEntry: false })?.ino) return lock;
    await lock.close();
  }
}

/**
 * Protects what all labs share: subnets, mount points and users' kubeconfigs. The lock is on a directory that always
 * exists, so that it needs no file.
 */
export function lockMachine(): Promise<AsyncDisposable> {
  return flock(dirname(namedLabsDir), { isDirectory: true });
}

/** Protects a host's processes, port and disk, and its entry in the state. Different hosts can fail simultaneously. */
export function lockHost(dir: string, name: string): Promise<AsyncDisposable> {
  return lockName(dir, `host-${name}`);
}

/** Protects the state file, and what all hosts share: the switch, its faults and the list of hosts. */
export function lockState(dir: string): Promise<AsyncDisposable> {
  return lockName(dir, "state");
}

function lockName(dir: string, name: string): Promise<AsyncDisposable> {
  // The user's own files may have kept the directory of a removed lab. Leave nothing new in it.
  if (!existsSync(join(dir, stateName))) throw removedLabError(dir);
  mkdirSync(join(dir, locksName), { recursive: true });
  return flock(join(dir, locksName, name));
}
