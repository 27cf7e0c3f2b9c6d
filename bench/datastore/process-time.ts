/** Reads a process's CPU time from /proc. CPU time per operation stays nearly constant even on a busy host. */
import { readFileSync, readdirSync } from "node:fs";
import type { Cluster } from "./cluster-interface.ts";

/** Linux reports CPU time in hundredths of a second. */
const tickMs = 10;

/** Returns the cumulative CPU time of a process, or of one of its threads. */
export function cpuMsOf(pid: number, thread?: number): number {
  const [user = 0, system = 0] = ticksOf(`${pid}/${thread === undefined ? "" : `task/${thread}`}`);
  return (user + system) * tickMs;
}

/** Includes the child processes that have exited, such as `nft`. */
export function familyCpuMsOf(pid: number): number {
  return ticksOf(`${pid}`).reduce((sum, ticks) => sum + ticks) * tickMs;
}

/** Returns fields 14 to 17: utime, stime, cutime and cstime. The command name before them may contain spaces. */
function ticksOf(task: string): number[] {
  const stat = readFileSync(`/proc/${task}/stat`, "utf8");
  return stat
    .slice(stat.lastIndexOf(")") + 2)
    .split(" ")
    .slice(11, 15)
    .map(Number);
}

/** Returns the CPU time of the live threads from schedstat, whose nanosecond resolution suits idle processes. */
export function scheduledMsOf(pid: number): number {
  return readdirSync(`/proc/${pid}/task`)
    .map((thread) => Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8")))
    .reduce((sumMs, ns) => sumMs + ns / 1e6, 0);
}

/** Returns the cumulative CPU time of all members. */
export function clusterCpuMs(cluster: Cluster): number {
  let sumMs = 0;
  for (let member = 0; member < cluster.size; member++) sumMs += cpuMsOf(cluster.pid(member));
  return sumMs;
}

export function residentMb(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1] ?? NaN) / 1024;
}
