/** Opens a backup destination (a directory or an S3 bucket), lists its backups, and checks that it is usable. */
import { randomUUID } from "node:crypto";
import { statfsSync } from "node:fs";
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

/** The statfs types of NFS, SMB (two), Ceph, 9P, and FUSE, which sshfs, rclone and virtiofs use. */
const networkFileSystems = [0x6969, 0xff534d42, 0xfe534d42, 0xc36400, 0x1021997, 0x65735546];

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

/** Returns whether the destination outlasts this machine. A directory must exist. */
export function isRemote(destination: Destination, dataDir: string): boolean {
  if (destination.type === "s3") return true;
  return networkFileSystems.includes(statfsSync(destinationLocation(destination, dataDir)).type);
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
