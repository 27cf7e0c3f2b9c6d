/**
 * Gives a simulated host of `trivet lab` a disk of limited size: an ext4 image that is mounted at the host's /var/lib.
 * A full disk is simulated with a filler file that takes all free space.
 */
import { existsSync } from "node:fs";
import { mkdir, open, rmdir, statfs } from "node:fs/promises";
import { join } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import { hasCode } from "#lib/base/errors.ts";
import { removeDurably } from "#lib/host/files.ts";
import { execute, run } from "#lib/host/subprocess.ts";

import { loopDevices, loopDevicesOf } from "./loop-devices.ts";
import { labCommand } from "./names.ts";
import type { HostState, LabState } from "./state.ts";

const fillerName = "trivet-lab-filler";
const releaseTimeoutMs = 30_000;

/** Creates the image if it is missing, and mounts it at `path` (outside the host) if it is not mounted. */
export async function mountDisk(lab: LabState, host: HostState, path: string): Promise<void> {
  if (lab.diskSizeMiB === undefined || (await isMounted(path))) return;
  const image = imageOf(lab, host);
  if (!existsSync(image)) {
    await mkdir(join(lab.dir, "disks"), { recursive: true, mode: 0o700 });
    await run("truncate", ["-s", `${lab.diskSizeMiB}M`, image]);
    // Reserve no blocks for root, because all of the lab's processes run as root.
    await run("mkfs.ext4", ["-q", "-m", "0", image]);
  }
  await run("mount", ["-o", "loop", image, path]);
}

/** Discards what the host has written but not flushed. The disk is unusable until `remountDisk`. */
export async function dropUnflushedData(lab: LabState, host: HostState, path: string): Promise<void> {
  const { shutDownImage } = await import("./disk-shutdown.ts");
  await shutDownImage(imageOf(lab, host), path);
}

/** Remounts a powered-off host's disk, which drops its page cache and replays the journal. Idempotent. */
export async function remountDisk(lab: LabState, host: HostState, path: string): Promise<void> {
  const image = imageOf(lab, host);
  const imageDevices = new Set((await loopDevicesOf(image)).map(({ device }) => device));
  // The loop devices of block volumes keep the file system busy.
  for (const loop of await loopDevices())
    if (imageDevices.has(loop.backingDevice) && !loop.isAutoclear)
      await run("losetup", ["--detach", loop.path]);
  if (await isMounted(path)) await run("umount", ["--lazy", path]);
  // Removing the mount point also detaches the copies of the mount in other mount namespaces.
  if (existsSync(path)) await rmdir(path);
  await mkdir(path);
  // While the loop device exists, mount(8) would reuse it, and with it the file system that was shut down.
  if (
    !(await waitUntil(async () => (await loopDevicesOf(image)).length === 0, { timeoutMs: releaseTimeoutMs }))
  )
    throw new Error(
      `failed to remount the disk of ${host.name}: a process still uses ${path}. Stop the process, then run \`${labCommand(lab.dir, "start", host.name)}\``,
    );
  await mountDisk(lab, host, path);
}

export async function unmountDisk(path: string): Promise<void> {
  if (await isMounted(path)) await run("umount", [path]);
}

/** Fills the disk to the last block. */
export async function fillDisk(lab: LabState, path: string): Promise<void> {
  requireDiskImages(lab);
  const file = join(path, fillerName);
  const { bavail, bsize } = await statfs(path);
  const bulkBytes = bavail * bsize - (4 << 20);
  const filler = await open(file, "a");
  // Allocate most of the space with fallocate, which is faster than writing.
  if (bulkBytes > 0)
    await execute("fallocate", ["-o", String((await filler.stat()).size), "-l", String(bulkBytes), file]);
  try {
    // Fill the remainder with writes of decreasing size.
    for (const bytes of [1 << 20, 1 << 16, 1 << 12]) {
      const zeros = Buffer.alloc(bytes);
      for (let writing = true; writing;) writing = await append(filler, zeros);
    }
    await filler.sync().catch((error: unknown) => {
      if (!isFull(error)) throw error;
    });
  } finally {
    await filler.close();
  }
}

/** The space stays free after a power cut. */
export async function freeDisk(lab: LabState, path: string): Promise<void> {
  requireDiskImages(lab);
  removeDurably(join(path, fillerName));
}

async function append(file: Awaited<ReturnType<typeof open>>, bytes: Buffer): Promise<boolean> {
  try {
    return (await file.write(bytes)).bytesWritten === bytes.length;
  } catch (error) {
    if (!isFull(error)) throw error;
    return false;
  }
}

function imageOf(lab: LabState, host: HostState): string {
  return join(lab.dir, "disks", `${host.name}.img`);
}

function isFull(error: unknown): boolean {
  return hasCode(error, "ENOSPC");
}

function requireDiskImages(lab: LabState): void {
  if (lab.diskSizeMiB === undefined)
    throw new Error(
      "the lab's nodes have no disk size limit: create the lab with `lab up --disk-size 1024` (MiB)",
    );
}

async function isMounted(path: string): Promise<boolean> {
  return (await execute("mountpoint", ["-q", path])).exitCode === 0;
}
