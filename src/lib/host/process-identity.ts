/**
 * Recognizes daemons by what only root can arrange. Any pod or local user can choose a process's title, command line
 * and the path of its working directory. A pod can also choose its UID, including 0.
 */
import { readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { hasCode } from "#lib/base/errors.ts";
import { commandLineOf, sharesNamespace } from "./processes.ts";

const sysAdminCapability = 1n << 21n;
const setuidBit = 0o4000;

/**
 * Lists the processes whose command line `matches`, among those whose command line only root can have written. For a
 * caller other than root, these are the caller's own processes.
 */
export function findRootProcesses(matches: (commandLine: string[]) => boolean): number[] {
  return listProcesses().filter((pid) => matches(commandLineOf(pid)) && hasOwnPrivileges(pid));
}

export function listProcesses(): number[] {
  return readdirSync("/proc").map(Number).filter(Number.isInteger);
}

/**
 * Checks whether the process's working directory or file descriptor is this very file, and not another file at the same
 * path in a container. That identifies an unprivileged daemon if only root can open `path`.
 */
export function holdsFile(pid: number, entry: "cwd" | `fd/${number}`, path: string): boolean {
  const link = `/proc/${pid}/${entry}`;
  return unlessHidden(() => {
    // These checks come first, because `stat` can hang on a container's file system.
    if (!sharesNamespace(pid, "pid") || readlinkSync(link) !== realpathSync(path)) return false;
    const [held, own] = [statSync(link), statSync(path)];
    return held.dev === own.dev && held.ino === own.ino;
  });
}

/** Capabilities in another user namespace give no power over the host, and any user can start a setuid binary. */
function hasOwnPrivileges(pid: number): boolean {
  return unlessHidden(
    () =>
      sharesNamespace(pid, "user") === true &&
      privilegesOf(pid) === privilegesOf("self") &&
      (statSync(`/proc/${pid}/exe`).mode & setuidBit) === 0,
  );
}

function privilegesOf(pid: number | "self"): string {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const permitted = BigInt(`0x${/^CapPrm:\s*(\w+)/m.exec(status)?.[1] ?? 0}`);
  return `${/^Uid:\s*(\d+\s+\d+)/m.exec(status)?.[1]} ${permitted & sysAdminCapability}`;
}

/** Returns false if the process has exited, or if this user may not inspect it. */
function unlessHidden(check: () => boolean): boolean {
  try {
    return check();
  } catch (error) {
    if (hasCode(error, "ENOENT", "ESRCH", "EACCES", "EPERM")) return false;
    throw error;
  }
}
