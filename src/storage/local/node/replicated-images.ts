/**
 * Extends the image medium to images that are copies of a replicated volume. Those are written only through their
 * device, and read only on the node that serves the volume.
 */
import { constants, open } from "node:fs/promises";
import { hasCode } from "#lib/base/errors.ts";
import { mebibyte } from "../plan/placement.ts";
import type { NodeHooks } from "../replication-hooks.ts";
import type { DiskMedium } from "./disks.ts";
import { imageOf, scratchFileOf } from "./image-files.ts";
import { imageProcess } from "#lib/host/image-copy.ts";
import { createImageMedium } from "./images.ts";
import type { Tools } from "./tools.ts";
import type { Volume } from "./volume-records.ts";

const minScratchBytes = 64 * mebibyte;

/** `spareBytesAfter` returns the space that remains on a new volume's disk once its data has been copied. */
export function createReplicatedImageMedium(
  tools: Tools,
  replication: NodeHooks | undefined,
  spareBytesAfter: (volume: Volume) => Promise<number>,
): DiskMedium {
  const images = createImageMedium(tools);
  const isCopy = ({ drbdMinor }: Volume): boolean => drbdMinor !== undefined;
  function servingDeviceOf(volume: Volume): string {
    const device = replication?.deviceOf(volume);
    if (device !== undefined) return device;
    throw new Error(`this node does not serve replicated volume ${volume.id}; see "trivet volumes"`);
  }
  return {
    ...images,
    path: (volume) => (isCopy(volume) ? servingDeviceOf(volume) : images.path(volume)),
    mountOptions: async (volume) => (isCopy(volume) ? ["nodiscard"] : images.mountOptions(volume)),
    attach: async (volume) => (isCopy(volume) ? servingDeviceOf(volume) : images.attach(volume)),
    detach: async (volume) => (isCopy(volume) ? undefined : images.detach(volume)),

    async deviceInUse(volume) {
      if (!isCopy(volume)) return images.deviceInUse(volume);
      const device = servingDeviceOf(volume);
      return volume.isBlock || (await isMounted(device)) ? device : undefined;
    },

    async copy(source, volume, control) {
      const layer = isCopy(source) ? await replication?.snapshotLayerOf(source) : undefined;
      if (layer === undefined) return images.copy(source, volume, control);
      // The space is not reserved, so half of it is left to others.
      const usableBytes = Math.min(
        (await spareBytesAfter(volume)) / 2,
        (await images.diskBytes(source)) + mebibyte,
      );
      const maxBytes = Math.max(usableBytes, minScratchBytes);
      await control.flush();
      await layer.withSnapshot({ path: scratchFileOf(volume), maxBytes }, async (snapshot) => {
        // If the disk had failed before the snapshot, the image would lack acknowledged writes.
        servingDeviceOf(source);
        await tools.run([...imageProcess, imageOf(source), imageOf(volume), snapshot], { isLong: true });
      });
    },

    async extendCopy(volume) {
      const imageBytes = volume.diskBytes ?? volume.sizeBytes;
      await images.extend(volume, imageBytes);
      return (await replication?.growDevice(volume, imageBytes)) === true;
    },
  };
}

/** A file system claims its device, in whichever mount namespace it is mounted. */
async function isMounted(device: string): Promise<boolean> {
  try {
    await (await open(device, constants.O_RDONLY | constants.O_EXCL)).close();
    return false;
  } catch (error) {
    if (hasCode(error, "EBUSY")) return true;
    throw error;
  }
}
