/**
 * Simulates a power cut for `trivet lab`, by dropping the unflushed data of a simulated host's disk image. The same
 * ioctl would destroy real data on any other file system. Only this file uses it, and it verifies the target on the
 * descriptor that receives the ioctl.
 */
import { dlopen, getInt32 } from "node:ffi";
import { constants, open } from "node:fs/promises";
import { getSystemErrorName } from "node:util";

import { loopDevicesOf } from "./loop-devices.ts";

const { functions: libc } = dlopen(null, {
  ioctl: { arguments: ["int32", "uint64", "buffer"], return: "int32" },
  __errno_location: { arguments: [], return: "pointer" },
});
const errnoAddress = libc.__errno_location();

/** EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH */
const shutdown = { request: 0x8004587dn, noLogFlush: 2 };

/**
 * Shuts the file system down, so that all I/O fails until the image is mounted again. Rejects without any effect unless
 * `image` is mounted at `mountPoint`.
 */
export async function shutDownImage(image: string, mountPoint: string): Promise<void> {
  // The open descriptor pins the file system, so its loop device cannot be reassigned after the check.
  await using root = await open(
    mountPoint,
    constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW,
  );
  const { dev } = await root.stat({ bigint: true });
  if (!(await loopDevicesOf(image)).some(({ device }) => device === dev))
    throw new Error(`refusing to drop unflushed data: ${mountPoint} is not a mount of ${image}`);
  const flags = Buffer.alloc(4);
  flags.writeUInt32LE(shutdown.noLogFlush);
  if (libc.ioctl(root.fd, shutdown.request, flags) < 0)
    throw new Error(`failed to shut down ${mountPoint}: ${getSystemErrorName(-getInt32(errnoAddress))}`);
}
