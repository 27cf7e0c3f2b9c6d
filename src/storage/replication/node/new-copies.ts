/** Turns a local image into the first or the second copy of a replicated volume. Both steps can be repeated. */
import { randomBytes } from "node:crypto";
import { stat, truncate } from "node:fs/promises";
import { assert } from "#lib/base/assert.ts";
import type { Logger } from "#lib/base/ports.ts";
import { imageOf, preallocate } from "#storage/local/node/image-files.ts";
import { imageProcess } from "#lib/host/image-copy.ts";
import { hostTools } from "#storage/local/node/tools.ts";
import type { Volume } from "#storage/local/node/volume-records.ts";
import type { CopyTemplate } from "#storage/local/plan/calls.ts";
import { volumeSize } from "#storage/local/plan/placement.ts";
import { allocateMetadata, readCopyFile, withLoopDevices, writeCopyFile } from "./copy-files.ts";
import { deviceBytes, drbdDevicePath } from "./drbd-status.ts";
import { DrbdDevice, newSharedSecret } from "./drbd.ts";
import type { DrbdPrograms } from "./drbd.ts";
import { firstSectorBytes, sectorBytesOf } from "./sectors.ts";
import { SnapshotLayer } from "./snapshot-layer.ts";

export interface NewCopy {
  volume: Volume;
  programs: () => Promise<DrbdPrograms>;
  minor: number;
  logger: Logger;
}

/** Returns the volume's new record. The volume must be closed. Its data does not change. */
export async function createFirstCopy(
  { volume, programs, minor, logger }: NewCopy,
  node: string,
  epoch: number,
): Promise<Volume> {
  const drbd = new DrbdDevice(await programs(), minor);
  await drbd.down();
  // The second copy is allocated in whole mebibytes.
  const imageBytes = volumeSize((await stat(imageOf(volume))).size, undefined);
  await preallocate(hostTools, volume, imageBytes);
  await truncate(imageOf(volume), imageBytes);
  await allocateMetadata(volume);
  // DRBD keeps the role in the lowest bit.
  const generation = `${randomBytes(7).toString("hex")}00`;
  // An existing volume is synchronized in full instead, because its pods need not wait for that.
  const isNew = volume.state === "creating";
  const sectorBytes = firstSectorBytes(volume);
  await withLoopDevices({ ...volume, sectorBytes }, async (data, metadata) => {
    await drbd.createMetadata(metadata);
    await drbd.setGeneration(data, metadata, generation, true);
    if (!isNew) return;
    try {
      await using layer = await SnapshotLayer.create(data, logger);
      await drbd.up(layer?.path ?? data, metadata);
      await drbd.promote({ force: false });
      // Writing the image's data onto itself marks exactly the blocks that an image of zeros lacks.
      await hostTools.run([...imageProcess, imageOf(volume), drbdDevicePath(minor)], { isLong: true });
    } catch (error) {
      await drbd.down();
      throw error;
    }
  });
  await writeCopyFile(volume, {
    secret: newSharedSecret(),
    zeroGeneration: isNew ? generation : undefined,
    known: { epoch, primary: node, current: [node] },
    sync: "none",
    isAbandoned: false,
  });
  return {
    ...volume,
    state: "ready",
    overcommit: 1,
    drbdMinor: minor,
    sectorBytes,
    ...(volume.fsType && { diskBytes: imageBytes }),
  };
}

/** Describes the copy to a node that is to store another one. */
export async function templateOf(volume: Volume): Promise<CopyTemplate> {
  const { owner, accessModes, sizeBytes, grownBytes, fsType, drbdMinor } = volume;
  const { secret, zeroGeneration, peer } = await readCopyFile(volume);
  const imageBytes = (await stat(imageOf(volume))).size;
  // The first sync clears the bitmap.
  return {
    owner,
    accessModes,
    sizeBytes,
    grownBytes,
    fsType,
    imageBytes,
    ...(drbdMinor !== undefined && geometryOf(drbdMinor)),
    secret,
    zeroGeneration: peer ? undefined : zeroGeneration,
  };
}

function geometryOf(minor: number): Pick<CopyTemplate, "deviceBytes" | "sectorBytes"> {
  const bytes = deviceBytes(minor);
  return bytes === 0 ? {} : { deviceBytes: bytes, sectorBytes: sectorBytesOf(drbdDevicePath(minor)) };
}

/** Returns whether the copy was created from this template, and has never been connected. */
export async function isUnusedCopyOf(volume: Volume, template: CopyTemplate): Promise<boolean> {
  const { secret, zeroGeneration, peer } = await readCopyFile(volume);
  const hasSameOrigin = secret === template.secret && zeroGeneration === template.zeroGeneration;
  return peer === undefined && hasSameOrigin && (await stat(imageOf(volume))).size === template.imageBytes;
}

/** Returns the volume's new record. The volume must be a new block volume, which is all zeros. */
export async function createSecondCopy(
  { volume, programs, minor }: NewCopy,
  template: CopyTemplate,
): Promise<Volume> {
  assert(volume.state === "creating", "only a new volume becomes a second copy, which a sync overwrites");
  const { sizeBytes, grownBytes, fsType, imageBytes, sectorBytes, secret, zeroGeneration } = template;
  const drbd = new DrbdDevice(await programs(), minor);
  await drbd.down();
  await allocateMetadata(volume);
  await withLoopDevices({ ...volume, sectorBytes }, async (data, metadata) => {
    await drbd.createMetadata(metadata);
    if (zeroGeneration !== undefined) await drbd.setGeneration(data, metadata, zeroGeneration, false);
  });
  await writeCopyFile(volume, { secret, zeroGeneration, sync: "none", isAbandoned: false });
  const fileSystem = fsType && { fsType, isBlock: false, diskBytes: imageBytes };
  return { ...volume, state: "ready", drbdMinor: minor, sectorBytes, sizeBytes, grownBytes, ...fileSystem };
}
