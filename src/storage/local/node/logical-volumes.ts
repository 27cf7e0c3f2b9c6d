/** Stores local volumes as logical volumes in an LVM volume group. `disks.ts` manages the file systems on them. */
import type { DiskMedium } from "./disks.ts";
import type { Volume } from "./volume-records.ts";
import { checkInstalled, uncachedReadFlags } from "./tools.ts";
import type { Tools } from "./tools.ts";

/** The exit code of vgs for an unknown volume group. */
const notFoundExitCode = 5;
/** The space for the writes to a volume while it is copied, relative to its size. */
const tempSnapshotPercent = 20;
const reportFlags = ["--noheadings", "--nosuffix", "--units", "b", "--options"];

export function createLvmMedium(tools: Tools): DiskMedium {
  const lvm = (volume: Volume, ...args: string[]): Promise<string> =>
    tools.run(["lvm", ...args], { lock: volume.directory });
  const runLong = (volume: Volume, ...argv: string[]): Promise<string> =>
    tools.run(argv, { lock: volume.directory, isLong: true });
  const activate = async (volume: Volume): Promise<void> => {
    await lvm(volume, "lvchange", "--activate", "y", nameOf(volume));
  };

  /**
   * Returns one field of a logical volume, or "" if the volume does not exist. Rejects if the volume group does not
   * exist.
   */
  const query = (volume: Volume, field: string, name = volume.id): Promise<string> =>
    lvm(volume, "lvs", ...reportFlags, field, "--select", `lv_name=${name}`, volume.volumeGroup ?? "");

  async function removeIfExists(volume: Volume, name: string): Promise<void> {
    if ((await query(volume, "lv_name", name)) !== "")
      await lvm(volume, "lvremove", "--yes", `${volume.volumeGroup}/${name}`);
  }

  const diskBytes = async (volume: Volume): Promise<number> => Number(await query(volume, "lv_size"));

  return {
    mountOptions: () => Promise.resolve([]),
    diskBytes,
    snapshotBytes: async (volume) => ((await diskBytes(volume)) * (100 + tempSnapshotPercent)) / 100,
    reserve: () => Promise.resolve(),
    location: deviceOf,
    path: deviceOf,
    usedBytes: () => Promise.resolve(0),
    activate,

    async allocate(volume, sizeBytes) {
      const { id, volumeGroup = "" } = volume;
      await lvm(volume, "lvcreate", "--yes", "--name", id, "--size", `${sizeBytes}b`, volumeGroup);
    },

    // An LVM snapshot provides the point in time. It slows down its origin and cannot outlive it, so it is copied and
    // then removed.
    async copy(source, volume) {
      const tempSnapshot = tempSnapshotNameOf(volume);
      await activate(source);
      const size = ["--extents", `${tempSnapshotPercent}%ORIGIN`];
      await lvm(volume, "lvcreate", "--yes", "--snapshot", ...size, "--name", tempSnapshot, nameOf(source));
      try {
        const from = `if=/dev/${source.volumeGroup}/${tempSnapshot}`;
        await runLong(
          volume,
          "dd",
          from,
          `of=${deviceOf(volume)}`,
          ...uncachedReadFlags,
          "oflag=nocache",
          "conv=fsync",
        );
      } finally {
        await removeIfExists(volume, tempSnapshot);
      }
    },

    async extend(volume, sizeBytes) {
      if ((await diskBytes(volume)) < sizeBytes)
        await lvm(volume, "lvextend", "--size", `${sizeBytes}b`, nameOf(volume));
    },

    async attach(volume) {
      await activate(volume);
      return deviceOf(volume);
    },

    detach: () => Promise.resolve(),

    deviceInUse: async (volume) =>
      (await query(volume, "lv_device_open")) === "open" ? deviceOf(volume) : undefined,

    async remove(volume) {
      await removeIfExists(volume, tempSnapshotNameOf(volume));
      if ((await query(volume, "lv_name")) === "") return;
      await activate(volume);
      // Erase the extents, because they are reused and a block-mode PVC could read them. This fails while the volume is
      // mounted.
      await runLong(volume, "wipefs", "--all", "--quiet", deviceOf(volume));
      await runLong(volume, "blkdiscard", "--zeroout", deviceOf(volume));
      await removeIfExists(volume, volume.id);
    },
  };
}

/** Rejects if the volume group does not exist on this node. */
export async function volumeGroupFreeBytes(tools: Tools, group: string): Promise<number> {
  const missing = checkInstalled(tools, "lvm");
  if (missing !== undefined) throw new Error(missing);
  const free = await tools.run(["lvm", "vgs", ...reportFlags, "vg_free", group], {
    okExitCodes: [notFoundExitCode],
  });
  if (free === "") throw new Error(`volume group ${group} does not exist`);
  return Number(free);
}

export async function hasLogicalVolume(tools: Tools, group: string, name: string): Promise<boolean> {
  return (
    (await tools.run(["lvm", "lvs", ...reportFlags, "lv_name", "--select", `lv_name=${name}`, group])) !== ""
  );
}

function nameOf({ volumeGroup, id }: Volume): string {
  return `${volumeGroup}/${id}`;
}

function deviceOf(volume: Volume): string {
  return `/dev/${nameOf(volume)}`;
}

function tempSnapshotNameOf({ id }: Volume): string {
  return `${id}-source`;
}
