/** Disks that are sparse files, behind loop devices. */
import { rm, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ignoring } from "#files/pinned.ts";
import type { Medium } from "./disks.ts";
import type { Volume } from "./shelf.ts";
import { lackOf } from "./tools.ts";
import type { Tools } from "./tools.ts";

export function images(tools: Tools): Medium {
  async function deviceInUse(volume: Volume): Promise<string | undefined> {
    const argv = ["losetup", "--noheadings", "--output", "NAME", "--associated", imageOf(volume)];
    return (await tools.run(argv)).split("\n")[0] || undefined;
  }

  return {
    // mount(8) takes the image's loop device if it has one, and a new one goes with the last mount.
    mountOptions: ["loop", "discard"],
    location: imageOf,
    deviceInUse,
    activate: () => Promise.resolve(),

    usedBytes: async (volume) => ((await stat(imageOf(volume)).catch(ignoring("ENOENT")))?.blocks ?? 0) * 512,

    async allocate(volume) {
      await writeFile(imageOf(volume), "", { mode: 0o600 });
      await truncate(imageOf(volume), volume.sizeBytes);
    },

    copy: (source, volume, frozen) => frozen(["cp", "--reflink=auto", imageOf(source), imageOf(volume)]),

    async extend(volume) {
      await truncate(imageOf(volume), volume.sizeBytes);
      await tools.run(["sync", imageOf(volume)], { isLong: true });
      const device = await deviceInUse(volume);
      if (device !== undefined) await tools.run(["losetup", "--set-capacity", device]);
    },

    attach: (volume) =>
      tools.run(["losetup", "--find", "--show", "--nooverlap", imageOf(volume)], { lock: volume.directory }),

    async detach(volume) {
      // One that goes by itself may be another image's a moment after it was looked up.
      if (!volume.isBlock) return;
      const device = await deviceInUse(volume);
      if (device !== undefined) await tools.run(["losetup", "--detach", device]);
    },

    remove: (volume) => rm(imageOf(volume), { force: true }),
  };
}

/** Undefined where the node can have them. */
export async function whyNoLoopDevices(tools: Tools): Promise<string | undefined> {
  return (
    lackOf(tools, "losetup") ??
    tools.run(["losetup", "--find"]).then(
      () => undefined,
      (error: Error) => `there are no loop devices (${error.message})`,
    )
  );
}

function imageOf({ directory }: Volume): string {
  return join(directory, "image");
}
