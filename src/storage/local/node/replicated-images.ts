/**
 * Extends the image medium to images that are copies of a replicated volume. Those are written only through their
 * device, and read only on the node that serves the volume.
 */
import { constants, open } from "node:fs/promises";
import { hasCode } from "#lib/base/errors.ts";
import type { NodeHooks } from "../replication-hooks.ts";
import type { DiskMedium } from "./disks.ts";
import type { Volume } from "./volume-records.ts";

export function withReplicatedImages(images: DiskMedium, replication: NodeHooks | undefined): DiskMedium {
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
