/** Opens a backup destination (a directory or an S3 bucket), lists its backups, and checks that it is usable. */
import { randomUUID } from "node:crypto";
import { existsSync, statfsSync } from "node:fs";
import { dirname } from "node:path";
import { DirectoryStorage } from "./directory-storage.ts";
import type { BackupName } from "./names.ts";
import { parseFileName } from "./names.ts";
import type { Destination } from "./policy.ts";
import { destinationLocation } from "./policy.ts";
import { BucketStorage } from "./s3/bucket-storage.ts";
import type { Storage } from "./storage.ts";

export interface StoredBackup extends BackupName {
  sizeBytes: number;
}

/** The statfs types of file systems whose data is on other machines. sshfs, rclone, GlusterFS and virtiofs use FUSE. */
const networkFileSystems = Object.values({
  nfs: 0x6969,
  smb: 0x517b,
  cifs: 0xff534d42,
  smb2: 0xfe534d42,
  ceph: 0xc36400,
  v9fs: 0x1021997,
  fuse: 0x65735546,
  openAfs: 0x5346414f,
  kernelAfs: 0x6b414653,
  lustre: 0xbd00bd0,
  gpfs: 0x47504653,
  gfs2: 0x1161970,
  ocfs2: 0x7461636f,
  vboxsf: 0x786f4256,
});

/** `signal` aborts reads and writes in progress. */
export function openStorage(
  destination: Destination,
  dataDir: string,
  signal = new AbortController().signal,
): Storage {
  return destination.type === "s3"
    ? new BucketStorage(destination, signal)
    : new DirectoryStorage(destinationLocation(destination, dataDir), dataDir, signal);
}

/** Returns whether the destination is outside this machine. A directory need not exist yet. */
export function isRemote(destination: Destination, dataDir: string): boolean {
  if (destination.type === "s3") return true;
  let path = destinationLocation(destination, dataDir);
  while (!existsSync(path) && path !== dirname(path)) path = dirname(path);
  return networkFileSystems.includes(statfsSync(path).type);
}

/** Returns the backups of all clusters, oldest first. */
export async function listBackups(storage: Storage): Promise<StoredBackup[]> {
  const backups = (await storage.list()).flatMap(({ file, sizeBytes }) => {
    const name = parseFileName(file);
    return name === undefined ? [] : [{ ...name, sizeBytes }];
  });
  return backups.sort((a, b) => a.timeMs - b.timeMs);
}

/** Throws unless files can be written, listed and removed at the destination. */
export async function probeDestination(destination: Destination, dataDir: string): Promise<void> {
  const storage = openStorage(destination, dataDir);
  const file = `.trivet-probe-${randomUUID()}`;
  await storage.write(file, (write) => write(Buffer.from("trivet\n")));
  const files = await storage.list().finally(() => storage.remove(file));
  if (!files.some((each) => each.file === file))
    throw new Error(
      `${destinationLocation(destination, dataDir)} did not list a test file that was just written: use a destination that only Trivet writes to`,
    );
}
