/**
 * Stores backups as files of mode 0600 in a directory, which other nodes, clusters and programs may use concurrently.
 */
import { randomBytes } from "node:crypto";
import { constants, lstatSync, readdirSync, statfsSync, statSync } from "node:fs";
import type { Stats } from "node:fs";
import { open, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { getSystemErrorMessage } from "node:util";
import { hasCode, toError } from "#lib/base/errors.ts";
import { flushPath } from "#lib/host/flush.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import { isTrustedUid } from "#lib/host/root-only.ts";
import { withPinnedDirectory } from "./pinned-directory.ts";
import type { Content, Storage, StoredFile } from "./storage.ts";

/** This much space is left free on the datastore's disk, so that a backup never stops the cluster's writes. */
const reserveBytes = 128 << 20;
const partialPattern = /^\.trivet-[0-9a-f]{16}\.partial$/;
const abandonedAfterMs = 600_000;

export class DirectoryStorage implements Storage {
  readonly #path: string;
  readonly #dataDir: string;
  readonly #signal: AbortSignal;

  constructor(path: string, dataDir: string, signal: AbortSignal) {
    this.#path = path;
    this.#dataDir = dataDir;
    this.#signal = signal;
  }

  async list(): Promise<StoredFile[]> {
    try {
      const files = await withPinnedDirectory(this.#path, { create: false }, async (pinned) =>
        listTrustedFiles(pinned),
      );
      return files.map(([file, { size }]) => ({ file, sizeBytes: size }));
    } catch (error) {
      return hasCode(error, "ENOENT") ? [] : this.#rethrow(error);
    }
  }

  async *read(file: string): AsyncGenerator<Uint8Array> {
    const flags = constants.O_NOFOLLOW | constants.O_NONBLOCK;
    const handle = await this.#withDirectory({ create: false }, (pinned) => open(join(pinned, file), flags));
    yield* handle.createReadStream({ highWaterMark: 1 << 20, signal: this.#signal });
  }

  write<T>(file: string, content: Content<T>): Promise<T> {
    return this.#withDirectory({ create: true }, async (pinned) => {
      await removeAbandoned(pinned);
      const partial = join(pinned, `.trivet-${randomBytes(8).toString("hex")}.partial`);
      try {
        const result = await this.#writeFile(partial, content);
        await rename(partial, join(pinned, file));
        await flushPath(pinned);
        return result;
      } finally {
        await rm(partial, { force: true });
      }
    });
  }

  remove(file: string): Promise<void> {
    return this.#withDirectory({ create: false }, (pinned) => rm(join(pinned, file), { force: true }));
  }

  removeFolder(folder: string): Promise<void> {
    return this.#withDirectory({ create: false }, (pinned) => removeTree(join(pinned, folder)));
  }

  async #writeFile<T>(path: string, content: Content<T>): Promise<T> {
    const handle = await open(path, "wx", 0o600);
    try {
      const { mode, dev } = await handle.stat();
      if ((mode & 0o077) !== 0)
        throw new Error(
          `${this.#path} would let other users read the cluster's keys: mount it so that files get mode 0600`,
        );
      const isDatastoreDisk = dev === statSync(this.#dataDir, { throwIfNoEntry: false })?.dev;
      const result = await content(async (bytes) => {
        this.#signal.throwIfAborted();
        if (isDatastoreDisk && freeBytes(this.#dataDir) < reserveBytes + bytes.length)
          throw new Error(
            `${this.#path}: the disk is nearly full, and the last ${reserveBytes >> 20} MiB are reserved for the datastore`,
          );
        await handle.writeFile(bytes);
      });
      await handle.sync();
      return result;
    } finally {
      await handle.close();
    }
  }

  #withDirectory<T>(options: { create: boolean }, work: (pinned: string) => Promise<T>): Promise<T> {
    return withPinnedDirectory(this.#path, options, work).catch((error: unknown) => this.#rethrow(error));
  }

  /** Rethrows a system error with the directory's real path, instead of the meaningless /proc/self/fd path. */
  #rethrow(cause: unknown): never {
    const { errno, code }: NodeJS.ErrnoException = toError(cause);
    if (errno === undefined || errno >= 0) throw cause;
    const path = this.#path;
    throw Object.assign(new Error(`${path}: ${getSystemErrorMessage(errno)}`, { cause }), { code, path });
  }
}

/**
 * Lists the regular files. In a world-writable directory, other users' files are skipped, because they could pose as
 * the latest backup. The directory's owner is trusted, because NFS maps root to "nobody".
 */
function listTrustedFiles(directory: string): [string, Stats][] {
  const { uid, mode } = statSync(directory);
  const isTrusted = (owner: number): boolean => isTrustedUid(owner) || owner === uid || (mode & 0o002) === 0;
  return readdirSync(directory).flatMap((file) => {
    const stats = lstatSync(join(directory, file), { throwIfNoEntry: false });
    return stats?.isFile() && isTrusted(stats.uid) ? [[file, stats]] : [];
  });
}

/** Removes partial files that a killed process left behind. */
async function removeAbandoned(directory: string): Promise<void> {
  for (const [file, { mtimeMs }] of listTrustedFiles(directory))
    if (partialPattern.test(file) && Date.now() - mtimeMs > abandonedAfterMs)
      await rm(join(directory, file), { force: true });
}

function freeBytes(path: string): number {
  const { bavail, bsize } = statfsSync(path);
  return bavail * bsize;
}
