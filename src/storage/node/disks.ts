/**
 * Volumes that are disks, be they image files or logical volumes: the file system on them, unless they are given to pods raw.
 */
import { chmod, mkdir, readFile, rmdir } from "node:fs/promises";
import { join } from "node:path";
import { ignoring } from "#files/pinned.ts";
import { isMountPoint } from "#volumes/mounts.ts";
import type { Backend } from "./backend.ts";
import type { Volume } from "./shelf.ts";
import type { Tools } from "./tools.ts";

/** What a disk is made of. */
export interface Medium extends Pick<Backend, "location" | "usedBytes" | "remove"> {
  mountOptions: readonly string[];
  /** Of its `sizeBytes`. */
  allocate(volume: Volume): Promise<void>;
  /** The source as it is at one moment. `frozen` runs a program while nothing is written to the source. */
  copy(source: Volume, volume: Volume, frozen: (argv: string[]) => Promise<void>): Promise<void>;
  extend(volume: Volume): Promise<void>;
  /** After this its `location` can be opened. */
  activate(volume: Volume): Promise<void>;
  /** As a block device. */
  attach(volume: Volume): Promise<string>;
  detach(volume: Volume): Promise<void>;
  /** Its device, while that is mounted or attached. */
  deviceInUse(volume: Volume): Promise<string | undefined>;
}

/** Pods get this directory: its lost+found would make databases refuse the root of the file system. */
const dataName = "data";
/** The shell thaws it also when the node is killed meanwhile. */
const whileFrozen = `point=$1; shift; trap 'fsfreeze --unfreeze "$point"' EXIT; trap exit TERM; fsfreeze --freeze "$point" && "$@"`;
const sysResourceBit = 1n << 24n;

export function disks(tools: Tools, medium: Medium): Backend {
  const run = (volume: Volume, argv: string[], goodCodes: number[] = []): Promise<string> =>
    tools.run(argv, { lock: volume.directory, isLong: true, goodCodes });

  async function mount(volume: Volume, target: string, more: readonly string[] = []): Promise<void> {
    // A copy has the UUID of its source.
    const own = volume.fsType === "xfs" ? ["nouuid"] : [];
    const options = ["nodev", ...medium.mountOptions, ...own, ...more].join(",");
    await medium.activate(volume);
    const argv = ["mount", "-t", volume.fsType ?? "", "-o", options, medium.location(volume), target];
    await tools.run(argv, { lock: volume.directory });
  }

  /** Where pods have it too, this is the same file system once more. */
  async function mounted(volume: Volume, work: (point: string) => Promise<unknown>): Promise<void> {
    await unmount(volume);
    await mkdir(pointOf(volume));
    try {
      await mount(volume, pointOf(volume));
      await work(pointOf(volume));
    } finally {
      await unmount(volume);
    }
  }

  async function unmount(volume: Volume, point = pointOf(volume)): Promise<void> {
    if (await isMountPoint(point).catch(ignoring("ENOENT"))) await run(volume, ["umount", point]);
    await rmdir(point).catch(ignoring("ENOENT"));
  }

  async function recover(volume: Volume): Promise<void> {
    // It ends with 1 where nothing was frozen.
    if (await isMountPoint(pointOf(volume)).catch(ignoring("ENOENT")))
      await run(volume, ["fsfreeze", "--unfreeze", pointOf(volume)], [1]);
    await unmount(volume);
  }

  async function frozen(source: Volume, argv: string[]): Promise<void> {
    const device = await medium.deviceInUse(source);
    if (device !== undefined && !source.isBlock)
      return mounted(source, (point) =>
        run(source, ["sh", "-c", whileFrozen, "copy", point, ...argv]).finally(() => recover(source)),
      );
    if (device !== undefined) await run(source, ["sync", device]);
    await run(source, argv);
  }

  async function growFileSystem(volume: Volume): Promise<boolean> {
    const path = medium.location(volume);
    if (volume.fsType === "xfs") await mounted(volume, (point) => run(volume, ["xfs_growfs", point]));
    else if (await mayResizeOnline())
      await mounted(volume, async () =>
        run(volume, ["resize2fs", (await medium.deviceInUse(volume)) ?? path]),
      );
    else {
      if ((await medium.deviceInUse(volume)) !== undefined) return false;
      await run(volume, ["e2fsck", "-f", "-p", path], [1]);
      await run(volume, ["resize2fs", path]);
    }
    return true;
  }

  return {
    location: (volume) => medium.location(volume),
    usedBytes: (volume) => medium.usedBytes(volume),
    recover,

    async make(volume, source) {
      await medium.allocate(volume);
      if (source !== undefined) await medium.copy(source, volume, (argv) => frozen(source, argv));
      else if (volume.fsType !== undefined) {
        const flags = volume.fsType === "xfs" ? ["-f"] : ["-F", "-m", "0"];
        await run(volume, [`mkfs.${volume.fsType}`, "-q", ...flags, medium.location(volume)]);
        await mounted(volume, async (point) => {
          await mkdir(join(point, dataName));
          await chmod(join(point, dataName), 0o777);
        });
      }
      await run(volume, ["sync", medium.location(volume)]);
    },

    async grow(volume) {
      await medium.activate(volume);
      await medium.extend(volume);
      return volume.isBlock || growFileSystem(volume);
    },

    async open(volume, point, mountOptions) {
      if (volume.isBlock) return medium.attach(volume);
      if (!(await isMountPoint(point))) await mount(volume, point, mountOptions);
      return join(point, dataName);
    },

    close: (volume, point) => (volume.isBlock ? medium.detach(volume) : unmount(volume, point)),

    async remove(volume) {
      await recover(volume);
      await medium.detach(volume);
      await medium.remove(volume);
    },
  };
}

/** The node's own mount, for the time of some work. */
function pointOf({ directory }: Volume): string {
  return join(directory, "work");
}

/** ext4 asks for CAP_SYS_RESOURCE, which root lacks in some sandboxes. */
async function mayResizeOnline(): Promise<boolean> {
  const [, effective = "0"] = /^CapEff:\s*(\w+)/m.exec(await readFile("/proc/self/status", "utf8")) ?? [];
  return (BigInt(`0x${effective}`) & sysResourceBit) !== 0n;
}
