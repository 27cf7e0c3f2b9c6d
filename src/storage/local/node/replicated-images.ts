/**
 * Extends the image medium to images that are copies of a replicated volume. Those are written only through their DRBD
 * device, and read only on the node that serves the volume.
 */
import { constants, open, readFile } from "node:fs/promises";
import { basename } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import { hasCode } from "#lib/base/errors.ts";
import { drbdDevicePath, isServing } from "../replication/node/drbd-status.ts";
import type { DiskMedium } from "./disks.ts";
import type { Volume } from "./volume-records.ts";

/** The primary learns the size of the secondary's image in the background. */
const resizeWait = { timeoutMs: 10_000, intervalMs: 100 };

export function withReplicatedImages(
  images: DiskMedium,
  resize: ((volume: Volume) => Promise<void>) | undefined,
): DiskMedium {
  const isCopy = ({ drbdMinor }: Volume): boolean => drbdMinor !== undefined;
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
      // A copy that was the secondary during an expansion finds its device already grown.
      const hasGrown = async () => (await deviceBytes(drbdDevicePath(volume.drbdMinor!))) >= imageBytes;
      if (await hasGrown()) return isServing(volume.drbdMinor!);
      await resize?.(volume);
      if (!isServing(volume.drbdMinor!)) return false;
      if (await waitUntil(hasGrown, resizeWait)) return true;
      throw new Error("the volume's other copy has not been expanded");
    },
  };
}

function servingDeviceOf({ id, drbdMinor }: Volume): string {
  if (drbdMinor !== undefined && isServing(drbdMinor)) return drbdDevicePath(drbdMinor);
  throw new Error(`this node does not serve replicated volume ${id}; see "trivet volumes"`);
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

async function deviceBytes(device: string): Promise<number> {
  return Number(await readFile(`/sys/block/${basename(device)}/size`, "utf8")) * 512;
}
