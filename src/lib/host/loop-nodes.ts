/**
 * Creates the device nodes of loop devices in a container. Its /dev is a copy from the time of its start, so a device
 * that the kernel adds on request does not appear, and mount(8) and losetup(8) fail to open it.
 */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { mountIdOf, mountTable } from "./host-mounts.ts";
import { readKernelFile } from "./kernel-file.ts";
import { execute } from "./subprocess.ts";

const loopMajor = "7";
/** Other volumes and other containers may take devices before the caller does. */
const spareNodes = 16;

/** Call it before attaching a loop device. If a node cannot be created, the attachment reports the error. */
export async function createLoopNodes(): Promise<void> {
  const devId = mountIdOf("/dev");
  if (
    !existsSync("/dev/loop-control") ||
    mountTable().some(({ id, type }) => id === devId && type === "devtmpfs")
  )
    return;
  const existing = (await readdir("/sys/block")).flatMap((name) => /^loop(\d+)$/.exec(name)?.[1] ?? []);
  const minorsPerDevice = Number(await readKernelFile("/sys/module/loop/parameters/max_part")) + 1;
  // The kernel gives a new device the lowest unused number.
  const lowest = Array.from({ length: existing.length + spareNodes }, (_, number) => number);
  for (const number of [...existing.map(Number), ...lowest]) {
    const path = `/dev/loop${number}`;
    if (!existsSync(path))
      await execute("mknod", ["-m", "600", path, "b", loopMajor, String(number * minorsPerDevice)]);
  }
}
