/** Facts about the machine that this node runs on, read from the kernel and the operating system. */
import { existsSync } from "node:fs";
import { readFile, statfs } from "node:fs/promises";
import { arch, cpus, release, totalmem } from "node:os";
import type { Supplies } from "../plan/pressure.ts";

export interface Machine {
  cpuCount: number;
  memoryBytes: number;
  ephemeralBytes: number;
  machineId: string;
  systemUuid: string;
  bootId: string;
  kernelVersion: string;
  osImage: string;
  architecture: string;
  hasAppArmor: boolean;
}

export async function readMachine(dataDir: string): Promise<Machine> {
  const osRelease = await readText("/etc/os-release");
  const disk = await statfs(dataDir);
  const machineId = (await readText("/etc/machine-id")).trim();
  return {
    cpuCount: cpus().length,
    memoryBytes: totalmem(),
    ephemeralBytes: disk.blocks * disk.bsize,
    machineId,
    systemUuid: (await readText("/sys/class/dmi/id/product_uuid")).trim() || machineId,
    bootId: (await readText("/proc/sys/kernel/random/boot_id")).trim(),
    kernelVersion: release(),
    osImage: /^PRETTY_NAME="?([^"\n]*)"?$/m.exec(osRelease)?.[1] ?? "Linux",
    architecture: arch() === "x64" ? "amd64" : arch(),
    hasAppArmor:
      existsSync("/sys/kernel/security/apparmor") &&
      (await readText("/sys/module/apparmor/parameters/enabled")).startsWith("Y"),
  };
}

export async function readSupplies(dataDir: string): Promise<Supplies> {
  const memory = await readText("/proc/meminfo");
  const bytesOf = (name: string) =>
    Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(memory)?.[1] ?? 0) * 1024;
  const disk = await statfs(dataDir);
  const load = await readText("/proc/loadavg");
  const tasks = Number(/\/(\d+) /.exec(load)?.[1] ?? 0);
  const limit = Number((await readText("/proc/sys/kernel/pid_max")).trim() || 32768);
  return {
    "memory.available": { available: bytesOf("MemAvailable"), capacity: bytesOf("MemTotal") },
    "nodefs.available": { available: disk.bavail * disk.bsize, capacity: disk.blocks * disk.bsize },
    "nodefs.inodesFree": { available: disk.ffree, capacity: disk.files },
    "pid.available": { available: limit - tasks, capacity: limit },
  };
}

/** Empty when the file can't be read: on some machines these files don't exist. */
async function readText(path: string): Promise<string> {
  return readFile(path, "utf8").catch(() => "");
}
