/**
 * The device-mapper device between DRBD and the loop device of a copy's image. It passes all I/O through. While the
 * image is being copied, it first saves the blocks that are overwritten, so that the volume's pods can keep writing.
 */
import { existsSync } from "node:fs";
import { readdir, readFile, rm, truncate, writeFile } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import { errorMessage, ignoreErrorCodes } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { run } from "#lib/host/subprocess.ts";
import { formatVolumeSize } from "#storage/local/plan/placement.ts";
import type { ScratchFile, SnapshotSource } from "#storage/local/replication-hooks.ts";
import { createMappedDevice, isValidSnapshot, replaceTable } from "./device-mapper.ts";
import type { MappedDevice } from "./device-mapper.ts";

/** 32 KiB. The kernel keeps 32 bytes in memory for each chunk that it has saved. */
const chunkSectors = 64;
const removalWait = { timeoutMs: 5000, intervalMs: 10 };
/** sysfs returns these errors at different stages of a device's removal. */
const ignoreRemoved = ignoreErrorCodes("ENOENT", "ENODEV", "EINVAL", "EIO");

export class SnapshotLayer implements SnapshotSource {
  readonly #minor: number;
  /** The kernel's name, such as "dm-0". */
  readonly #device: string;
  readonly #name: string;
  readonly #loopDevice: string;

  private constructor(minor: number, device: string, name: string, loopDevice: string) {
    this.#minor = minor;
    this.#device = device;
    this.#name = name;
    this.#loopDevice = loopDevice;
  }

  /** Resolves with undefined on a host without the device mapper, where DRBD must use the loop device itself. */
  static async create(loopDevice: string, logger: Logger): Promise<MappedDevice | undefined> {
    try {
      return await createMappedDevice(await tableOver(loopDevice, "linear", 0));
    } catch (error) {
      logger.warn("failed to use the device mapper; backups of a replicated volume will pause its writes", {
        error: errorMessage(error),
      });
      return undefined;
    }
  }

  /** Finds the layer below a DRBD device, if the device was attached with one. */
  static async below(minor: number): Promise<SnapshotLayer | undefined> {
    const device = (await devicesBelow(`drbd${minor}`)).find((each) => each.startsWith("dm-"));
    if (device === undefined) return undefined;
    const name = await readFile(`/sys/block/${device}/dm/name`, "utf8").catch(ignoreRemoved);
    const [loop] = await devicesBelow(device);
    return name && loop ? new SnapshotLayer(minor, device, name.trim(), `/dev/${loop}`) : undefined;
  }

  /** The caller holds the volume's lock in the store, because a concurrent `reset` would corrupt the snapshot. */
  async withSnapshot(scratch: ScratchFile, read: (device: string) => Promise<void>): Promise<void> {
    // After a crash, the layer may still be an origin, and the snapshot would then start amid writes in progress.
    await this.reset();
    await using snapshot = await this.#createSnapshot(scratch);
    try {
      // This switch is the snapshot's point in time.
      await replaceTable(this.#name, await tableOver(this.#loopDevice, "snapshot-origin"));
      await read(snapshot.path).finally(() => requireValid(snapshot, scratch));
    } finally {
      // The layer is gone if DRBD has detached its disk meanwhile.
      await (await SnapshotLayer.below(this.#minor))?.reset();
    }
  }

  /** Makes the layer pass I/O through, at the present size of the loop device. */
  async reset(): Promise<void> {
    await replaceTable(this.#name, await tableOver(this.#loopDevice, "linear", 0));
  }

  /** After DRBD has closed the layer, the kernel removes it in the background. Until then, the image cannot be mounted. */
  async waitForRemoval(): Promise<void> {
    const link = `/sys/block/${basename(this.#loopDevice)}/holders/${this.#device}`;
    await waitUntil(() => !existsSync(link), removalWait);
  }

  /** The saved blocks go to a sparse, deleted file, which the kernel frees together with the snapshot. */
  async #createSnapshot({ path, maxBytes }: ScratchFile): Promise<MappedDevice> {
    await writeFile(path, "", { mode: 0o600 });
    await truncate(path, maxBytes);
    // With buffered I/O, a failed write would go unnoticed. Some disks allow direct I/O only in 4 KiB sectors.
    const flags = ["--find", "--show", "--direct-io=on", "--sector-size=4096"];
    const store = (await run("losetup", [...flags, path])).trim();
    try {
      await rm(path);
      return await createMappedDevice(
        await tableOver(this.#loopDevice, "snapshot", store, "N", chunkSectors),
      );
    } finally {
      await run("losetup", ["--detach", store]);
    }
  }
}

async function requireValid({ name }: MappedDevice, { path, maxBytes }: ScratchFile): Promise<void> {
  if (await isValidSnapshot(name)) return;
  throw new Error(
    `failed to save the blocks that changed during the copy: they exceed ${formatVolumeSize(maxBytes)}, or the disk has failed; free up space in ${dirname(dirname(path))}`,
  );
}

async function tableOver(device: string, target: string, ...args: (string | number)[]): Promise<string> {
  const sectors = Number(await readFile(`/sys/block/${basename(device)}/size`, "utf8"));
  return [0, sectors, target, device, ...args].join(" ");
}

async function devicesBelow(device: string): Promise<string[]> {
  return (await readdir(`/sys/block/${device}/slaves`).catch(ignoreRemoved)) ?? [];
}
