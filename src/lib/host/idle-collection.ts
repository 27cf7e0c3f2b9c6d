/**
 * Forces garbage collection in idle threads. V8 collects only when the thread itself needs memory, so after startup or
 * heavy load an idle node would otherwise keep 15 MB or more of garbage for days.
 */
import { flushCompileCache } from "node:module";
import { performance } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";
import { CollectionSchedule, sampleIntervalMs } from "./collection-schedule.ts";
import { returnFreeMemory } from "./malloc.ts";

/** The memory in use after the last collection. */
let baselineBytes = 0;

/** Forces the next idle collection, for callers that must release memory even if it is below the usual threshold. */
export function collectWhenNextIdle(): void {
  baselineBytes = 0;
}

/**
 * Applies to the calling thread for as long as it runs. `releaseCaches` is called before each collection. Does nothing
 * unless Node was started with --expose-gc.
 */
export function collectWhenIdle(releaseCaches?: () => void): void {
  const { gc } = globalThis;
  if (gc === undefined) return;
  const schedule = new CollectionSchedule();
  let loopBefore = performance.eventLoopUtilization();
  let cpuBefore = process.threadCpuUsage();
  setInterval(() => {
    const { utilization } = performance.eventLoopUtilization(loopBefore);
    const { user, system } = process.threadCpuUsage(cpuBefore);
    loopBefore = performance.eventLoopUtilization();
    cpuBefore = process.threadCpuUsage();
    const cpuShare = (user + system) / 1000 / sampleIntervalMs;
    if (!schedule.isDue({ cpuShare, utilization, grownBytes: usedBytes() - baselineBytes })) return;
    releaseCaches?.();
    // Node keeps a copy of everything it has read from the compile cache until the cache is flushed.
    flushCompileCache();
    gc({ type: "major", execution: "sync", flavor: "last-resort" });
    returnFreeMemory();
    baselineBytes = usedBytes();
  }, sampleIntervalMs).unref();
}

function usedBytes(): number {
  const { total_heap_size: heap, external_memory: external } = getHeapStatistics();
  return heap + external;
}
