/**
 * Corrects container statistics for the native snapshotter. It reports a container's copy of the image as part of the
 * writable layer, so a pod would exceed its ephemeral storage limit without writing anything.
 */
import type { ContainerStats } from "./messages.ts";

export interface SnapshotUsage {
  size: string;
  inodes: string;
}

/** `imageUsageOf` resolves to undefined for a container that has been removed. */
export function withoutImageUsage(
  stats: readonly ContainerStats[],
  imageUsageOf: (containerId: string) => Promise<SnapshotUsage | undefined>,
): Promise<ContainerStats[]> {
  const corrected = stats.map(async (each) => {
    const image = await imageUsageOf(each.attributes.id);
    const writableLayer = image && {
      usedBytes: subtract(each.writableLayer?.usedBytes?.value, image.size),
      inodesUsed: subtract(each.writableLayer?.inodesUsed?.value, image.inodes),
    };
    return { ...each, writableLayer: writableLayer ?? null };
  });
  return Promise.all(corrected);
}

function subtract(total: string | undefined, part: string): { value: string } {
  return { value: String(Math.max(0, Number(total ?? 0) - Number(part))) };
}
