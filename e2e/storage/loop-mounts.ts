/**
 * Releases the loop mounts of a test. The kernel frees a loop device only when its last user closes it, which can be after
 * umount(8) has returned: udev opens it for a moment, and so does a `losetup` of any other test on the machine.
 */
import { rmSync } from "node:fs";
import { must, run, waitFor } from "../harness/harness.ts";

/** Waits until no loop device is backed by `path` or by a file below it. */
export async function waitForLoopDevices(path: string): Promise<void> {
  await waitFor("the loop devices to be freed", async () => !(await must("losetup", [])).includes(path));
}

/**
 * Does not rely on the store, which may be what has failed. A file system that is unmounted while it is frozen keeps its
 * loop device.
 */
export async function removeWithMounts(directory: string): Promise<void> {
  const mountPoints = (await must("findmnt", ["--list", "--noheadings", "--output=TARGET"])).split("\n");
  const innermostFirst = mountPoints.toSorted((a, b) => b.length - a.length);
  for (const path of innermostFirst.filter((each) => each.startsWith(`${directory}/`))) {
    await run("fsfreeze", ["--unfreeze", path]);
    await must("umount", ["--lazy", path]);
  }
  rmSync(directory, { recursive: true });
  await waitForLoopDevices(directory);
}
