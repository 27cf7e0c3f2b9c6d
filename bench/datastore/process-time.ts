/** How much processor time a process has used: what an operation costs stays nearly the same on a busy machine. */
import { readFileSync, readdirSync } from "node:fs";
import type { Cluster } from "./side.ts";

/** As Linux tells it: hundredths of a second. */
const tickMs = 10;

/** Of the process since its start, or of one of its threads. */
export function processorMsOf(pid: number, thread?: number): number {
  const stat = readFileSync(`/proc/${pid}/${thread === undefined ? "" : `task/${thread}/`}stat`, "utf8");
  // The name before them may have spaces. The 14th and 15th: in the program, and in the kernel for it.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) * tickMs;
}

/** Of the process's living threads, as the scheduler counts it: to the nanosecond, which an idle process needs. */
export function scheduledMsOf(pid: number): number {
  return readdirSync(`/proc/${pid}/task`)
    .map((thread) => Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8")))
    .reduce((sumMs, ns) => sumMs + ns / 1e6, 0);
}

/** Of all members together, since their start. */
export function processorMs(cluster: Cluster): number {
  let sumMs = 0;
  for (let member = 0; member < cluster.size; member++) sumMs += processorMsOf(cluster.pid(member));
  return sumMs;
}

export function residentMb(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1] ?? NaN) / 1024;
}
