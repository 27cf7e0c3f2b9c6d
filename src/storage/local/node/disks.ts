/**
 * The backend for local PersistentVolumes that are block devices ("disks"): loop-mounted image files or LVM volumes. It
 * manages the file system on the disk, unless the volume is in block mode.
 */
import { existsSync } from "node:fs";
import { chmod, mkdir, readFile, rm, rmdir, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { errorMessage, hasCode, ignoreErrorCodes } from "#lib/base/errors.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { isMountPoint } from "#node/volumes/mounts.ts";
import type { Placement } from "../plan/calls.ts";
import type { VolumeBackend } from "./backend.ts";
import { ext4Arguments, firstDiskBytes, nextDiskBytes, usableBytes } from "./disk-sizes.ts";
import type { Volume } from "./volume-records.ts";
import { flushCommand } from "./tools.ts";
import type { Tools } from "./tools.ts";

/** The storage behind a disk: an image file or a logical volume. */
export interface DiskMedium extends Pick<
  VolumeBackend,
  "location" | "usedBytes" | "snapshotBytes" | "remove"
> {
  /** Returns the file or device through which the file system is accessed. */
  path(volume: Volume): string;
  mountOptions(volume: Volume): Promise<string[]>;
  diskBytes(volume: Volume): Promise<number>;
  allocate(volume: Volume, sizeBytes: number): Promise<void>;
  /** Preallocates the disk's space on the host. Call this after mkfs and resize2fs, which punch holes. */
  reserve(volume: Volume): Promise<void>;
  /** Makes a point-in-time copy of `source`. */
  copy(source: Volume, volume: Volume, control: SourceControl): Promise<void>;
  /** Never shrinks the disk. */
  extend(volume: Volume, sizeBytes: number): Promise<void>;
  /** Extends a copy of a replicated volume. Returns false if another node serves the volume. */
  extendCopy?(volume: Volume): Promise<boolean>;
  /** Ensures that the disk's `location` can be opened. */
  activate(volume: Volume): Promise<void>;
  /** Attaches the disk as a block device, and returns the device's path. */
  attach(volume: Volume): Promise<string>;
  detach(volume: Volume): Promise<void>;
  /** Returns the disk's device if it is mounted or attached. */
  deviceInUse(volume: Volume): Promise<string | undefined>;
}

/** Acts on the source of a copy. */
interface SourceControl {
  /** Writes cached data to the disk, without blocking further writes. */
  flush: () => Promise<void>;
  /** Runs a command while the file system is frozen. */
  runFrozen: (argv: string[]) => Promise<void>;
}

/** Pods get this subdirectory, because databases reject a data directory that contains lost+found. */
const dataName = "data";
/**
 * Thaws the file system even if the node process is killed during the copy. dash skips the EXIT trap after any untrapped
 * signal, such as the SIGPIPE from reporting a killed copy to a dead node process.
 *
 * If someone else has frozen the file system, as a backup tool's hook does, the copy uses that freeze and leaves it.
 * Anyone can end either freeze early, so the copy counts only if the image has not changed.
 */
const freezeScript = `point=$1; mark=$2; image=$3; shift 3; signals="HUP INT QUIT TERM"
trap '' PIPE
trap 'trap "" $signals; exit 1' $signals
trap 'trap "" $signals; [ ! -e "$mark" ] || { fsfreeze --unfreeze "$point"; rm -f "$mark"; }' EXIT
true >"$mark" || exit
fsfreeze --freeze "$point" || { rm "$mark" && sync --file-system "$point"; } || exit
before=$(stat --format=%y "$image") && "$@" || exit
[ "$(stat --format=%y "$image")" = "$before" ] && exit
echo "another process thawed the file system during the copy" >&2; exit 1`;
const sysResourceBit = 1n << 24n;
/** The exit codes of e2fsck for errors that it has corrected. */
const repairedExitCodes = [1, 2, 3];
/** Sizing usually takes two or three rounds. */
const maxSizingRounds = 16;
const releaseWait = { timeoutMs: 10_000, intervalMs: 50 };

export function createDiskBackend(tools: Tools, medium: DiskMedium): VolumeBackend {
  const fileSystems = new FileSystems(tools, medium);

  /**
   * Extends the disk until its file system holds `sizeBytes`. The overhead is measured, since it depends on the host's tools
   * and on the size at which the file system was created. `fill` fits the file system to the disk, and resolves with its new
   * capacity, or with undefined if that has to wait.
   */
  async function extendUntilLargeEnough(
    volume: Volume,
    fill: () => Promise<number | undefined>,
  ): Promise<boolean> {
    for (let round = 0; round < maxSizingRounds; round++) {
      // Read first: resize2fs truncates an image to the part that it uses.
      const diskBytes = await medium.diskBytes(volume);
      const capacityBytes = await fill();
      if (capacityBytes === undefined) return false;
      const nextBytes = nextDiskBytes(volume.sizeBytes, diskBytes, capacityBytes, round);
      if (nextBytes === undefined) return true;
      await medium.extend(volume, nextBytes);
    }
    throw new Error(`failed to size ${medium.location(volume)}: its file system does not grow with the disk`);
  }

  async function reserveAndFlush(volume: Volume): Promise<void> {
    await medium.reserve(volume);
    await fileSystems.run(volume, flushCommand(medium.location(volume)));
  }

  return {
    location: (volume) => medium.location(volume),
    usedBytes: (volume) => medium.usedBytes(volume),
    snapshotBytes: (volume) => medium.snapshotBytes(volume),
    diskBytes: (volume) => medium.diskBytes(volume),
    recover: (volume) => fileSystems.recover(volume),
    check: (volume, isForced) => fileSystems.check(volume, isForced),

    async changeStamp(volume) {
      await fileSystems.flush(volume);
      return String((await stat(medium.location(volume), { bigint: true })).mtimeNs);
    },

    async create(volume, source) {
      const { fsType, sizeBytes } = volume;
      await medium.allocate(
        volume,
        source ? await medium.diskBytes(source) : firstDiskBytes(sizeBytes, fsType),
      );
      if (source !== undefined)
        await medium.copy(source, volume, {
          flush: () => fileSystems.flush(source),
          runFrozen: (argv) => fileSystems.runFrozen(source, argv),
        });
      else if (fsType !== undefined)
        await extendUntilLargeEnough(volume, () => fileSystems.format(volume, fsType));
      await reserveAndFlush(volume);
    },

    async grow(volume) {
      const { fsType, sizeBytes } = volume;
      // Both copies must get the same size, so it is estimated instead of measured.
      if (volume.drbdMinor !== undefined)
        return (
          (await medium.extendCopy?.(volume)) === true &&
          (!fsType || (await fileSystems.grow(volume, fsType)) !== undefined)
        );
      await medium.activate(volume);
      await medium.extend(volume, sizeBytes);
      const isGrown =
        fsType === undefined ||
        (await extendUntilLargeEnough(volume, () => fileSystems.grow(volume, fsType)));
      await reserveAndFlush(volume);
      return isGrown;
    },

    async open(volume, mountPoint, mountOptions) {
      if (volume.isBlock) return medium.attach(volume);
      if (!(await hasMount(mountPoint))) await fileSystems.mount(volume, mountPoint, mountOptions);
      return join(mountPoint, dataName);
    },

    close: (volume, mountPoint) =>
      volume.isBlock ? medium.detach(volume) : fileSystems.unmount(volume, mountPoint),

    async remove(volume) {
      await fileSystems.recover(volume);
      await medium.detach(volume);
      await medium.remove(volume);
    },
  };
}

/** Mounts, freezes, formats, grows and checks the ext4 and xfs file systems on one medium. */
class FileSystems {
  readonly #tools: Tools;
  readonly #medium: DiskMedium;

  constructor(tools: Tools, medium: DiskMedium) {
    this.#tools = tools;
    this.#medium = medium;
  }

  run(volume: Volume, argv: string[], okExitCodes: number[] = []): Promise<string> {
    return this.#tools.run(argv, { lock: volume.directory, isLong: true, okExitCodes });
  }

  async mount(volume: Volume, target: string, extraOptions: readonly string[] = []): Promise<void> {
    // A copy has the same UUID as its source, which xfs would reject.
    const fsOptions = volume.fsType === "xfs" ? ["nouuid"] : [];
    const options = [
      "nodev",
      ...(await this.#medium.mountOptions(volume)),
      ...fsOptions,
      ...extraOptions,
    ].join(",");
    await this.#medium.activate(volume);
    const argv = ["mount", "-t", volume.fsType ?? "", "-o", options, this.#medium.path(volume), target];
    await this.#tools.run(argv, { lock: volume.directory });
  }

  /** If pods use the volume, this is a second mount of the same file system. */
  async #whileMounted<T>(volume: Volume, work: (mountPoint: string) => Promise<T>): Promise<T> {
    await this.unmount(volume);
    const isIdle = async () => (await this.#medium.deviceInUse(volume)) === undefined;
    const wasIdle = await isIdle();
    await mkdir(workMountPointOf(volume));
    try {
      await this.mount(volume, workMountPointOf(volume));
      return await work(workMountPointOf(volume));
    } finally {
      await this.unmount(volume);
      // udev, or a container that is just starting, may hold the device for a moment after it was unmounted.
      if (wasIdle) await waitUntil(isIdle, releaseWait);
    }
  }

  async unmount(volume: Volume, mountPoint = workMountPointOf(volume)): Promise<void> {
    if (await hasMount(mountPoint)) await this.run(volume, ["umount", mountPoint]);
    await rmdir(mountPoint).catch(ignoreErrorCodes("ENOENT"));
  }

  async recover(volume: Volume): Promise<void> {
    await thaw(this.#tools, volume);
    await this.unmount(volume);
  }

  async flush(volume: Volume): Promise<void> {
    const device = await this.#medium.deviceInUse(volume);
    if (device === undefined) return;
    if (volume.isBlock) await this.run(volume, flushCommand(device));
    else await this.#whileMounted(volume, (path) => this.run(volume, ["sync", "--file-system", path]));
  }

  async runFrozen(source: Volume, argv: string[]): Promise<void> {
    const device = await this.#medium.deviceInUse(source);
    if (device !== undefined && !source.isBlock)
      return this.#whileMounted(source, async (mountPoint) => {
        const paths = [mountPoint, freezeMarkOf(source), this.#medium.location(source)];
        await this.run(source, ["sh", "-c", freezeScript, "copy", ...paths, ...argv]).finally(() =>
          this.recover(source),
        );
      });
    if (device !== undefined) await this.run(source, flushCommand(device));
    await this.run(source, argv);
  }

  /** Resolves with the new capacity, or with undefined if the volume must be unmounted first. */
  async grow(volume: Volume, fsType: Placement["fsType"]): Promise<number | undefined> {
    const path = this.#medium.path(volume);
    if (fsType === "xfs")
      await this.#whileMounted(volume, (mountPoint) => this.run(volume, ["xfs_growfs", mountPoint]));
    else if (await canResizeOnline())
      await this.#whileMounted(volume, async () =>
        this.run(volume, ["resize2fs", (await this.#medium.deviceInUse(volume)) ?? path]),
      );
    else {
      if (!(await this.check(volume, true))) return undefined;
      await this.run(volume, ["resize2fs", path]);
    }
    const diskBytes = await this.#medium.diskBytes(volume);
    return usableBytes(
      fsType,
      diskBytes,
      await this.#whileMounted(volume, (mountPoint) => statfs(mountPoint)),
    );
  }

  /** Resolves with the space that is available for files. */
  async format(volume: Volume, fsType: Placement["fsType"]): Promise<number> {
    // The defaults cannot be mounted from a device with 4096-byte sectors: 512 for xfs, and 1024 for a small ext4.
    const path = this.#medium.path(volume);
    const args =
      fsType === "xfs"
        ? ["-f", "-s", "size=4096", path]
        : ["-F", "-m", "0", "-b", "4096", ...ext4Arguments(path, await this.#medium.diskBytes(volume))];
    await this.run(volume, [`mkfs.${fsType}`, "-q", ...args]);
    return this.#whileMounted(volume, async (mountPoint) => {
      await mkdir(join(mountPoint, dataName));
      await chmod(join(mountPoint, dataName), 0o777);
      const { bavail, bsize } = await statfs(mountPoint);
      return bavail * bsize;
    });
  }

  async check(volume: Volume, isForced: boolean): Promise<boolean> {
    // xfs has no quick check besides the one that the kernel makes when mounting.
    if (volume.isBlock || (volume.fsType === "xfs" && !isForced)) return true;
    await this.#medium.activate(volume);
    if ((await this.#medium.deviceInUse(volume)) !== undefined) return false;
    const path = this.#medium.path(volume);
    try {
      if (volume.fsType === "xfs") {
        // Only the kernel can replay the log.
        await this.#whileMounted(volume, () => Promise.resolve());
        await this.run(volume, ["xfs_repair", "-n", path]);
      } else await this.run(volume, ["e2fsck", "-p", ...(isForced ? ["-f"] : []), path], repairedExitCodes);
      return true;
    } catch (cause) {
      const repair = volume.fsType === "xfs" ? "xfs_repair" : "e2fsck -fy";
      const advice = `Stop the volume's pods, make a copy of it, and run "${repair} ${path}" on the node`;
      throw new Error(`the file system check failed: ${errorMessage(cause)}. ${advice}`, { cause });
    }
  }
}

/** Undoes only Trivet's own freeze. Does not wait for a copy that has outlived its node process, because that copy is discarded. */
export async function thaw(tools: Tools, volume: Volume): Promise<void> {
  if (!existsSync(freezeMarkOf(volume))) return;
  // fsfreeze exits with 1 if nothing was frozen.
  if (await hasMount(workMountPointOf(volume)))
    await tools.run(["fsfreeze", "--unfreeze", workMountPointOf(volume)], { okExitCodes: [1] });
  await rm(freezeMarkOf(volume), { force: true });
}

/** Exists while Trivet may have frozen the file system. */
function freezeMarkOf({ directory }: Volume): string {
  return join(directory, "frozen");
}

/** An xfs that has shut down fails with EIO, and must still be unmounted. */
export async function hasMount(mountPoint: string): Promise<boolean> {
  try {
    return (await isMountPoint(mountPoint).catch(ignoreErrorCodes("ENOENT"))) === true;
  } catch (error) {
    if (hasCode(error, "EIO")) return true;
    throw error;
  }
}

/** The temporary mount point for maintenance, such as formatting, copying and resizing. */
export function workMountPointOf({ directory }: Volume): string {
  return join(directory, "work");
}

/** Online resizing of ext4 requires CAP_SYS_RESOURCE, which root does not have in some sandboxes. */
async function canResizeOnline(): Promise<boolean> {
  const [, effective = "0"] = /^CapEff:\s*(\w+)/m.exec(await readFile("/proc/self/status", "utf8")) ?? [];
  return (BigInt(`0x${effective}`) & sysResourceBit) !== 0n;
}
