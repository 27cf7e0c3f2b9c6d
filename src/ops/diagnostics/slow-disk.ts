/** Decides whether a disk is too slow for the datastore. */

/** Hard disks and idle SD cards stay well below this. Above it, the datastore extends its election timeout. */
const slowFlushMs = 250;

/** Returns "cause; next step" if `flushMs`, the median of several flushes, is slow. */
export function slowDiskWarning(nodeName: string, flushMs: number): string | undefined {
  if (flushMs < slowFlushMs) return undefined;
  return (
    `node ${nodeName} has a slow disk: a flush takes ${Math.round(flushMs)} ms, which delays writes and failover; ` +
    "reduce other load on the disk, or move the data directory to an SSD"
  );
}

export function slowDiskWarnings(members: readonly { name: string; flushMs?: number }[]): string[] {
  return members.flatMap(({ name, flushMs = 0 }) => slowDiskWarning(name, flushMs) ?? []);
}
