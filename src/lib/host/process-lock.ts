/**
 * Lets only one process of a host do a job, and names that process to the others. Each process writes its own PID file
 * and then checks for others, so there is never a stale lock to break. To wait for a lock instead, use `flock.ts`.
 */
import { existsSync, mkdirSync, readdirSync, rmdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { processFromPidFile, writePidFile } from "./pid-file.ts";

export interface ProcessLock {
  directory: string;
  /** The prefix of the PID files. Processes of the previous release look for it too. */
  name: string;
  /** The start of the error if the lock is held, such as "another upgrade is running". */
  conflict: string;
}

const attemptsMax = 4;

/**
 * Holds the lock until it is disposed or the process exits. Rejects if another process holds it. Disposal removes the
 * directory if this call created it and it is still empty.
 */
export async function acquireProcessLock(lock: ProcessLock): Promise<Disposable> {
  const { directory } = lock;
  const isNew = mkdirSync(directory, { recursive: true, mode: 0o700 }) !== undefined;
  const pidFile = join(directory, `${lock.name}-${process.pid}.pid`);
  const release = (): void => {
    process.off("exit", release);
    rmSync(pidFile, { force: true });
    if (isNew && existsSync(directory) && readdirSync(directory).length === 0) rmdirSync(directory);
  };
  try {
    await contend(lock, pidFile);
  } catch (error) {
    release();
    throw error;
  }
  process.on("exit", release);
  return { [Symbol.dispose]: release };
}

/** Throws as `acquireProcessLock` would, but changes nothing. */
export function requireFreeProcessLock(lock: ProcessLock): void {
  const [pid] = processLockHolders(lock);
  if (pid !== undefined) throw new Error(`${lock.conflict} (process ${pid}): wait for it to finish`);
}

/** Returns the PIDs of the other processes that hold the lock or are taking it. */
export function processLockHolders(lock: ProcessLock): number[] {
  return otherPidFiles(lock).flatMap((path) => processFromPidFile(path)?.pid ?? []);
}

async function contend(lock: ProcessLock, pidFile: string): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    writePidFile(pidFile, process.pid);
    const others = otherPidFiles(lock);
    if (attempts >= attemptsMax) requireFreeProcessLock(lock);
    if (others.every((path) => processFromPidFile(path) === undefined))
      return others.forEach((path) => rmSync(path, { force: true }));
    // If two processes see each other, both back off for a random time.
    rmSync(pidFile, { force: true });
    await delay(Math.random() * 100);
  }
}

function otherPidFiles({ directory, name }: ProcessLock): string[] {
  return (existsSync(directory) ? readdirSync(directory) : []).flatMap((file) => {
    // The previous release's upgrade omits the extension.
    const [, prefix, pid] = /^(.+)-(\d+)(?:\.pid)?$/.exec(file) ?? [];
    return prefix === name && Number(pid) !== process.pid ? join(directory, file) : [];
  });
}
