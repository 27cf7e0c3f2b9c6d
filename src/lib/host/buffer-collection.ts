/**
 * Forces garbage collection in a thread that works on large values. Buffers are outside V8's heap, and V8 lets about
 * 64 MB of dead ones accumulate in each thread. A few objects of 1 MB, each copied several times, reach that amount.
 */
import { getHeapStatistics } from "node:v8";
import { returnFreeMemory } from "./malloc.ts";

/** Work on smaller values allocates enough on the heap to cause collections by itself. */
const largeValueBytes = 256 << 10;
/** A minor collection follows each time that this much has been counted. */
const stepBytes = 1 << 20;
const minGrowthBytes = 12 << 20;

let countedBytes = 0;
/** The smallest size of all buffers since the last forced major collection. */
let baselineBytes = Infinity;

/** Reports a value that the calling thread is copying. Does nothing unless Node was started with --expose-gc. */
export function collectAfterLargeValue(sizeBytes: number): void {
  if (sizeBytes < largeValueBytes || countedBytes >= stepBytes) return;
  countedBytes += sizeBytes;
  if (countedBytes >= stepBytes) setImmediate(collect).unref();
}

function collect(): void {
  countedBytes = 0;
  const { gc } = globalThis;
  if (gc === undefined) return;
  // V8 frees buffers in the background, so this returns those of the previous collection.
  returnFreeMemory();
  gc({ type: "minor" });
  const { external_memory: bufferBytes, used_heap_size: heapBytes } = getHeapStatistics();
  baselineBytes = Math.min(baselineBytes, bufferBytes);
  // The time of a major collection grows with the heap, so a large heap is collected less often.
  if (bufferBytes - baselineBytes < Math.max(minGrowthBytes, heapBytes / 2)) return;
  gc();
  baselineBytes = Infinity;
}
