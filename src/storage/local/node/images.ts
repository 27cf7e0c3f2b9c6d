/**
 * Stores local volumes as disk image files behind loop devices. Images are preallocated ("reserved") unless their
 * StorageClass overcommits. `disks.ts` manages the file systems in them.
 */
import { existsSync } from "node:fs";
import { rm, stat, truncate, writeFile } from "node:fs/promises";
import { imageProcess } from "#lib/host/image-copy.ts";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { createLoopNodes } from "#lib/host/loop-nodes.ts";
import type { DiskMedium } from "./disks.ts";
import {
  holeBytes,
  imageOf,
  loopDeviceOf,
  needsReservation,
  preallocate,
  reflinkFileSystemOf,
  removeCopyFiles,
  scratchFileOf,
} from "./image-files.ts";
import type { Volume } from "./volume-records.ts";
import { checkInstalled, flushCommand } from "./tools.ts";
import type { Tools } from "./tools.ts";

export function createImageMedium(tools: Tools): DiskMedium {
  const deviceInUse = (volume: Volume): Promise<string | undefined> => loopDeviceOf(tools, volume);
  const diskBytes = async (volume: Volume): Promise<number> => (await stat(imageOf(volume))).size;

  async function reserve(volume: Volume, lengthBytes?: number): Promise<void> {
    if (needsReservation(volume)) await preallocate(tools, volume, lengthBytes);
  }

  return {
    async mountOptions(volume) {
      const isReserved = needsReservation(volume) && (await holeBytes(volume)) === 0;
      await createLoopNodes();
      // mount(8) reuses the image's loop device if there is one. A device that it creates is released with the last
      // unmount.
      return ["loop", isReserved ? "nodiscard" : "discard"];
    },

    diskBytes,
    reserve,
    location: imageOf,
    path: imageOf,
    deviceInUse,
    activate: () => Promise.resolve(),

    usedBytes: async (volume) =>
      ((await stat(imageOf(volume)).catch(ignoreErrorCodes("ENOENT")))?.blocks ?? 0) * 512,

    snapshotBytes: async (volume) => Number(await tools.run([...imageProcess, imageOf(volume)])),

    async allocate(volume, sizeBytes) {
      await writeFile(imageOf(volume), "", { mode: 0o600 });
      // With copy-on-write, each overwrite would need free space. It can only be turned off for an empty file.
      if (needsReservation(volume) && (await reflinkFileSystemOf(volume)) === "btrfs")
        await tools.run(["chattr", "+C", imageOf(volume)]);
      await truncate(imageOf(volume), sizeBytes);
    },

    copy(source, volume, { runFrozen }) {
      // Overwriting a block that a reflink shares needs free space, so a reserved image shares none.
      const command = [source, volume].some(needsReservation) ? imageProcess : ["cp", "--reflink=auto"];
      return runFrozen([...command, imageOf(source), imageOf(volume)]);
    },

    async extend(volume, sizeBytes) {
      const oldBytes = await diskBytes(volume);
      if (sizeBytes > oldBytes) {
        await reserve(volume, sizeBytes).catch(async (error: unknown) => {
          // Frees what was allocated beyond the end.
          await truncate(imageOf(volume), oldBytes);
          throw error;
        });
        await truncate(imageOf(volume), sizeBytes);
      }
      await tools.run(flushCommand(imageOf(volume)), { isLong: true });
      const device = await deviceInUse(volume);
      if (device !== undefined) await tools.run(["losetup", "--set-capacity", device]);
    },

    async attach(volume) {
      await createLoopNodes();
      return tools.run(["losetup", "--find", "--show", "--nooverlap", imageOf(volume)], {
        lock: volume.directory,
      });
    },

    async detach(volume) {
      // Do not detach an auto-cleared device: it may belong to another image right after the lookup.
      if (!volume.isBlock) return;
      const device = await deviceInUse(volume);
      if (device !== undefined) await tools.run(["losetup", "--detach", device]);
    },

    async remove(volume) {
      for (const path of [imageOf(volume), scratchFileOf(volume)]) await rm(path, { force: true });
      await removeCopyFiles(volume);
    },
  };
}

/** Returns the reason why loop devices are unavailable, or undefined if they are available. */
export async function checkLoopDevices(
  tools: Tools,
  controlDevice = "/dev/loop-control",
): Promise<string | undefined> {
  await createLoopNodes();
  return (
    checkInstalled(tools, "losetup") ??
    tools.run(["losetup", "--find"]).then(
      // Newer versions print a name even without the kernel module, or in a container without the devices.
      (device) =>
        !existsSync(device) && !existsSync(controlDevice)
          ? `loop devices are not available (${controlDevice} is missing)`
          : undefined,
      (error: Error) => `loop devices are not available (${error.message})`,
    )
  );
}
