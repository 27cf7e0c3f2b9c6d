/**
 * Keeps the disk image files of local volumes fully preallocated ("reserved"), unless their StorageClass overcommits. A
 * write to a hole fails when the host's disk is full, after the file system in the image has acknowledged it, and
 * corrupts that file system.
 */
import { stat } from "node:fs/promises";
import { errorMessage } from "#lib/base/errors.ts";
import { disableDiscards, restoreDiscardsOfFreeDevices } from "#lib/host/loop-discards.ts";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import {
  holeBytes,
  imageOf,
  loopDeviceOf,
  needsReservation,
  preallocate,
  reflinkFileSystemOf,
} from "./image-files.ts";
import { reservableBytes } from "./allocation.ts";
import type { StorageContext } from "./allocation.ts";
import type { Volume } from "./volume-records.ts";

/** Prints the KiB that a file shares with its reflink copies. */
const countShared = `set -o pipefail; filefrag -v -k "$1" | awk -F: '/^ *[0-9]+:.*shared/ { sum += $4 } END { printf "%.0f", sum }'`;

/** The caller serializes the calls for one volume. */
export class Reservations {
  readonly #context: StorageContext;
  readonly #mutex = new KeyedMutex();
  /** The ids of the volumes whose last reservation succeeded. */
  readonly #reserved = new Set<string>();

  constructor(context: StorageContext) {
    this.#context = context;
  }

  /** Returns whether the volume is reserved or needs no reservation. Starts no process, so it may be called often. */
  async isSatisfied(volume: Volume): Promise<boolean> {
    return !needsReservation(volume) || (this.#reserved.has(volume.id) && (await holeBytes(volume)) === 0);
  }

  /** Reserves all of an existing image, or nothing if it does not fit. Resolves with the reason for a failure. */
  async reserve(volume: Volume): Promise<string | undefined> {
    if (!needsReservation(volume)) return undefined;
    this.#reserved.delete(volume.id);
    try {
      // One at a time: two images must not count on the same free space.
      await this.#mutex.runExclusive("free space", () => this.#allocate(volume));
    } catch (error) {
      return `failed to reserve the space of ${imageOf(volume)}: ${errorMessage(error)}`;
    }
    this.#reserved.add(volume.id);
    return undefined;
  }

  /**
   * Disables discards on an open, reserved volume. A loop device turns discards and zeroing requests into holes,
   * whether they come from fstrim, from ext4's lazy initialization, or from mkfs in a pod. Only a sparse image may
   * release its space that way.
   */
  async protect(volume: Volume): Promise<void> {
    const device = this.#reserved.has(volume.id)
      ? await loopDeviceOf(this.#context.tools, volume)
      : undefined;
    if (device !== undefined) await disableDiscards(device);
  }

  /** Call this after a volume was closed. Its space stays reserved. */
  async releaseDevice(volume: Volume): Promise<void> {
    this.#reserved.delete(volume.id);
    if (volume.enforcement === "image") await restoreDiscardsOfFreeDevices();
  }

  async #allocate(volume: Volume): Promise<void> {
    const { tools } = this.#context;
    const image = imageOf(volume);
    const hostFsType = await reflinkFileSystemOf(volume);
    // Overwriting a block that is shared with a reflink copy takes a new block.
    const sharedBytes =
      hostFsType === "xfs" ? 1024 * Number(await tools.run(["bash", "-c", countShared, "count", image])) : 0;
    const neededBytes = (await holeBytes(volume)) + sharedBytes;
    if (neededBytes > (await reservableBytes(this.#context, volume.directory)))
      throw new Error("the disk has too little free space");
    if (hostFsType === "btrfs" && !/^\S*C/.test(await tools.run(["lsattr", image])))
      throw new Error("the image is a copy-on-write file on btrfs; a clone of the PVC will not be");
    if (sharedBytes > 0) {
      const argv = ["xfs_io", "-c", `funshare 0 ${(await stat(image)).size}`, image];
      await tools.run(argv, { lock: volume.directory, isLong: true });
    }
    // Preallocating sets the modification time, which dates the last write to a copy of a replicated volume.
    if (neededBytes === 0 && volume.drbdMinor !== undefined) return;
    await preallocate(tools, volume);
    if ((await holeBytes(volume)) > 0)
      throw new Error("the host's file system does not support preallocation");
  }
}
