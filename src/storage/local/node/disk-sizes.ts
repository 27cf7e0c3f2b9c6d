/**
 * Computes how much larger than its PVC a disk image file or LVM volume must be, to allow for file system overhead.
 * Does no I/O.
 */
import type { Placement } from "../plan/calls.ts";
import { bytesPerFile, mebibyte } from "../plan/placement.ts";

type FsType = Placement["fsType"];

const stepBytes = 128 * 1024;
const ext4 = {
  groupBytes: 128 * mebibyte,
  inodeBytes: 256,
  /** The file system's own inodes, and that of the directory for the pods. */
  reservedInodes: 12,
  minJournalBytes: 4 * mebibyte,
  /** mkfs.ext4 drops a last block group that hardly holds its own metadata, and gives its inodes to the others. */
  minGroupBytes: 6 * mebibyte,
};
const inodesPerGroup = ext4.groupBytes / bytesPerFile;

/** Adds space for the directories and extent trees that come with this much data. */
export function withMetadata(dataBytes: number): number {
  return dataBytes * 1.001 + stepBytes;
}

/**
 * An estimate for capacity accounting. The real size is found by measuring the file system. The copies of a replicated
 * volume grow to this size instead, so all releases must compute the same one.
 */
export function estimatedDiskBytes(sizeBytes: number, fsType: FsType | undefined): number {
  if (fsType === undefined) return sizeBytes;
  const fixedBytes = Math.min(fsType === "xfs" ? Infinity : sizeBytes / 4 + 2 * mebibyte, 128 * mebibyte);
  return Math.ceil((sizeBytes * 1.04 + fixedBytes) / mebibyte) * mebibyte;
}

/** The largest volume, in whole mebibytes, whose estimate fits. */
export function largestVolumeBytes(freeBytes: number, fsType: FsType | undefined): number {
  let [low, high] = [0, Math.floor(freeBytes / mebibyte)];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (estimatedDiskBytes(middle * mebibyte, fsType) <= freeBytes) low = middle;
    else high = middle - 1;
  }
  return low * mebibyte;
}

/**
 * A lower bound of what a file system could hold if it were empty. It does not depend on the files, which pods may change.
 * statfs(2) counts the kernel's emergency pool and some metadata in `blocks`, though no file can use them.
 */
export function usableBytes(
  fsType: FsType,
  diskBytes: number,
  { blocks, bsize, bfree, bavail }: Record<"blocks" | "bsize" | "bfree" | "bavail", number>,
): number {
  if (fsType === "xfs") return blocks * bsize - Math.min(diskBytes * 0.05, 8192 * bsize) - diskBytes * 0.025;
  // The size of ext4's pool varies with the kernel. It cannot be read from a full file system, but is at most 2%.
  const poolBytes = bavail > 0 ? (bfree - bavail) * bsize : diskBytes * 0.02;
  return blocks * bsize - poolBytes - Math.min(diskBytes * 0.01, 64 * mebibyte);
}

/** The disk size to try first. */
export function firstDiskBytes(sizeBytes: number, fsType: FsType | undefined): number {
  if (fsType !== "ext4") return sizeBytes;
  return sizeBytes + ext4.minJournalBytes + inodesFor(sizeBytes) * ext4.inodeBytes;
}

/**
 * Each block group that resize2fs adds gets as many inodes as the first, so even a partial group has the inodes of a
 * whole one. The defaults of mkfs.ext4 would vary with the size and the host.
 */
export function ext4Arguments(path: string, diskBytes: number): string[] {
  const restBytes = diskBytes % ext4.groupBytes;
  const usedBytes = restBytes < ext4.minGroupBytes ? diskBytes - restBytes : diskBytes;
  const inodes = Math.min(inodesFor(usedBytes), 2 ** 32 - 1);
  return ["-I", String(ext4.inodeBytes), "-N", String(inodes), path, `${usedBytes / 1024}k`];
}

/** A lower bound of the files and directories that a new ext4 volume holds. */
export function ext4MaxFiles(sizeBytes: number): number {
  return inodesFor(sizeBytes) - ext4.reservedInodes;
}

function inodesFor(bytes: number): number {
  return Math.ceil(bytes / ext4.groupBytes) * inodesPerGroup;
}

/** The disk size to try next, or undefined if `capacityBytes` is enough for `sizeBytes` of data. */
export function nextDiskBytes(
  sizeBytes: number,
  diskBytes: number,
  capacityBytes: number,
  round: number,
): number | undefined {
  const missingBytes = withMetadata(sizeBytes) - capacityBytes;
  if (missingBytes <= 0) return undefined;
  // A short last block group is left unused, so small steps may gain nothing.
  const minStepBytes = stepBytes * 2 ** round;
  // The added space has overhead too.
  const addedBytes = Math.max(missingBytes * 1.15, minStepBytes);
  return Math.ceil((diskBytes + addedBytes) / stepBytes) * stepBytes;
}
