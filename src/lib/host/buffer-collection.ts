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
/** Both grow during a long transfer, which would otherwise spend a third of its time on major collections. */
const maxScale = 4;
const bytesPerScale = 64 << 20;
const transferPauseMs = 1000;

let countedBytes = 0;
/** What has been counted since the last pause. */
let transferBytes = 0;
let collectedMs = 0;
let scale = 1;
/** The smallest size of all buffers since the last forced major collection. */
let baselineBytes = Infinity;

/** Reports a value that the calling thread is copying. Does nothing unless Node was started with --expose-gc. */
export function collectAfterLargeValue(sizeBytes: number): void {
  if (sizeBytes < largeValueBytes || countedBytes >= scale * stepBytes) return;
  countedBytes += sizeBytes;
  if (countedBytes >= scale * stepBytes) setImmediate(collect).unref();
}

function collect(): void {
  const nowMs = performance.now();
  transferBytes = countedBytes + (nowMs - collectedMs < transferPauseMs ? transferBytes : 0);
  scale = Math.min(Math.ceil(transferBytes / bytesPerScale), maxScale);
  countedBytes = 0;
  collectedMs = nowMs;
  const { gc } = globalThis;
  if (gc === undefined) return;
  // V8 frees buffers in the background, so this returns those of the previous collection.
  returnFreeMemory();
  gc({ type: "minor" });
  const { external_memory: bufferBytes, used_heap_size: heapBytes } = getHeapStatistics();
  baselineBytes = Math.min(baselineBytes, bufferBytes);
  // The time of a major collection grows with the heap, so a large heap is collected less often.
  if (bufferBytes - baselineBytes < Math.max(scale * minGrowthBytes, heapBytes / 2)) return;
  gc();
  baselineBytes = Infinity;
}
