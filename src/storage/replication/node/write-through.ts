/** Makes a loop device flush each write to its image before the write completes. */
import { statfs, writeFile } from "node:fs/promises";
import { release } from "node:os";
import { readIfExists } from "#lib/host/files.ts";
import { execute, run } from "#lib/host/subprocess.ts";

/** By the f_type of statfs(2). Other file systems reject the attribute, as ZFS does, or might accept and ignore it. */
const fileSystems = { ext4: 0xef53, xfs: 0x58465342, btrfs: 0x9123683e };

/** Affects the writes that start afterwards. Returns false if the host does not support it. */
export async function enableWriteThrough(image: string): Promise<boolean> {
  if (!supportsWriteThrough(release(), (await statfs(image)).type)) return false;
  await run("chattr", ["+S", image]);
  return true;
}

/** A failure costs only speed. A loop device without direct I/O needs the attribute for DRBD's sake, and keeps it. */
export async function disableWriteThrough(image: string): Promise<void> {
  const isBuffered = (await run("losetup", ["--noheadings", "--output=DIO", "--associated", image])).includes(
    "0",
  );
  if (!isBuffered) await execute("chattr", ["-S", image]);
}

/**
 * With "write through", the kernel completes each flush of the DRBD device immediately, without involving DRBD. The device
 * must not be frozen, because recent kernels wait for its blocked requests.
 */
export async function setCacheMode(minor: number, mode: "write back" | "write through"): Promise<void> {
  const setting = `/sys/block/drbd${minor}/queue/write_cache`;
  if (readIfExists(setting)?.trim() !== mode) await writeFile(setting, mode);
}

/** In older kernels, a loop device with direct I/O ignores the attribute. */
export function supportsWriteThrough(kernelRelease: string, fileSystemType: number): boolean {
  const [major = 0, minor = 0] = kernelRelease.split(/\D/).map(Number);
  const isRecent = major > 6 || (major === 6 && minor >= 1);
  return isRecent && Object.values(fileSystems).includes(fileSystemType);
}
