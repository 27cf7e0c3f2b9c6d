/**
 * Keeps the contents of Secrets off the node's disk. TLS keys, password files and the routing tables are stored in a tmpfs
 * that is mounted at `files` in the proxy's directory. It is not part of /run, which tenants could otherwise fill.
 */
import * as fs from "node:fs";
import { join } from "node:path";
import { mountTmpfs, unmount } from "#node/volumes/mounts.ts";

const tmpfsMagic = 0x01021994;

/** Does nothing if the tmpfs is mounted. */
export async function mountSecretFiles(dir: string, gid: number): Promise<void> {
  const files = join(dir, "files");
  fs.mkdirSync(files, { recursive: true, mode: 0o750 });
  if (isInMemory(files)) return;
  await mountTmpfs(files, undefined, "750").catch((cause: Error) => {
    throw new Error(`failed to mount a tmpfs for TLS keys at ${files}: ${cause.message}`, { cause });
  });
  fs.chownSync(files, 0, gid);
}

/** Call this only after nginx has exited. */
export function unmountSecretFiles(dir: string): Promise<void> {
  return unmount(join(dir, "files"));
}

/** Throws if a write below `files` would reach the disk. */
export function requireSecretFilesInMemory(dir: string): void {
  const files = join(dir, "files");
  if (!isInMemory(files)) throw new Error(`failed to store TLS keys: ${files} is not a tmpfs`);
}

export function isInMemory(path: string): boolean {
  return fs.statfsSync(path).type === tmpfsMagic;
}
