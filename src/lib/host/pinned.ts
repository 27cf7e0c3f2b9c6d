/**
 * Gives the kubelet, which runs as root, race-free access to files that a container or user can change.
 *
 * A path can be redirected between a check and its use, but a file descriptor cannot. Node has no openat(2), so this
 * file uses /proc/self/fd/N/NAME, which the kernel resolves relative to descriptor N.
 */
import { constants } from "node:fs";
import type { Stats } from "node:fs";
import { chmod, mkdir, open, readFile, readdir, realpath } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join, relative } from "node:path";
import { ignoreErrorCodes } from "#lib/base/errors.ts";

/** One path component. Names from a directory listing are Buffers, because they need not be valid UTF-8. */
export type FileName = string | Buffer;

/**
 * O_PATH, for which Node has no constant. The file is not opened, so a FIFO cannot block and a device has no side
 * effects.
 */
const pathOnlyFlag = 0o10_000_000;

/** A reference to a file of any type that is unaffected by later changes to its path. Declare it with `await using`. */
export class PinnedFile implements AsyncDisposable {
  /** The metadata at the time that the file was pinned. */
  readonly stats: Stats;
  readonly #handle: FileHandle;

  private constructor(handle: FileHandle, stats: Stats) {
    this.#handle = handle;
    this.stats = stats;
  }

  /** Follows symlinks. Use it only for paths that nobody but the kubelet or the node's administrator can change. */
  static trusted(path: string): Promise<PinnedFile> {
    return PinnedFile.#pin(path, 0);
  }

  static async #pin(path: string | Buffer, flags: number): Promise<PinnedFile> {
    const handle = await open(path, pathOnlyFlag | flags);
    try {
      return new PinnedFile(handle, await handle.stat());
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /** The descriptor, for a child process. */
  get fd(): number {
    return this.#handle.fd;
  }

  /** A path that refers to this file until it is disposed. */
  get path(): string {
    return `/proc/self/fd/${this.#handle.fd}`;
  }

  /**
   * Returns an entry's path. Use it only with calls that do not follow a final symlink: mkdir, rename, unlink, symlink.
   */
  entryPath(name: FileName): Buffer {
    if (name.includes("/") || ["", ".", ".."].includes(name.toString()))
      throw new Error(`invalid file name ${JSON.stringify(name.toString())}`);
    return Buffer.concat([Buffer.from(`${this.path}/`), Buffer.from(name)]);
  }

  names(): Promise<Buffer[]> {
    return readdir(this.path, "buffer");
  }

  /** Pins a directory entry without following a symlink. */
  entry(name: FileName): Promise<PinnedFile> {
    return PinnedFile.#pin(this.entryPath(name), constants.O_NOFOLLOW);
  }

  /** Pins a subdirectory. Rejects with ENOTDIR for any other type, including a symlink. */
  directory(name: FileName): Promise<PinnedFile> {
    return PinnedFile.#pin(this.entryPath(name), constants.O_NOFOLLOW | constants.O_DIRECTORY);
  }

  /** Like `directory`, but creates a missing directory with `mode`, regardless of the umask. */
  async ensureDirectory(name: FileName, mode: number): Promise<PinnedFile> {
    try {
      await mkdir(this.entryPath(name), mode);
      await using created = await this.directory(name);
      await chmod(created.path, mode);
    } catch (error) {
      ignoreErrorCodes("EEXIST")(error);
    }
    return this.directory(name);
  }

  /** Walks a relative path, calling `step` for each component. The default `step` does not follow symlinks. */
  async descend(
    path: string,
    step = (from: PinnedFile, name: string) => from.entry(name),
  ): Promise<PinnedFile> {
    let current = await PinnedFile.trusted(this.path);
    for (const name of pathComponents(path)) {
      await using parent = current;
      current = await step(parent, name);
    }
    return current;
  }

  /** Resolves a relative path, following symlinks. Rejects with EXDEV if the target is outside this directory. */
  async resolveInside(path: string): Promise<PinnedFile> {
    const root = await realpath(this.path);
    const resolved = relative(root, await realpath(join(root, path)));
    if (pathComponents(resolved)[0] === "..")
      throw fileError("EXDEV", `${path} resolves to a path outside ${root}`);
    // The resolved path contained no symlinks, so any symlink found now was swapped in concurrently.
    await using found = await this.descend(resolved);
    if (found.stats.isSymbolicLink())
      throw fileError("EXDEV", `${path} was replaced by a symlink while it was being resolved`);
    return await PinnedFile.trusted(found.path);
  }

  /** Opens the file for reading. Rejects with EINVAL unless it is a regular file. */
  async read(): Promise<FileHandle> {
    if (!this.stats.isFile()) throw fileError("EINVAL", "not a regular file");
    // Without O_NONBLOCK, a process that holds a lease on the file could stall the open.
    return open(this.path, constants.O_RDONLY | constants.O_NONBLOCK);
  }

  /** The mount ID distinguishes mounts better than the device number, which a bind mount shares with its source. */
  async mountId(): Promise<number> {
    const fdinfo = await readFile(`/proc/self/fdinfo/${this.#handle.fd}`, "latin1");
    return Number(/^mnt_id:\s*(\d+)/m.exec(fdinfo)?.[1]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#handle.close();
  }
}

export function pathComponents(path: string): string[] {
  return path.split("/").filter((step) => step !== "" && step !== ".");
}

export function fileError(code: string, message: string): NodeJS.ErrnoException {
  return Object.assign(new Error(message), { code });
}
