/**
 * Converts a closed volume to a fully preallocated image, which replication needs. The image is built next to the old
 * data, and one write of the record switches to it. The record's `leftover` names the side that a crash leaves behind.
 */
import { mkdir } from "node:fs/promises";
import { assert } from "#lib/base/assert.ts";
import { flushPath } from "#lib/host/flush.ts";
import { formatVolumeSize, volumeSize } from "../plan/placement.ts";
import { reservableBytes } from "./allocation.ts";
import type { StorageContext } from "./allocation.ts";
import { copyDirectory, measureDirectory } from "./directories.ts";
import { estimatedDiskBytes, ext4MaxFiles } from "./disk-sizes.ts";
import { workMountPointOf } from "./disks.ts";
import { holeBytes, imageOf, preallocate } from "./image-files.ts";
import type { Volume } from "./volume-records.ts";
import { flushCommand, uncachedReadFlags } from "./tools.ts";

/** Returns the capacity that a new image takes, or 0 if the volume is an image. Rejects if the data does not fit. */
export async function conversionBytes(context: StorageContext, volume: Volume): Promise<number> {
  const { enforcement, sizeBytes, directory } = volume;
  const backend = context.backendOf(volume);
  const format = (bytes: number): string => formatVolumeSize(volumeSize(bytes, undefined));
  if (enforcement === "image") {
    const missingBytes = await holeBytes(volume);
    if (missingBytes <= (await reservableBytes(context, directory))) return 0;
    throw new Error(
      `the disk has too little free space to preallocate ${format(missingBytes)} of ${imageOf(volume)}`,
    );
  }
  if (enforcement === "none") {
    const usedBytes = await backend.snapshotBytes(volume);
    if (usedBytes > sizeBytes)
      throw new Error(
        `the volume holds ${format(usedBytes)}, but its size is ${format(sizeBytes)}; expand the PVC first`,
      );
  }
  const files = enforcement === "lvm" ? 0 : await measureDirectory(context.tools, volume, "--inodes");
  if (files > ext4MaxFiles(sizeBytes))
    throw new Error(
      `the volume has ${files} files, but an image of its size holds ${ext4MaxFiles(sizeBytes)}; expand the PVC first`,
    );
  return (await backend.diskBytes?.(volume)) ?? estimatedDiskBytes(sizeBytes, "ext4");
}

/** For a directory or a logical volume. `withCapacity` runs the allocation if there is capacity for it. */
export async function copyIntoImage(
  context: StorageContext,
  volume: Volume,
  withCapacity: (allocate: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const { records, tools } = context;
  const { enforcement, projectId, volumeGroup, whyUnenforced: _, ...common } = volume;
  const fileSystem = enforcement !== "lvm" && ({ fsType: "ext4", grownBytes: volume.sizeBytes } as const);
  const image: Volume = { ...common, ...fileSystem, enforcement: "image", overcommit: 1 };
  const [source, target] = [context.backendOf(volume), context.backendOf(image)];
  const mountPoint = workMountPointOf(image);
  const options = { lock: volume.directory, isLong: true };
  await records.write({ ...volume, leftover: { enforcement: "image" } });
  try {
    if (fileSystem) {
      await withCapacity(() => target.create(image, undefined));
      await mkdir(mountPoint);
      await copyDirectory(tools, volume, source.location(volume), await target.open(image, mountPoint, []));
      await target.close(image, mountPoint);
    } else {
      const { fsType: __, ...blank } = { ...image, sizeBytes: await source.diskBytes!(volume) };
      await withCapacity(() => target.create(blank, undefined));
      const device = await source.open({ ...volume, isBlock: true }, mountPoint, []);
      const flags = [...uncachedReadFlags, "conv=notrunc,sparse"];
      await tools.run(["dd", `if=${device}`, `of=${imageOf(image)}`, ...flags], options);
    }
    await preallocate(tools, image);
    await tools.run(flushCommand(imageOf(image)), options);
    await flushPath(image.directory);
    await records.write({
      ...image,
      ...(image.fsType && { diskBytes: await target.diskBytes!(image) }),
      leftover: { enforcement, ...(projectId && { projectId }), ...(volumeGroup && { volumeGroup }) },
    });
  } finally {
    // A failed write of the record may still have taken effect.
    await removeLeftover(context, (await records.read(volume.id))!);
  }
}

/** Removes the unfinished image or the old data of a conversion, and returns the new record. */
export async function removeLeftover(
  context: StorageContext,
  { leftover, ...volume }: Volume,
): Promise<Volume> {
  if (leftover === undefined) return volume;
  assert(
    (leftover.enforcement === "image") !== (volume.enforcement === "image"),
    "a conversion never removes the side that the volume uses",
  );
  const unused = { ...volume, ...leftover };
  await context.backendOf(unused).remove(unused);
  return context.records.write(volume);
}
