/**
 * V8 collects garbage when a thread needs room, not when others on the machine might: after its start, and after much
 * work, an idle node would keep 15 MB and more for days.
 */
import { flushCompileCache } from "node:module";
import { performance } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";

const everyMs = 30_000;
/** The share of its time that an idle thread works. */
const idleShare = 0.05;
/** A collection takes 20 to 60 ms: it has to be worth that. */
const worthBytes = 12 << 20;

/** After the last collection. */
let keptBytes = 0;

/** For work that leaves less than is worth a collection, and has promised to leave nothing. */
export function collectWhenNextIdle(): void {
  keptBytes = 0;
}

/** Of the thread that calls, for as long as that runs. Does nothing unless Node was started with --expose-gc. */
export function collectWhenIdle(): void {
  const { gc } = globalThis;
  if (gc === undefined) return;
  let before = performance.eventLoopUtilization();
  setInterval(() => {
    const now = performance.eventLoopUtilization();
    const isIdle = performance.eventLoopUtilization(now, before).utilization < idleShare;
    before = now;
    if (!isIdle || heldBytes() - keptBytes < worthBytes) return;
    // Until it is flushed, Node holds a copy of all that it has read from the compile cache.
    flushCompileCache();
    gc({ type: "major", execution: "sync", flavor: "last-resort" });
    returnFreeMemory();
    keptBytes = heldBytes();
  }, everyMs).unref();
}

/** By itself glibc gives back only what is free at the end of its heap. */
function returnFreeMemory(): void {
  const { dlopen } = process.getBuiltinModule("node:ffi");
  using libc = dlopen(null, { malloc_trim: { arguments: ["uint64"], return: "int32" } });
  libc.functions.malloc_trim(0n);
}

function heldBytes(): number {
  const { total_heap_size: heap, external_memory: external } = getHeapStatistics();
  return heap + external;
}
