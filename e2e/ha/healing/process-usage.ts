/** Measures the memory and CPU time of the Trivet processes on the test host, including those that exit meanwhile. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { hasCode } from "#lib/base/errors.ts";

interface Usage {
  wallSeconds: number;
  cpuSeconds: number;
  /** The highest resident memory of any one process. */
  peakMegabytes: number;
  /** The machine's load average at the end. */
  load: number;
}

const sampleIntervalMs = 500;

export async function measureUsage(work: () => Promise<unknown>): Promise<Usage> {
  const startedMs = performance.now();
  const before = sample(true);
  const latest = new Map(before);
  const update = (): void => sample(false).forEach((usage, pid) => latest.set(pid, usage));
  const timer = setInterval(update, sampleIntervalMs);
  await work().finally(() => clearInterval(timer));
  update();
  const ticks = latest
    .entries()
    .reduce((sum, [pid, each]) => sum + each.ticks - (before.get(pid)?.ticks ?? 0), 0);
  return {
    wallSeconds: Math.round((performance.now() - startedMs) / 1000),
    cpuSeconds: Math.round(ticks / 100),
    peakMegabytes: Math.round(
      Math.max(...latest.values().map(({ peakKibibytes }) => peakKibibytes)) * 0.001024,
    ),
    load: loadavg()[0]!,
  };
}

function sample(resetsPeaks: boolean): Map<string, { ticks: number; peakKibibytes: number }> {
  const found = new Map<string, { ticks: number; peakKibibytes: number }>();
  for (const pid of readdirSync("/proc").filter(
    (name) => /^\d+$/.test(name) && Number(name) !== process.pid,
  )) {
    const read = (file: string): string => readFileSync(`/proc/${pid}/${file}`, "utf8");
    try {
      if (!read("cmdline").includes("trivet")) continue;
      if (resetsPeaks) writeFileSync(`/proc/${pid}/clear_refs`, "5");
      const [userTicks, systemTicks] = read("stat").split(") ").at(-1)!.split(" ").slice(11, 13);
      const peakKibibytes = Number(/^VmHWM:\s+(\d+)/m.exec(read("status"))?.[1] ?? 0);
      if (peakKibibytes > 0)
        found.set(pid, { ticks: Number(userTicks) + Number(systemTicks), peakKibibytes });
    } catch (error) {
      if (!hasCode(error, "ENOENT", "ESRCH")) throw error;
    }
  }
  return found;
}
