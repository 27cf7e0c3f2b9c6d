/** Inspects and signals processes that are not children of this one, using /proc. A process can exit at any time. */
import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { waitUntil } from "#lib/async/wait.ts";
import { hasCode, isExhaustion } from "#lib/base/errors.ts";
import { execute } from "./subprocess.ts";

/**
 * Returns an empty list if the process has exited, even if it is still a zombie. The process chooses the result, so
 * recognize a daemon with `process-identity.ts`.
 */
export function commandLineOf(pid: number): string[] {
  return readNulSeparated(pid, "cmdline");
}

/** Returns the process's initial environment, which is empty if the process has exited. */
export function environmentOf(pid: number): Record<string, string> {
  return Object.fromEntries(
    readNulSeparated(pid, "environ").map((each) => each.split(/=(.*)/s, 2) as [string, string]),
  );
}

function readNulSeparated(pid: number, file: string): string[] {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8").split("\0").slice(0, -1);
  } catch (error) {
    if (isExhaustion(error)) throw error;
    return [];
  }
}

/** Picks the daemons from the processes with their command line, which a forked child keeps until it sets its own. */
export function topmostOf(pids: readonly number[]): number[] {
  return pids.filter((pid) => {
    const parent = readStat(pid)?.parent;
    return parent !== undefined && !pids.includes(parent);
  });
}

/** Returns undefined if the process has exited, even if it is still a zombie. `startTicks` counts from the boot. */
export function readStat(
  pid: number,
): { name: string; parent: number; session: number; startTicks: number } | undefined {
  let text: string;
  try {
    text = readFileSync(`/proc/${pid}/stat`, "utf8");
  } catch (error) {
    // The process has exited, or /proc hides it from this user.
    if (hasCode(error, "ENOENT", "ESRCH", "EPERM", "EACCES")) return undefined;
    throw error;
  }
  // The name is enclosed in parentheses and may itself contain any character.
  const close = text.lastIndexOf(")");
  const fields = text.slice(close + 2).split(" ");
  if (fields[0] === "Z") return undefined;
  return {
    name: text.slice(text.indexOf("(") + 1, close),
    parent: Number(fields[1]),
    session: Number(fields[3]),
    startTicks: Number(fields[19]),
  };
}

/** Checks whether the process shares a namespace with this one. Returns undefined if the namespace cannot be read. */
export function sharesNamespace(
  pid: number,
  kind: "net" | "mnt" | "cgroup" | "pid" | "user",
): boolean | undefined {
  try {
    return readlinkSync(`/proc/${pid}/ns/${kind}`) === readlinkSync(`/proc/self/ns/${kind}`);
  } catch {
    return undefined;
  }
}

/** Does nothing if the process does not exist. A negative PID selects a process group. */
export function sendSignal(pid: number | undefined, signal: NodeJS.Signals): void {
  if (pid === undefined) return;
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (!hasCode(error, "ESRCH")) throw error;
  }
}

/** Polls until `isRunning` returns false. Returns false on timeout. */
export async function waitForProcessExit(isRunning: () => boolean, timeoutMs: number): Promise<boolean> {
  return (await waitUntil(() => !isRunning(), { timeoutMs, intervalMs: 50 })) ?? false;
}

/** Checks the mount namespaces of all processes. Removing such a directory would detach the mount, as of a lab host. */
export function isMountPointAnywhere(path: string): boolean {
  return readdirSync("/proc")
    .filter(Number)
    .some((pid) => {
      try {
        return readFileSync(`/proc/${pid}/mounts`, "utf8").includes(` ${path} `);
      } catch (error) {
        if (isExhaustion(error)) throw error;
        return false;
      }
    });
}

/** Checks whether systemd is shutting down the host. */
export async function isShuttingDown(): Promise<boolean> {
  if (!existsSync("/run/systemd/system")) return false;
  // The exit code is 0 only for "running".
  const { stdout } = await execute("systemctl", ["is-system-running"], { timeoutMs: 10_000 });
  return stdout.trim() === "stopping";
}
