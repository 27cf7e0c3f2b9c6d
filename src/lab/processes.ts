/**
 * Identifies processes across runs of the `lab` command. PIDs are reused, so a process is identified by its PID, its start
 * time and the machine's boot.
 */
import { readdirSync } from "node:fs";
import { waitUntil } from "#lib/async/wait.ts";
import { bootId } from "#lib/host/pid-file.ts";
import { readStat, sendSignal } from "#lib/host/processes.ts";

export interface ProcessId {
  pid: number;
  /** Clock ticks since boot (proc(5), stat, field 22). */
  startTicks: number;
  /** Absent if an earlier release has recorded the process. */
  bootId?: string;
}

/** Returns undefined if the process does not exist or is a zombie. */
export function identifyProcess(pid: number): ProcessId | undefined {
  const stat = readStat(pid);
  return stat && { pid, startTicks: stat.startTicks, bootId: bootId() };
}

export function isAlive(process: ProcessId | undefined): process is ProcessId {
  if (process === undefined || (process.bootId !== undefined && process.bootId !== bootId())) return false;
  return identifyProcess(process.pid)?.startTicks === process.startTicks;
}

/** Sends the signal unless the process is gone. */
export function signal(target: ProcessId, name: NodeJS.Signals): void {
  if (isAlive(target)) sendSignal(target.pid, name);
}

/** Returns true when the process has exited, or false on timeout. */
export async function waitForExit(target: ProcessId, timeoutMs: number): Promise<boolean> {
  return (await waitUntil(() => !isAlive(target), { timeoutMs })) ?? false;
}

/** Reads the monotonic clock, which all processes on the machine share. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

export function childrenOf(parent: number): ProcessId[] {
  const children: ProcessId[] = [];
  for (const entry of readdirSync("/proc")) {
    const pid = Number(entry);
    if (!Number.isInteger(pid)) continue;
    const stat = readStat(pid);
    if (stat?.parent === parent) children.push({ pid, startTicks: stat.startTicks, bootId: bootId() });
  }
  return children;
}

/** Returns the process name, which has at most 15 characters (proc(5), comm). */
export function programName(pid: number): string {
  return readStat(pid)?.name ?? "";
}
