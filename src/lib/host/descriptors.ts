/** Detects that the process is about to run out of file descriptors, and keeps some for work that must not fail. */
import { closeSync, openSync, readFileSync } from "node:fs";
import { devNull } from "node:os";
import { isMainThread } from "node:worker_threads";
import { hasCode } from "#lib/base/errors.ts";

export const noDescriptorCodes = ["EMFILE", "ENFILE"];
const reserveSize = 8;
const retryMs = 100;
/** SQLITE_CANTOPEN, which does not tell its cause. */
const sqliteCannotOpen = 14;

/** Undefined unless this thread holds a reserve. */
let reserve: number[] | undefined;

/** Whether all descriptors are in use, except at most the last `count` below the limit. Always false without /proc. */
export function isShortOfDescriptors(count: number): boolean {
  let descriptor: number | undefined;
  try {
    // The kernel assigns the lowest free number.
    descriptor = openSync("/proc/self/limits", "r");
    return descriptor + count >= descriptorLimit(descriptor);
  } catch (error) {
    return hasCode(error, ...noDescriptorCodes);
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

export function descriptorLimit(limitsFile: string | number = "/proc/self/limits"): number {
  return Number(/^Max open files\s+(\d+)/m.exec(readFileSync(limitsFile, "utf8"))?.[1] ?? Infinity);
}

/** Applies to the calling thread for as long as it runs. */
export function holdDescriptorReserve(): void {
  refill((reserve ??= []));
}

/**
 * Repeats `open` with descriptors from this thread's reserve, if it has one. When the reserve is used up, a worker thread
 * blocks until a descriptor is free, as it would on a slow disk. The main thread throws, because only it can free one.
 */
export function withDescriptorReserve<T>(open: () => T): T {
  if (reserve === undefined) return open();
  try {
    for (;;)
      try {
        return open();
      } catch (error) {
        const isCertain = hasCode(error, ...noDescriptorCodes);
        if (!isCertain && (((error as { errcode?: number }).errcode ?? 0) & 0xff) !== sqliteCannotOpen)
          throw error;
        if (reserve.length > 0) closeSync(reserve.pop()!);
        else if (isMainThread || (!isCertain && refill(reserve))) throw error;
        else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, retryMs);
      }
  } finally {
    refill(reserve);
  }
}

/** Returns false if too few descriptors are free. */
function refill(descriptors: number[]): boolean {
  try {
    while (descriptors.length < reserveSize) descriptors.push(openSync(devNull, "r"));
    return true;
  } catch (error) {
    if (!hasCode(error, ...noDescriptorCodes)) throw error;
    return false;
  }
}
