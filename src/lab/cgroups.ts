/**
 * Manages the cgroups of `trivet lab`, which simulates several hosts on one machine. Each host has one cgroup in every
 * hierarchy, so that all of its processes, including its containers, can be found and stopped. A cgroup namespace makes
 * it the root cgroup inside the host.
 */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { mkdir, rmdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import { hasCode, ignoreErrorCodes } from "#lib/base/errors.ts";
import { thawCgroup } from "#lib/host/freezer.ts";
import { sendSignal } from "#lib/host/processes.ts";

export interface Hierarchy {
  mountPoint: string;
  /** The mount options of a cgroup v1 hierarchy. Undefined for cgroup v2. */
  controllers: string | undefined;
}

export function cgroupHierarchies(mounts = readFileSync("/proc/self/mounts", "utf8")): Hierarchy[] {
  const found: Hierarchy[] = [];
  for (const line of mounts.split("\n")) {
    const [, mountPoint, type, options] = line.split(" ");
    if (mountPoint === undefined || options === undefined) continue;
    if (type === "cgroup2") found.push({ mountPoint, controllers: undefined });
    else if (type === "cgroup") {
      const controllers = options
        .split(",")
        .filter(
          (option) => !/^(rw|relatime|noatime|nosuid|nodev|noexec|xattr|release_agent=.*)$/.test(option),
        );
      found.push({ mountPoint, controllers: controllers.join(",") });
    }
  }
  return found;
}

/** Returns the path within each hierarchy. */
export function cgroupOf(labId: string, host: string): string {
  return join(`trivet-${labId}`, host);
}

export function hostCgroups(labId: string, host: string): string[] {
  return cgroupHierarchies().map(({ mountPoint }) => join(mountPoint, cgroupOf(labId, host)));
}

/**
 * Returns the cgroups for a host's own processes. With cgroup v2 this is a leaf, because inner cgroups must be empty.
 */
export function joinableCgroups(labId: string, host: string): string[] {
  return hostCgroups(labId, host).map((path) => (existsSync(join(path, "init")) ? join(path, "init") : path));
}

export async function createCgroups(labId: string, host: string): Promise<void> {
  for (const { mountPoint } of cgroupHierarchies()) {
    let path = mountPoint;
    for (const part of [`trivet-${labId}`, host]) {
      const parent = path;
      path = join(path, part);
      await mkdir(path, { recursive: true });
      // With cgroup v1, a new cpuset is empty, so no process could run in it.
      for (const file of ["cpuset.cpus", "cpuset.mems"]) {
        if (existsSync(join(parent, file)) && existsSync(join(path, "tasks")))
          await writeFile(join(path, file), readFileSync(join(parent, file)));
      }
      await delegateControllers(parent);
    }
  }
}

/**
 * With cgroup v2, moves the host's processes into a leaf cgroup, so that controllers can be delegated to its siblings.
 */
export async function moveToLeafCgroups(labId: string, host: string): Promise<void> {
  for (const path of hostCgroups(labId, host)) {
    if (controllersOf(path).length === 0) continue;
    const leaf = join(path, "init");
    await mkdir(leaf, { recursive: true });
    for (const pid of readPids(path)) await writeFile(join(leaf, "cgroup.procs"), String(pid));
    await delegateControllers(path);
  }
}

/** Returns the PIDs of all of the host's processes, as seen from outside the host. */
export function processesOf(labId: string, host: string): number[] {
  const pids = new Set<number>();
  for (const path of hostCgroups(labId, host)) for (const pid of pidsBelow(path)) pids.add(pid);
  return [...pids];
}

/** Returns the host's processes that are not in a child cgroup, which excludes containers. */
export function processesOutsideContainers(labId: string, host: string): number[] {
  const pids = processesOf(labId, host);
  const contained = new Set<number>();
  for (const path of hostCgroups(labId, host)) {
    for (const child of subgroups(path))
      if (child !== "init") for (const pid of pidsBelow(join(path, child))) contained.add(pid);
  }
  return pids.filter((pid) => !contained.has(pid));
}

/** Kills all processes in the cgroups of a host or a daemon, and removes the cgroups when they are empty. */
export async function killCgroups(labId: string, name: string): Promise<void> {
  const isEmpty = await waitUntil(
    () => {
      // A process outside this PID namespace is listed as 0, which kill(2) would take for the caller's process group.
      for (const pid of processesOf(labId, name)) if (pid > 0) sendSignal(pid, "SIGKILL");
      // With cgroup v1, a frozen process dies only when it is thawed.
      thawCgroup(cgroupOf(labId, name));
      return processesOf(labId, name).length === 0;
    },
    { timeoutMs: 20_000 },
  );
  if (!isEmpty) throw new Error(`failed to kill all processes of ${name}`);
  await removeCgroups(labId, name);
}

/** Removes the cgroups of one host, or of the whole lab if `host` is omitted. They must be empty. */
export async function removeCgroups(labId: string, host = ""): Promise<void> {
  for (const path of hostCgroups(labId, host)) await removeTree(path);
}

async function removeTree(path: string): Promise<void> {
  if (!existsSync(path)) return;
  for (const child of subgroups(path)) await removeTree(join(path, child));
  await rmdir(path).catch(ignoreErrorCodes("ENOENT"));
}

async function delegateControllers(path: string): Promise<void> {
  for (const controller of controllersOf(path)) {
    // Delegation fails if the cgroup has processes or is threaded. The controller is then unavailable to child cgroups,
    // as it would be outside the lab.
    await writeFile(join(path, "cgroup.subtree_control"), `+${controller}`).catch(() => {});
  }
}

/** Returns an empty list for cgroup v1, and for a hybrid system's v2 hierarchy that has no controllers. */
function controllersOf(path: string): string[] {
  try {
    return readFileSync(join(path, "cgroup.controllers"), "utf8").split(/\s+/).filter(Boolean);
  } catch (error) {
    return noneIfRemoved(error);
  }
}

function pidsBelow(path: string): number[] {
  return [...readPids(path), ...subgroups(path).flatMap((child) => pidsBelow(join(path, child)))];
}

function readPids(path: string): number[] {
  try {
    return readFileSync(join(path, "cgroup.procs"), "utf8").split("\n").filter(Boolean).map(Number);
  } catch (error) {
    return noneIfRemoved(error);
  }
}

function subgroups(path: string): string[] {
  try {
    return readdirSync(path, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => entry.name);
  } catch (error) {
    return noneIfRemoved(error);
  }
}

/**
 * ENODEV means that the cgroup was removed while open. ENOTSUP means that it is threaded, so its parent lists the
 * processes.
 */
function noneIfRemoved(error: unknown): never[] {
  if (hasCode(error, "ENOENT", "ENODEV", "ENOTSUP")) return [];
  throw error;
}
