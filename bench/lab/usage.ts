/** Measures Trivet's processes on all hosts of a lab during one step, including commands and child processes. */
import { readlinkSync, writeFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { processesOf } from "#lab/cgroups.ts";
import type { Lab } from "#lab/lab.ts";
import { hasCode } from "#lib/base/errors.ts";
import { peakResidentMb } from "../datastore/process-memory.ts";
import { cpuMsOf } from "../datastore/process-time.ts";

export interface Usage {
  wallMs: number;
  /** The sum of all processes, including the work that follows the step, such as the controllers' lists. */
  cpuMs: number;
  /** The highest resident memory of any one process, in the same period as `cpuMs`. */
  peakMb: number;
}

const sampleMs = 100;
/** The work has ended when the processes have used no more than `idleCpuMs` for each host in this time. */
const settleMs = 1500;
const idleCpuMs = 100;

export async function measureUsage(lab: Lab, work: () => Promise<unknown>): Promise<Usage> {
  const before = new Map<number, number>();
  const latest = new Map<number, number>();
  let peakMb = 0;
  forEachProcess(lab, (pid) => {
    // This resets the peak.
    writeFileSync(`/proc/${pid}/clear_refs`, "5");
    before.set(pid, cpuMsOf(pid));
  });
  const sampler = setInterval(() => {
    forEachProcess(lab, (pid) => {
      latest.set(pid, cpuMsOf(pid));
      peakMb = Math.max(peakMb, peakResidentMb(pid) || 0);
    });
  }, sampleMs);
  const usedMs = () =>
    latest.entries().reduce((sum, [pid, cpuMs]) => sum + cpuMs - (before.get(pid) ?? 0), 0);
  try {
    const startMs = performance.now();
    await work();
    const wallMs = performance.now() - startMs;
    let cpuMs: number;
    do {
      cpuMs = usedMs();
      await delay(settleMs);
    } while (usedMs() - cpuMs > idleCpuMs * lab.hosts.length);
    return { wallMs, cpuMs: usedMs(), peakMb };
  } finally {
    clearInterval(sampler);
  }
}

function forEachProcess(lab: Lab, visit: (pid: number) => void): void {
  for (const pid of lab.hosts.flatMap(({ name }) => processesOf(lab.id, name))) {
    try {
      if (readlinkSync(`/proc/${pid}/exe`).endsWith("/node")) visit(pid);
    } catch (error) {
      if (!hasCode(error, "ENOENT", "ESRCH")) throw error;
    }
  }
}
