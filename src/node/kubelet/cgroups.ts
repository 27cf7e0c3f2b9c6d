/**
 * Manages pod and QoS cgroups in upstream's layout: sets each pod's limits and the CPU weights of the QoS classes.
 * Supports cgroup v1 (one hierarchy per controller) and v2 (unified). The runtime manages the containers' cgroups.
 */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { mkdir, readFile, readdir, rmdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { podControllers } from "#lib/host/cgroups.ts";
import { sendSignal } from "#lib/host/processes.ts";
import type { HugePageLimit } from "#node/resource-managers/huge-pages.ts";
import { qosClassOf } from "#kube/kinds/core/pod-requests.ts";
import { readKernelFile } from "#lib/host/kernel-file.ts";
import { NodeLimits } from "./node/node-limits.ts";
import type { Pod } from "./types.ts";
import { totalRequested } from "./plan/admission.ts";
import type { PodRequests } from "./plan/admission.ts";
import { cpuShares, cpuWeight, defaultCpuPeriodUs, podLimits } from "./plan/resources.ts";
import type { CgroupLimits } from "./plan/resources.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { hasCode, ignoreErrorCodes } from "#lib/base/errors.ts";
import type { CgroupFiles } from "./stats/cgroup-usage.ts";

/** The parent cgroup of all pods on a node. */
export const podsCgroup = "/kubepods";

const qosDirectories = ["", "burstable", "besteffort"];
/** The cgroup for the processes of a container in which the node runs. Docker in Docker uses the same name. */
const initCgroup = "init";
const maxVacateAttempts = 20;

/** Omitted fields are left unchanged. A limit of zero or less means unlimited. */
export interface CgroupResources {
  cpuShares?: number;
  memoryBytes?: number;
  pids?: number;
}

export class Cgroups {
  readonly version: 1 | 2;
  readonly parent: string;
  #root: string;
  #weightLock = new Semaphore(1);
  #pendingRequests: readonly PodRequests[] | undefined;

  /** @param parent absolute path within the cgroup tree, normally `podsCgroup`. */
  constructor(parent: string, root = "/sys/fs/cgroup") {
    this.#root = root;
    this.parent = parent;
    this.version = existsSync(join(root, "cgroup.controllers")) ? 2 : 1;
  }

  /** Returns the pod's cgroup path in the form that the runtime expects. */
  podPath(pod: Pod): string {
    const qos = qosClassOf(pod);
    const qosDirectory = qos === "Guaranteed" ? "" : `/${qos.toLowerCase()}`;
    return `${this.parent}${qosDirectory}/pod${pod.metadata.uid}`;
  }

  /** Returns the PIDs in the container or sandbox `id`, or an empty list if it has exited. */
  async processes(pod: Pod, id: string): Promise<number[]> {
    const text = await this.filesOf(pod, id)("memory", "cgroup.procs");
    return text.split("\n").filter(Boolean).map(Number);
  }

  /** Returns a reader for the cgroup files of the pod or, if `id` is given, of that container or sandbox. */
  filesOf(pod: Pod, id = ""): CgroupFiles {
    return this.files(join(this.podPath(pod), id));
  }

  files(path: string): CgroupFiles {
    return (controller, file) =>
      readKernelFile(join(this.#root, this.#controllerPath(controller, path), file));
  }

  /** A separate swap limit requires cgroup v2 with swap accounting enabled. */
  async canLimitSwap(): Promise<boolean> {
    return this.version === 2 && (await this.files(this.parent)("memory", "memory.swap.max")) !== "";
  }

  /**
   * Sends SIGKILL to all processes of a pod and returns their count. Synchronous, so that a busy thread pool cannot
   * delay it.
   */
  kill(uid: string): number {
    return killBelow(this.#podDirectories(this.version === 2 ? this.#root : join(this.#root, "memory"), uid));
  }

  /** Creates the pod's cgroup and sets its limits. Idempotent. */
  async create(pod: Pod, pids = -1, cpuPeriodUs = defaultCpuPeriodUs): Promise<void> {
    await this.limit(pod, podLimits(pod.spec, cpuPeriodUs), cpuPeriodUs);
    if (pids > 0) await this.setResources(this.podPath(pod), { pids }, "make");
  }

  /** Does nothing if the hugetlb controller is unavailable. */
  async limitHugePages(pod: Pod, limits: readonly HugePageLimit[]): Promise<void> {
    if (limits.length === 0) return;
    const [path, isV2] = [this.podPath(pod), this.version === 2];
    const present = isV2
      ? (await readFile(join(this.#root, "cgroup.controllers"), "utf8")).split(/\s/)
      : await readdir(this.#root);
    if (!present.includes("hugetlb")) return;
    if (isV2) await this.#enableControllers(path, ["hugetlb"]);
    else await mkdir(join(this.#root, "hugetlb", path), { recursive: true });
    for (const { pageSize, limit } of limits)
      await this.#write(
        this.#controllerPath("hugetlb", path),
        `hugetlb.${pageSize}.${isV2 ? "max" : "limit_in_bytes"}`,
        limit,
      );
  }

  /** Sets limits on any cgroup. Rejects with ENOENT if the cgroup does not exist, unless `ifMissing` is set. */
  async setResources(
    path: string,
    { cpuShares: shares, memoryBytes, pids }: CgroupResources,
    ifMissing?: "make",
  ): Promise<void> {
    const isV2 = this.version === 2;
    const limit = (value: number | undefined, unlimited: string) =>
      value === undefined || value > 0 ? value : unlimited;
    const values = [
      ["cpu", isV2 ? "cpu.weight" : "cpu.shares", isV2 && shares ? cpuWeight(shares) : shares],
      ["memory", isV2 ? "memory.max" : "memory.limit_in_bytes", limit(memoryBytes, isV2 ? "max" : "-1")],
      ["pids", "pids.max", limit(pids, "max")],
    ] as const;
    if (ifMissing && isV2) await this.#enableControllers(path);
    for (const [controller, file, value] of values) {
      if (value === undefined) continue;
      if (ifMissing)
        await mkdir(join(this.#root, this.#controllerPath(controller, path)), { recursive: true });
      await this.#write(this.#controllerPath(controller, path), file, value);
    }
  }

  /** Reads the current limits of the pod's cgroup. */
  async limitsOf(pod: Pod): Promise<Omit<CgroupLimits, "cpuShares">> {
    const path = this.podPath(pod);
    const [cpu, memory] =
      this.version === 2 ? ["cpu.max", "memory.max"] : ["cpu.cfs_quota_us", "memory.limit_in_bytes"];
    return {
      cpuQuotaUs: await this.#read("cpu", path, cpu),
      memoryLimitBytes: await this.#read("memory", path, memory),
    };
  }

  /** Returns the memory usage of the pod, or of the container `id`, including the page cache. Undefined if unknown. */
  usedMemoryBytes(pod: Pod, id = ""): Promise<number | undefined> {
    const file = this.version === 2 ? "memory.current" : "memory.usage_in_bytes";
    return this.#read("memory", join(this.podPath(pod), id), file);
  }

  /** Returns the number of processes and threads in the pod. */
  async taskCount(pod: Pod): Promise<number> {
    return (await this.#read("pids", this.podPath(pod), "pids.current")) ?? 0;
  }

  /** Like `create`, but with explicit limits. Never removes a limit, because a resize cannot remove one. */
  async limit(
    pod: Pod,
    { cpuShares: shares, cpuQuotaUs, memoryLimitBytes }: CgroupLimits,
    cpuPeriodUs = defaultCpuPeriodUs,
  ): Promise<void> {
    const path = this.podPath(pod);
    await this.#createWithShares(path, shares);
    if (this.version === 2) {
      if (cpuQuotaUs !== undefined) await this.#write(path, "cpu.max", `${cpuQuotaUs} ${cpuPeriodUs}`);
      if (memoryLimitBytes !== undefined) await this.#write(path, "memory.max", memoryLimitBytes);
      return;
    }
    await mkdir(join(this.#root, "memory", path), { recursive: true });
    if (cpuQuotaUs !== undefined) {
      await this.#write(`cpu${path}`, "cpu.cfs_period_us", cpuPeriodUs);
      await this.#write(
        `cpu${path}`,
        "cpu.cfs_quota_us",
        Math.min(cpuQuotaUs, await this.maxCpuQuotaUs(cpuPeriodUs)),
      );
    }
    if (memoryLimitBytes !== undefined)
      await this.#write(`memory${path}`, "memory.limit_in_bytes", memoryLimitBytes);
  }

  /** cgroup v1 rejects a quota above that of the container in which the node runs. Infinity if any quota is accepted. */
  async maxCpuQuotaUs(cpuPeriodUs: number): Promise<number> {
    if (this.version === 2 || cpuPeriodUs === 0) return Infinity;
    return Math.floor((await new NodeLimits(this.#root).cpuQuota()) * cpuPeriodUs);
  }

  /**
   * Sets CPU weights: the parent cgroup's from the allocatable CPUs, Burstable's from its pods' requests, and
   * BestEffort's to the kernel's minimum. Both QoS cgroups compete with each Guaranteed pod. If calls queue up, only
   * the last one takes effect.
   */
  setQosWeights(cpuCount: number, podRequests: readonly PodRequests[]): Promise<void> {
    this.#pendingRequests = podRequests;
    return this.#weightLock.use(async () => {
      if (!this.#pendingRequests) return;
      await this.#createWithShares(this.parent, cpuShares(cpuCount * 1000));
      await this.#createWithShares(`${this.parent}/besteffort`, cpuShares(0));
      const burstable = this.#pendingRequests.filter(({ qos }) => qos === "Burstable");
      this.#pendingRequests = undefined;
      await this.#createWithShares(`${this.parent}/burstable`, cpuShares(totalRequested(burstable, "cpu")));
    });
  }

  /**
   * Removes the cgroups of a stopped pod, and kills the processes that the runtime no longer tracks, which happens if it
   * dies while starting a sandbox. On cgroup v1, such a process may have joined only some hierarchies. Resolves with
   * false if a cgroup is still in use.
   */
  async destroy(uid: string): Promise<boolean> {
    const paths = (await this.#hierarchies()).flatMap((tree) => this.#podDirectories(tree, uid));
    const existing = (): string[] => paths.filter((path) => existsSync(path));
    const attempt = async (): Promise<boolean> => {
      for (const path of existing()) await removeTree(path);
      const busy = existing();
      killBelow(busy);
      return busy.length === 0;
    };
    return (await waitUntil(attempt, { timeoutMs: 1_000, intervalMs: 20 })) ?? false;
  }

  /** Removes all of the kubelet's cgroups that contain no processes. */
  async removeAll(): Promise<void> {
    for (const tree of await this.#hierarchies()) await removeTree(join(tree, this.parent));
  }

  /** Returns the pod's directory for each QoS class. */
  #podDirectories(tree: string, uid: string): string[] {
    return qosDirectories.map((qosDirectory) => join(tree, this.parent, qosDirectory, `pod${uid}`));
  }

  async #hierarchies(): Promise<string[]> {
    if (this.version === 2) return [this.#root];
    const names = await readdir(this.#root);
    return names.map((name) => join(this.#root, name));
  }

  async #createWithShares(path: string, shares: number): Promise<void> {
    if (this.version === 2) {
      await this.#enableControllers(path);
      await this.#write(path, "cpu.weight", cpuWeight(shares));
    } else {
      await mkdir(join(this.#root, "cpu", path), { recursive: true });
      await this.#write(`cpu${path}`, "cpu.shares", shares);
    }
  }

  /**
   * On cgroup v2, a controller is available only if every ancestor enables it for its children. The leaf enables the
   * controllers too, so that the kernel does not let systemd disable them at the root when no unit uses them.
   */
  async #enableControllers(path: string, controllers = podControllers): Promise<void> {
    const available = (await readFile(join(this.#root, "cgroup.controllers"), "utf8")).split(/\s/);
    const missing = controllers.find((each) => !available.includes(each));
    if (missing)
      throw new Error(
        `the cgroup v2 ${missing} controller is disabled: check cgroup_disable and cgroup_enable on the kernel command line`,
      );
    await mkdir(join(this.#root, path), { recursive: true });
    const change = controllers.map((each) => `+${each}`).join(" ");
    await this.#enableAtRoot(change);
    let current = "";
    for (const step of path.split("/").filter(Boolean)) {
      current = join(current, step);
      await this.#write(current, "cgroup.subtree_control", change);
    }
  }

  /**
   * Only the machine's root cgroup may both contain processes and enable controllers. In a cgroup namespace, the root
   * is an ordinary cgroup, so its processes are moved to a child. They can fork meanwhile, which needs another attempt.
   */
  async #enableAtRoot(change: string): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#write("", "cgroup.subtree_control", change);
      } catch (cause) {
        if (!hasCode(cause, "EBUSY")) throw cause;
        if (attempt === maxVacateAttempts)
          throw new Error(
            `failed to enable cgroup controllers: ${this.#root} contains processes that cannot be moved to a child cgroup`,
            { cause },
          );
      }
      await mkdir(join(this.#root, initCgroup), { recursive: true });
      // A process of another PID namespace is listed as 0.
      for (const pid of processesIn(this.#root).filter((each) => each > 0))
        await this.#write(initCgroup, "cgroup.procs", pid).catch(ignoreErrorCodes("ESRCH"));
    }
  }

  /** Returns undefined for a missing file, and for "max", -1 and 2^63 minus a page, which all mean unlimited. */
  async #read(controller: string, path: string, file: string): Promise<number | undefined> {
    const filePath = join(this.#root, this.#controllerPath(controller, path), file);
    const value = parseInt((await readFile(filePath, "utf8").catch(ignoreErrorCodes("ENOENT"))) ?? "");
    return Number.isSafeInteger(value) && value >= 0 ? value : undefined;
  }

  #controllerPath(controller: string, path: string): string {
    return this.version === 2 ? path : join(controller, path);
  }

  #write(path: string, file: string, value: string | number): Promise<void> {
    return writeFile(join(this.#root, path, file), String(value));
  }
}

function killBelow(paths: readonly string[]): number {
  const pids = paths.flatMap(processesBelow);
  // A process of another PID namespace is listed as 0.
  for (const pid of pids) if (pid > 0) sendSignal(pid, "SIGKILL");
  return pids.length;
}

function processesIn(path: string): number[] {
  return readFileSync(join(path, "cgroup.procs"), "utf8").split("\n").filter(Boolean).map(Number);
}

function processesBelow(path: string): number[] {
  try {
    const own = processesIn(path);
    const children = readdirSync(path, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    return [...own, ...children.flatMap(({ name }) => processesBelow(join(path, name)))];
  } catch (error) {
    // The cgroup was removed, or it is a threaded cgroup, whose processes are listed by its parent.
    if (hasCode(error, "ENOENT", "ENODEV", "ENOTSUP")) return [];
    throw error;
  }
}

/** Cgroups can be removed only with rmdir, leaves first. Skips cgroups that still contain a process. */
async function removeTree(path: string): Promise<void> {
  const entries = await readdir(path, { withFileTypes: true }).catch(
    ignoreErrorCodes("ENOENT", "ENODEV", "ENOTDIR"),
  );
  if (entries === undefined) return;
  for (const entry of entries) if (entry.isDirectory()) await removeTree(join(path, entry.name));
  await rmdir(path).catch(ignoreErrorCodes("ENOENT", "EBUSY"));
}
