/**
 * Finds the loop devices of the disk images that `trivet lab` gives its simulated hosts. They are matched by the inode
 * of the backing file, because each mount namespace has its own paths.
 */
import { lstat } from "node:fs/promises";
import { run } from "#lib/host/subprocess.ts";

export interface LoopDevice {
  path: string;
  /** Device numbers are encoded as in stat(2). */
  device: bigint;
  backingDevice: bigint;
  backingInode: bigint;
  /** The kernel detaches the device when its last user closes it. */
  isAutoclear: boolean;
}

/** Returns the loop devices backed by `image`. Symbolic links are not followed, so a link has none. */
export async function loopDevicesOf(image: string): Promise<LoopDevice[]> {
  const { dev, ino } = await lstat(image, { bigint: true });
  return (await loopDevices()).filter((loop) => loop.backingDevice === dev && loop.backingInode === ino);
}

export async function loopDevices(): Promise<LoopDevice[]> {
  const columns = "NAME,MAJ:MIN,BACK-MAJ:MIN,BACK-INO,AUTOCLEAR";
  const table = await run("losetup", ["--list", "--noheadings", "--output", columns]);
  // A device that is being detached has empty columns, and does not match.
  return [...table.matchAll(/^(\S+) +(\d+:\d+) +(\d+:\d+) +(\d+) +([01]) *$/gm)].map((row) => ({
    path: row[1]!,
    device: deviceNumber(row[2]!),
    backingDevice: deviceNumber(row[3]!),
    backingInode: BigInt(row[4]!),
    isAutoclear: row[5] === "1",
  }));
}

/** Encodes "MAJOR:MINOR" as makedev(3) does. */
function deviceNumber(text: string): bigint {
  const [major = 0n, minor = 0n] = text.split(":").map(BigInt);
  return ((minor >> 8n) << 20n) | (major << 8n) | (minor & 0xffn);
}
