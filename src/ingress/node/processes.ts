/**
 * Finds and stops the nginx processes of a node's ingress proxy, regardless of which process started them. They are
 * identified by the inode of their working directory, in which only root can start a process.
 */
import { hash } from "node:crypto";
import { existsSync, realpathSync, rmSync, statSync } from "node:fs";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { holdsFile, listProcesses } from "#lib/host/process-identity.ts";
import { readStat, sendSignal } from "#lib/host/processes.ts";
import { unmountSecretFiles } from "./secret-files.ts";

/**
 * Returns the path of the njs script that detects the HTTP/2 connection preface. It is in /run, because njs opens it by
 * its real path and nginx cannot traverse the data directory.
 */
export function prefaceScriptOf(dir: string): string {
  return `/run/trivet-ingress-${hash("sha256", realpathSync(dir)).slice(0, 8)}.js`;
}

export function findNginxMaster(dir: string): number | undefined {
  const startOf = (pid: number): number => readStat(pid)?.startTicks ?? Infinity;
  return processesIn(dir)
    .filter((pid) => isMaster(pid, dir))
    .toSorted((a, b) => startOf(a) - startOf(b))[0];
}

/** The master leads the session that its workers inherit. */
export function isMaster(pid: number, dir: string): boolean {
  return readStat(pid)?.session === pid && runsIn(pid, dir);
}

/**
 * Stops nginx and discards the TLS keys. All processes are signalled, because workers keep their ports when their
 * master is killed.
 */
export async function stopProxy(dir: string): Promise<void> {
  if (!existsSync(dir)) return;
  rmSync(prefaceScriptOf(dir), { force: true });
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    for (const pid of processesIn(dir)) sendSignal(pid, signal);
    if (await waitUntil(() => processesIn(dir).length === 0, { timeoutMs: 5_000 }))
      return unmountSecretFiles(dir);
  }
  throw new Error("failed to stop the ingress proxy: nginx is still running after SIGKILL");
}

function processesIn(dir: string): number[] {
  return existsSync(dir) ? listProcesses().filter((pid) => runsIn(pid, dir)) : [];
}

/** The UID proves nothing. It only excludes an administrator's shell in the directory. */
function runsIn(pid: number, dir: string): boolean {
  return statSync(`/proc/${pid}`, { throwIfNoEntry: false })?.uid === proxyUid && holdsFile(pid, "cwd", dir);
}
