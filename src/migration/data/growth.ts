/** Decides whether a copy that ran out of space grows, and how far. Does no I/O. */
import { headroom } from "#migration/plan/volumes.ts";
import type { FreeSpace, Usage } from "./directories.ts";

const factor = 1.5;
/** ext4 has one inode for this much space. */
const bytesPerInode = 16 * 1024;
/** The journal and the other fixed metadata. */
const overheadBytes = 64 * 2 ** 20;

/** A file system also reports a lack of space for an extended attribute or ACL that exceeds its limit. */
export function isFull({ bytes, inodes }: FreeSpace): boolean {
  return bytes < 2 ** 20 || inodes < 16;
}

/**
 * Returns undefined if the volume can already hold the source's data twice, which rsync needs to replace every file.
 * The files' lengths count, because the source's file system may compress them.
 */
export function nextSizeBytes(sizeBytes: number, source: Usage): number | undefined {
  const dataBytes = Math.max(source.allocatedBytes, source.apparentBytes);
  const maxBytes = 2 * dataBytes + source.inodes * bytesPerInode + overheadBytes;
  if (sizeBytes >= maxBytes) return undefined;
  return Math.ceil(Math.min(maxBytes, Math.max(sizeBytes * factor, source.allocatedBytes * headroom)));
}
