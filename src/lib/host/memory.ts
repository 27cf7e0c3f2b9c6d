/** Reads how much memory this process can have. */
import { totalmem } from "node:os";
import { join } from "node:path";
import { readIfExists } from "./files.ts";

/** The machine's memory, or the limit of this process or of its container if that is lower. */
export function memoryBytes(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Infinity, containerMemoryBytes());
}

/** The limit of the root cgroup, which is the container's own in a container. Infinity if there is none. */
export function containerMemoryBytes(root = "/sys/fs/cgroup"): number {
  const limit = Number(
    readIfExists(join(root, "memory.max")) ??
      /^hierarchical_memory_limit (\d+)/m.exec(readIfExists(join(root, "memory/memory.stat")) ?? "")?.[1],
  );
  // "max", and 2^63 minus a page, mean unlimited.
  return Number.isSafeInteger(limit) && limit > 0 ? limit : Infinity;
}
