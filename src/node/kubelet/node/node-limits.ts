/**
 * Reads the limits of the container in which the node runs. /proc describes the whole machine there, but the root of
 * the cgroup tree is the container's cgroup, which also holds the pods. A machine's own root cgroup has no limits.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readKernelFile } from "#lib/host/kernel-file.ts";
import { containerMemoryBytes } from "#lib/host/memory.ts";
import { parseCpuList } from "#node/config/cpu-list.ts";
import { cpuNanoSeconds, memoryUsage, numberOf } from "../stats/cgroup-usage.ts";
import type { CgroupFiles, MemoryUsage } from "../stats/cgroup-usage.ts";

/** Each limit is Infinity if it is not set. */
export class NodeLimits {
  readonly #root: string;
  readonly #version: 1 | 2;
  readonly #read: CgroupFiles;

  constructor(root = "/sys/fs/cgroup") {
    this.#root = root;
    this.#version = existsSync(join(root, "cgroup.controllers")) ? 2 : 1;
    this.#read = (controller, file) =>
      readKernelFile(join(root, this.#version === 1 ? controller : "", file));
  }

  async memoryBytes(): Promise<number> {
    return containerMemoryBytes(this.#root);
  }

  /** The CPU quota as a number of CPUs, rounded down to thousandths. */
  async cpuQuota(): Promise<number> {
    const [quotaUs = "", periodUs] =
      this.#version === 2
        ? (await this.#read("cpu", "cpu.max")).split(" ")
        : [await this.#read("cpu", "cpu.cfs_quota_us"), await this.#read("cpu", "cpu.cfs_period_us")];
    return Math.floor((limitOf(quotaUs) * 1000) / (Number(periodUs) || 1)) / 1000;
  }

  /** The lower of the quota and the size of the cpuset. */
  async cpuCount(): Promise<number> {
    const file = this.#version === 2 ? "cpuset.cpus.effective" : "cpuset.effective_cpus";
    const cpuset = parseCpuList(await this.#read("cpuset", file));
    return Math.min(await this.cpuQuota(), cpuset?.length || Infinity);
  }

  usedMemory(): Promise<MemoryUsage | undefined> {
    return memoryUsage(this.#version, this.#read);
  }

  /**
   * Like MemAvailable on a machine, this counts the active page cache too. Otherwise a container that has only read
   * many files would evict its pods.
   */
  async reclaimableBytes(): Promise<number> {
    const counts = await this.#read("memory", "memory.stat");
    const keys =
      this.#version === 2
        ? ["active_file", "inactive_file", "slab_reclaimable"]
        : ["total_active_file", "total_inactive_file"];
    return keys.reduce((sum, key) => sum + (numberOf(counts, key) || 0), 0);
  }

  usedCpuNanoSeconds(): Promise<number> {
    return cpuNanoSeconds(this.#version, this.#read);
  }
}

/** An empty value, "max", -1 and 2^63 minus a page all mean unlimited. */
function limitOf(value: string | number): number {
  const limit = Number(value);
  return Number.isSafeInteger(limit) && limit > 0 ? limit : Infinity;
}
