/**
 * Finds and stops the containerd daemon and shims of a node. Among the processes that have root's privileges on
 * the host, the command line tells whose they are. That works even if the data directory has been removed.
 */
import { existsSync, readdirSync, statSync } from "node:fs";
import { connect } from "node:net";
import { basename, dirname, isAbsolute, join } from "node:path";
import { readIfExists } from "#lib/host/files.ts";
import { canonicalPath, findExecutable } from "#lib/host/paths.ts";
import { findRootProcesses } from "#lib/host/process-identity.ts";
import {
  commandLineOf,
  sendSignal,
  sharesNamespace,
  topmostOf,
  waitForProcessExit,
} from "#lib/host/processes.ts";
import { run } from "#lib/host/subprocess.ts";
import { hasCode } from "#lib/base/errors.ts";
import { noDescriptorCodes } from "#lib/host/descriptors.ts";

export interface RuntimeProcess {
  pid: number;
  /** For a daemon, its config file. For a shim, the socket of its daemon. */
  path: string;
}

const exitTimeoutMs = 10_000;
/** The runc state directory, which the shims of all nodes on this host share. */
const runcRoot = "/run/containerd/runc/k8s.io";

/** Lists all containerd daemons and shims on the host, including those of Docker and of other nodes. */
export function runtimeProcesses(): RuntimeProcess[] {
  return findRootProcesses(([program = ""]) => basename(program).startsWith("containerd")).flatMap((pid) => {
    const args = commandLineOf(pid);
    const path = args.find((_, index) => ["--config", "-address"].includes(args[index - 1] ?? ""));
    return path !== undefined && isAbsolute(path) ? [{ pid, path }] : [];
  });
}

/** Omits the daemon whose config.toml is in `dir`, and the shims of `socket`. */
export function otherRuntimeProcesses(dir: string, socket: string): RuntimeProcess[] {
  return runtimeProcesses().filter(
    (each) => !belongsTo(each, join(dir, "config.toml")) && !belongsTo(each, socket),
  );
}

/** Returns the inodes of network namespaces that contain a process, or undefined if a process cannot be inspected. */
export function networkNamespacesInUse(): Set<number> | undefined {
  const inodes = new Set<number>();
  for (const pid of readdirSync("/proc").filter(Number))
    try {
      inodes.add(statSync(`/proc/${pid}/ns/net`).ino);
    } catch {
      if (isAlive(Number(pid))) return undefined;
    }
  return inodes;
}

/** Returns the PID of the containerd whose config.toml is in `dir`. */
export function findDaemon(dir: string): number | undefined {
  return topmostOf(processesOf(join(dir, "config.toml")))[0];
}

export function findShims(socket: string): number[] {
  return processesOf(socket);
}

/**
 * Returns the directory that has one subdirectory per task. Under "state" these hold the OCI spec and rootfs, and under
 * "root" the data that survives a reboot.
 */
export function bundlesIn(dir: string, area: "state" | "root"): string {
  return join(dir, area, "io.containerd.runtime.v2.task", "k8s.io");
}

/** Lists the containers that runc runs for the containerd in `dir`, even if that has been moved or deleted. */
export function containersOf(dir: string): string[] {
  const bundles = bundlesIn(dir, "state");
  return (existsSync(runcRoot) ? readdirSync(runcRoot) : []).filter((id) =>
    readIfExists(join(runcRoot, id, "state.json"))?.includes(JSON.stringify(`bundle=${join(bundles, id)}`)),
  );
}

export function isAlive(pid: number): boolean {
  return commandLineOf(pid).length > 0;
}

export function isListening(socketPath: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = connect(socketPath);
    const end = (result: boolean) => {
      socket.destroy();
      resolve(result);
    };
    socket.on("connect", () => end(true));
    socket.on("error", (error) => (hasCode(error, ...noDescriptorCodes) ? reject(error) : end(false)));
  });
}

/** Containers keep running, because shims have their own process groups. */
export async function stopDaemon(dir: string): Promise<void> {
  const pid = findDaemon(dir);
  if (pid === undefined) return;
  sendSignal(pid, "SIGTERM");
  await waitForProcessExit(() => isAlive(pid), exitTimeoutMs);
  // Kill the process group, which includes any CNI plugins that containerd was waiting for.
  sendSignal(-pid, "SIGKILL");
  await waitForProcessExit(() => isAlive(pid), exitTimeoutMs);
}

export async function killShims(socket: string): Promise<void> {
  // Each round lists the shims again, because one may have forked before it was killed.
  await waitForProcessExit(() => {
    const shims = findShims(socket);
    for (const pid of shims) sendSignal(pid, "SIGKILL");
    return shims.length > 0;
  }, exitTimeoutMs);
}

/**
 * Kills a container, if it exists, and removes its cgroup. Calls runc directly, so neither containerd nor a shim is
 * needed.
 */
export async function deleteContainer(id: string, timeoutMs = exitTimeoutMs): Promise<void> {
  const args = ["--root", runcRoot, "delete", "--force", id];
  await run(findExecutable("runc") ?? "runc", args, { timeoutMs });
}

function processesOf(path: string): number[] {
  return runtimeProcesses()
    .filter((each) => belongsTo(each, path))
    .map(({ pid }) => pid);
}

/** False for a process that sees a different file at this path, such as one in a container or in `trivet lab`. */
function belongsTo({ pid, path }: RuntimeProcess, ownPath: string): boolean {
  const canonical = canonicalPath(ownPath);
  if (canonicalPath(path) !== canonical) return false;
  return sharesNamespace(pid, "mnt") === true || seesSameDirectory(pid, dirname(canonical));
}

function seesSameDirectory(pid: number, directory: string): boolean {
  try {
    const [local, viaProcess] = [statSync(directory), statSync(`/proc/${pid}/root${directory}`)];
    return local.dev === viaProcess.dev && local.ino === viaProcess.ino;
  } catch {
    return false;
  }
}
