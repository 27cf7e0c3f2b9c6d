/** Decides whether a disk is too slow for the datastore. */
import type { Problem } from "./problem.ts";

/** Hard disks and idle SD cards stay well below this. Above it, the datastore extends its election timeout. */
const slowFlushMs = 250;

/** `flushMs` is the median of several flushes. */
export function slowDiskProblem(nodeName: string, flushMs: number): Problem | undefined {
  if (flushMs < slowFlushMs) return undefined;
  return {
    severity: "failure",
    title: "The disk is slow",
    cause: `node ${nodeName} has a slow disk: a flush takes ${Math.round(flushMs)} ms, which delays writes and failover`,
    nextStep: "reduce other load on the disk, or move the data directory to an SSD",
  };
}

/** Returns "cause; next step" for each member with a slow disk. */
export function slowDiskWarnings(members: readonly { name: string; flushMs?: number }[]): string[] {
  return members
    .flatMap(({ name, flushMs = 0 }) => slowDiskProblem(name, flushMs) ?? [])
    .map(({ cause, nextStep }) => `${cause}; ${nextStep}`);
}
