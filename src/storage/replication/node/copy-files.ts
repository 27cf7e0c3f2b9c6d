/** Manages the files that a copy has besides its image: the saved state, and DRBD's metadata. */
import { readFile, stat, writeFile } from "node:fs/promises";
import { basename } from "node:path";
import * as v from "valibot";
import { hasCode } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { flushPath } from "#lib/host/flush.ts";
import { disableDiscards } from "#lib/host/loop-discards.ts";
import { createLoopNodes } from "#lib/host/loop-nodes.ts";
import { run } from "#lib/host/subprocess.ts";
import { copyFilesOf, imageOf } from "#storage/local/node/image-files.ts";
import type { Volume } from "#storage/local/node/volume-records.ts";
import { metadataBytes } from "./drbd.ts";
import { chooseSectorBytes, sectorBytesOf } from "./sectors.ts";

const copyFileSchema = v.object({
  secret: v.string(),
  /** DRBD's generation identifier for an image of zeros, if this copy's bitmap has tracked every block since then. */
  zeroGeneration: v.optional(v.string()),
  known: v.optional(v.object({ epoch: v.number(), primary: v.string(), current: v.array(v.string()) })),
  peer: v.optional(v.object({ node: v.string(), address: v.string() })),
  sync: v.picklist(["none", "started", "complete"]),
  isAbandoned: v.boolean(),
  writeThroughBootId: v.optional(v.string()),
  hasMissedWrites: v.optional(v.boolean()),
});
export type CopyFile = v.InferOutput<typeof copyFileSchema>;

/** The file is padded to a fixed length, so that it can be overwritten without allocating space. */
const copyFileBytes = 4096;

export async function readCopyFile(volume: Volume): Promise<CopyFile> {
  const path = copyFilesOf(volume).state;
  return parseJson(copyFileSchema, await readFile(path), path);
}

export async function writeCopyFile(volume: Volume, content: CopyFile): Promise<void> {
  const path = copyFilesOf(volume).state;
  const text = JSON.stringify(content).padEnd(copyFileBytes);
  try {
    await writeFileAtomic(path, text);
  } catch (error) {
    // A full disk must not keep the volume frozen. Unless node names are very long, only the first sector changes.
    if (!hasCode(error, "ENOSPC")) throw error;
    await writeFile(path, text, { flag: "r+", flush: true });
  }
}

export async function updateCopyFile(volume: Volume, change: Partial<CopyFile>): Promise<void> {
  await writeCopyFile(volume, { ...(await readCopyFile(volume)), ...change });
}

/** Creates the metadata file, or extends it to suit the image. */
export async function allocateMetadata(volume: Volume): Promise<void> {
  const { metadata } = copyFilesOf(volume);
  await run("fallocate", ["--length", String(metadataBytes((await stat(imageOf(volume))).size)), metadata]);
  await flushPath(metadata);
}

/**
 * Passes the loop devices of the image and the metadata to `use`. If DRBD has opened them by then, the kernel keeps
 * them until DRBD closes them.
 */
export async function withLoopDevices(
  volume: Volume,
  use: (data: string, metadata: string) => Promise<void>,
): Promise<void> {
  const devices: string[] = [];
  async function attach(path: string, ...options: string[]): Promise<string> {
    await createLoopNodes();
    const device = (await run("losetup", ["--find", "--show", "--nooverlap", ...options, path])).trim();
    devices.push(device);
    await disableDiscards(device);
    return device;
  }
  try {
    // With direct I/O, the kernel gives a loop device the sector size of its disk.
    const metadata = await attach(copyFilesOf(volume).metadata, "--direct-io=on");
    const diskSectorBytes = sectorBytesOf(metadata)!;
    const sectorBytes = await chooseSectorBytes(volume, diskSectorBytes);
    const isDirect = sectorBytes >= diskSectorBytes;
    const options = [`--sector-size=${sectorBytes}`, `--direct-io=${isDirect ? "on" : "off"}`];
    const data = await attach(imageOf(volume), ...options);
    // losetup ignores the options if the image still has a device, such as that of the former local volume.
    const isBuffered = !isDirect || (usesDirectIo(metadata) && !usesDirectIo(data));
    // DRBD assumes that flushing its metadata also flushes earlier data, so none may wait in the page cache.
    if (isBuffered) await run("chattr", ["+S", imageOf(volume)]);
    await use(data, metadata);
  } finally {
    if (devices.length > 0) await run("losetup", ["--detach", ...devices]);
  }
}

function usesDirectIo(loopDevice: string): boolean {
  return Number(readIfExists(`/sys/block/${basename(loopDevice)}/loop/dio`)) === 1;
}
