/**
 * Stores the records of the node's volumes and snapshots. Each volume is a directory with its record, `volume.json`,
 * next to its `data` or `image`.
 *
 * The storage directory has one entry per volume: the volume's directory, or a symlink to it if the StorageClass names
 * another location. The symlink has a temporary name while its target is created or removed, so a dangling symlink
 * always means that a disk is missing.
 */
import { existsSync } from "node:fs";
import {
  lstat,
  mkdir,
  readFile,
  readdir,
  readlink,
  realpath,
  rename,
  rm,
  rmdir,
  symlink,
  writeFile,
} from "node:fs/promises";
import { join } from "node:path";
import { errorMessage, hasCode, ignoreErrorCodes, toError } from "#lib/base/errors.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { flushPath } from "#lib/host/flush.ts";
import { requireRootOnlyWay } from "#lib/host/root-only.ts";
import { isVolumeId } from "../plan/calls.ts";
import { formatRecord, parseRecord } from "./volume-record.ts";
import type { VolumeRecord } from "./volume-record.ts";

export interface Volume extends VolumeRecord {
  id: string;
  /** The real path, with symlinks resolved. */
  directory: string;
}

/** A volume that exists, but whose record is missing, corrupt or unreadable. */
export interface UnreadableVolume {
  id: string;
  directory: string;
  error: Error;
}

const recordName = "volume.json";
/**
 * Empty files next to a volume's entry. "closing": close the volume once its missing disk is back. "failed": its file
 * system needs a full check, which a failing file system may be unable to record in its superblock.
 */
const markers = ["closing", "failed"] as const;
type Marker = (typeof markers)[number];

export class VolumeRecords {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  async ids(): Promise<string[]> {
    return ((await readdir(this.path).catch(ignoreErrorCodes("ENOENT"))) ?? []).filter(isVolumeId);
  }

  /** Returns undefined if the volume has no record. Rejects if the record is corrupt or its disk is missing. */
  async read(id: string): Promise<Volume | undefined> {
    const path = join(this.path, id, recordName);
    const text = await readFile(path, "utf8").catch(ignoreErrorCodes("ENOENT"));
    if (text === undefined) return this.#requireDiskMounted(id).then(() => undefined);
    try {
      return { ...parseRecord(text), id, directory: await realpath(join(this.path, id)) };
    } catch (cause) {
      throw new Error(`${path} is corrupt: ${errorMessage(cause)}`, { cause });
    }
  }

  /** Every volume whose disk is mounted. Unreadable volumes still hold data and space, so callers must handle them. */
  async scan(): Promise<{ volumes: Volume[]; unreadable: UnreadableVolume[] }> {
    const volumes: Volume[] = [];
    const unreadable: UnreadableVolume[] = [];
    for (const id of await this.ids()) {
      const directory = join(this.path, id);
      if ((await this.missingDirectory(id)) !== undefined) continue;
      try {
        // The record is created before the data and removed after it, so neither step is mistaken for a lost record.
        const hadData = hasData(directory);
        const volume = await this.read(id);
        if (volume !== undefined) volumes.push(volume);
        else if (hadData && hasData(directory)) throw new Error(`${join(directory, recordName)} is missing`);
      } catch (error) {
        // A stray file is not a volume.
        if (!hasCode(error, "ENOTDIR")) unreadable.push({ id, directory, error: toError(error) });
      }
    }
    return { volumes, unreadable };
  }

  /** Returns the directories of the volumes whose disks are missing. */
  async absent(): Promise<string[]> {
    const directories = await Promise.all((await this.ids()).map((id) => this.missingDirectory(id)));
    return directories.filter((each) => each !== undefined);
  }

  /**
   * Creates the volume's directory and record. Only root can enter the directory, whatever modes pods set inside it.
   */
  async add(id: string, parent: string, record: VolumeRecord): Promise<Volume> {
    const [realParent, root] = await Promise.all([realpath(parent), realpath(this.path)]);
    const directory = join(realParent, id);
    const entry = join(root, id);
    if (realParent !== root) {
      requireRootOnlyWay(join(parent, id));
      await symlink(directory, tempLinkOf(entry));
    }
    await mkdir(directory, { recursive: true, mode: 0o700 });
    if (realParent !== root) {
      await flushPath(realParent);
      await rename(tempLinkOf(entry), entry);
    }
    const volume = await this.write({ ...record, id, directory });
    await flushPath(root);
    return volume;
  }

  /** Writes the record atomically and durably. */
  async write(volume: Volume): Promise<Volume> {
    const { id: _, directory, ...record } = volume;
    // If the disk has been unmounted, the write must not recreate the directory below its mount point.
    await lstat(directory);
    await writeFileAtomic(join(directory, recordName), formatRecord(record));
    return volume;
  }

  /** Deletes the record and the entry. Rejects if data remains. */
  async drop(id: string): Promise<void> {
    const entry = join(this.path, id);
    for (const name of [recordName, `${recordName}.new`]) await rm(join(entry, name), { force: true });
    const remaining = await readdir(entry).catch(ignoreErrorCodes("ENOENT"));
    if (remaining?.length)
      throw new Error(`failed to remove ${entry}: it still contains ${remaining.join(", ")}`);
    for (const marker of markers) await this.unmark(id, marker);
    const found = await lstat(entry).catch(ignoreErrorCodes("ENOENT"));
    if (found?.isSymbolicLink()) {
      // Without its symlink, data that a power cut brought back would never be found.
      await flushPath(entry);
      await rename(entry, tempLinkOf(entry));
      await flushPath(this.path);
    } else if (found) await rmdir(entry);
    const directory = await readlink(tempLinkOf(entry)).catch(ignoreErrorCodes("ENOENT"));
    if (directory === undefined) return;
    await rmdir(directory).catch(ignoreErrorCodes("ENOENT"));
    await rm(tempLinkOf(entry));
  }

  async mark(id: string, marker: Marker): Promise<void> {
    if (this.isMarked(id, marker)) return;
    await writeFile(join(this.path, `${id}.${marker}`), "");
    await flushPath(this.path);
  }

  isMarked(id: string, marker: Marker): boolean {
    return existsSync(join(this.path, `${id}.${marker}`));
  }

  async unmark(id: string, marker: Marker): Promise<void> {
    await rm(join(this.path, `${id}.${marker}`), { force: true });
  }

  /** Returns the volume's directory if its disk is missing. */
  async missingDirectory(id: string): Promise<string | undefined> {
    const entry = join(this.path, id);
    return existsSync(entry) ? undefined : readlink(entry).catch(ignoreErrorCodes("ENOENT"));
  }

  async #requireDiskMounted(id: string): Promise<void> {
    const directory = await this.missingDirectory(id);
    if (directory !== undefined)
      throw new Error(
        `${directory} does not exist: mount its disk, or remove the symlink ${join(this.path, id)} if the disk is permanently lost`,
      );
  }
}

function hasData(directory: string): boolean {
  return ["image", "data"].some((name) => existsSync(join(directory, name)));
}

/** The name cannot collide with a volume, because ids contain no dot. */
function tempLinkOf(entry: string): string {
  return `${entry}.passing`;
}
