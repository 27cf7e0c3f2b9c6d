/** Reads the host's identity, capacity and available resources from the kernel and the operating system. */
import { existsSync, readdirSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { arch, cpus, release, totalmem } from "node:os";
import { readConfinement } from "#lib/host/confinement.ts";
import { readKernelFile } from "#lib/host/kernel-file.ts";
import { readHugePages } from "#node/resource-managers/huge-pages.ts";
import type { HugePages } from "#node/resource-managers/huge-pages.ts";
import type { SignalObservations, SignalObservation } from "../plan/pressure.ts";
import { numberOf } from "../stats/cgroup-usage.ts";
import { diskUsage } from "../stats/disks.ts";
import { NodeLimits } from "./node-limits.ts";

export interface Machine {
  /** Fractional in a container with a CPU quota. */
  cpuCount: number;
  memoryBytes: number;
  hugePages: HugePages;
  ephemeralBytes: number;
  machineId: string;
  systemUuid: string;
  bootId: string;
  kernelVersion: string;
  osImage: string;
  architecture: string;
  hasAppArmor: boolean;
  isInUserNamespace: boolean;
}

export async function readMachine(dataDir: string): Promise<Machine> {
  const osRelease = await readKernelFile("/etc/os-release");
  const machineId = (await readKernelFile("/etc/machine-id")).trim();
  return {
    ...(await readCapacity()),
    ephemeralBytes: (await diskUsage(dataDir)).capacityBytes,
    machineId,
    systemUuid: (await readKernelFile("/sys/class/dmi/id/product_uuid")).trim() || machineId,
    bootId: (await readKernelFile("/proc/sys/kernel/random/boot_id")).trim(),
    kernelVersion: release(),
    osImage: /^PRETTY_NAME="?([^"\n]*)"?$/m.exec(osRelease)?.[1] ?? "Linux",
    architecture: arch() === "x64" ? "amd64" : arch(),
    isInUserNamespace: (await readConfinement()).isInUserNamespace,
    hasAppArmor:
      existsSync("/sys/kernel/security/apparmor") &&
      (await readKernelFile("/sys/module/apparmor/parameters/enabled")).startsWith("Y"),
  };
}

/** Returns the machine's capacity, or the limits of the node's container if they are lower. */
export async function readCapacity(
  limits = new NodeLimits(),
): Promise<Pick<Machine, "cpuCount" | "memoryBytes" | "hugePages">> {
  const hugePages = readHugePages();
  // The capacity includes huge pages, but a memory limit does not.
  const hugeBytes = Object.values(hugePages).reduce((sum, each) => sum + each, 0);
  return {
    cpuCount: Math.min(cpus().length, await limits.cpuCount()),
    memoryBytes: Math.min(totalmem(), (await limits.memoryBytes()) + hugeBytes),
    hugePages,
  };
}

/** Returns the CPU time of the node's container if its CPUs are limited, and otherwise that of the machine. */
export async function readCpuNanoSeconds(limits = new NodeLimits()): Promise<number> {
  const all = cpus();
  if ((await limits.cpuCount()) < all.length) return limits.usedCpuNanoSeconds();
  return all.reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0) * 1_000_000;
}

/** Returns the CPUs' thermal throttling directories, whose counters reveal the activity of other containers. */
export function thermalThrottlePaths(directory = "/sys/devices/system/cpu"): string[] {
  return (existsSync(directory) ? readdirSync(directory) : [])
    .filter((name) => /^cpu\d+$/.test(name))
    .map((name) => `${directory}/${name}/thermal_throttle`)
    .filter((path) => existsSync(path));
}

export async function readSignals(dataDir: string): Promise<SignalObservations> {
  const { availableBytes, memoryBytes } = await readMemory();
  return {
    "memory.available": { available: availableBytes, capacity: memoryBytes },
    ...(await readDiskSignals("nodefs", dataDir)),
    "pid.available": await readPidAvailability(),
  };
}

export async function readDiskSignals(name: "nodefs" | "imagefs", path: string): Promise<SignalObservations> {
  const disk = await diskUsage(path);
  return {
    [`${name}.available`]: { available: disk.availableBytes, capacity: disk.capacityBytes },
    [`${name}.inodesFree`]: { available: disk.inodesFree, capacity: disk.inodes },
  };
}

type Memory = Record<
  "memoryBytes" | "availableBytes" | "freeBytes" | "anonymousBytes" | "swapBytes" | "freeSwapBytes",
  number
>;

/** In a container with a memory limit, describes the container. Swap is always the machine's. */
export async function readMemory(limits = new NodeLimits()): Promise<Memory> {
  const [machine, limitBytes] = await Promise.all([readMachineMemory(), limits.memoryBytes()]);
  const used = limitBytes < machine.memoryBytes && (await limits.usedMemory());
  if (!used) return machine;
  const freeBytes = Math.max(0, limitBytes - used.usageBytes);
  return {
    ...machine,
    memoryBytes: limitBytes,
    // The machine can run out of memory before the container reaches its limit.
    availableBytes: Math.min(machine.availableBytes, freeBytes + (await limits.reclaimableBytes())),
    freeBytes,
    anonymousBytes: used.rssBytes,
  };
}

async function readMachineMemory(): Promise<Memory> {
  const text = await readFile("/proc/meminfo", "utf8");
  const bytesOf = (name: string) => (numberOf(text, name) || 0) * 1024;
  return {
    memoryBytes: bytesOf("MemTotal"),
    availableBytes: bytesOf("MemAvailable"),
    freeBytes: bytesOf("MemFree"),
    anonymousBytes: bytesOf("AnonPages"),
    swapBytes: bytesOf("SwapTotal"),
    freeSwapBytes: bytesOf("SwapFree"),
  };
}

/** Counts threads, because each thread uses a PID. */
export async function readPidAvailability(): Promise<SignalObservation> {
  const limit = async (name: string) => Number(await readKernelFile(`/proc/sys/kernel/${name}`)) || Infinity;
  const capacity = Math.min(await limit("pid_max"), await limit("threads-max"), 2 ** 22);
  const tasks = Number(/\/(\d+) /.exec(await readKernelFile("/proc/loadavg"))?.[1] ?? 0);
  return { available: capacity - tasks, capacity };
}
