/**
 * Finds and stops the nginx processes of a node's ingress proxy, regardless of which process started them. They are
 * identified by their user and working directory.
 */
import { hash } from "node:crypto";
import { existsSync, readdirSync, readlinkSync, realpathSync, rmSync, statSync } from "node:fs";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { commandLineOf, sendSignal, topmostOf } from "#lib/host/processes.ts";
import { unmountSecretFiles } from "./secret-files.ts";

/**
 * Returns the path of the njs script that detects the HTTP/2 connection preface. It is in /run, because njs opens it by
 * its real path and nginx cannot traverse the data directory.
 */
export function prefaceScriptOf(dir: string): string {
  return `/run/trivet-ingress-${hash("sha256", realpathSync(dir)).slice(0, 8)}.js`;
}

export function findNginxMaster(dir: string): number | undefined {
  return topmostOf(processesIn(dir).filter((pid) => isMaster(pid, dir)))[0];
}

export function isMaster(pid: number, dir: string): boolean {
  return commandLineOf(pid)[0]?.startsWith("nginx: master") === true && runsIn(pid, realpathSync(dir));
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
  if (!existsSync(dir)) return [];
  const real = realpathSync(dir);
  return readdirSync("/proc")
    .map(Number)
    .filter((pid) => pid > 0 && runsIn(pid, real));
}

function runsIn(pid: number, realDir: string): boolean {
  try {
    return statSync(`/proc/${pid}`).uid === proxyUid && readlinkSync(`/proc/${pid}/cwd`) === realDir;
  } catch {
    return false;
  }
}
