/**
 * Writes a set of files so that readers see either the old set or the new set. The files go into a new directory,
 * called a generation, and one rename points the `..data` symbolic link at it. The layout matches upstream's, because
 * applications that watch their configuration rely on it.
 *
 * The volume's existing content is untrusted: links are never followed, and only entries with the writer's own names
 * are removed.
 */
import { randomInt } from "node:crypto";
import { chmod, chown, mkdir, open, readlink, rename, symlink, unlink } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { PinnedFile } from "#lib/host/pinned.ts";
import type { FileName } from "#lib/host/pinned.ts";
import { removeEntry } from "#lib/host/remove-tree.ts";
import type { VolumeFile, VolumeFiles } from "../plan/volume-files.ts";

type Group = number | undefined;

const dataLink = "..data";
const nextDataLink = "..data_tmp";
const maxPathLength = 4096;
const generationName = /^\.\.\d{4}_[\d_.]+$/;

/** Returns whether a new generation was written. If `group` (the fsGroup) is set, it owns the files. */
export async function writeFilesAtomically(
  directory: string,
  files: VolumeFiles,
  group: Group,
): Promise<boolean> {
  await mkdir(directory, { recursive: true, mode: 0o755 });
  await using volume = await PinnedFile.trusted(directory);
  if (group !== undefined) await chown(volume.path, -1, group);
  await chmod(volume.path, directoryMode(group));
  const found = await linkTarget(volume, dataLink);
  const isCurrent = found !== undefined && (await generationMatches(volume, found, files, group));
  const generation = isCurrent ? found : await writeGeneration(volume, files, group);
  // Run even if nothing has changed, because an earlier process may have crashed right after the rename.
  await syncLinks(volume, generation, files);
  return !isCurrent;
}

/** Returns a file of the current generation, or undefined if there is none. */
export async function readCurrentFile(directory: string, path: string): Promise<Buffer | undefined> {
  const ignoreMissing = ignoreErrorCodes("ENOENT", "ENOTDIR");
  await using volume = await PinnedFile.trusted(directory).catch(ignoreMissing);
  const generation = volume && (await linkTarget(volume, dataLink));
  if (!volume || generation === undefined || !generationName.test(generation)) return undefined;
  await using file = await volume.descend(`${generation}/${path}`).catch(ignoreMissing);
  if (!file?.stats.isFile()) return undefined;
  await using handle = await file.read();
  return await handle.readFile();
}

async function generationMatches(
  volume: PinnedFile,
  name: string,
  files: VolumeFiles,
  group: Group,
): Promise<boolean> {
  if (!generationName.test(name)) return false;
  const missing = new Map(files);
  await using generation = await volume
    .directory(name)
    .catch(ignoreErrorCodes("ENOENT", "ENOTDIR", "ENAMETOOLONG"));
  return generation !== undefined && (await hasOnlyDesired(generation, "")) && missing.size === 0;

  async function hasOnlyDesired(directory: PinnedFile, prefix: string): Promise<boolean> {
    for (const each of await directory.names()) {
      await using entry = await directory.entry(each);
      const path = prefix + each.toString();
      const desired = missing.get(path);
      missing.delete(path);
      // An extra empty directory is harmless, and may be a mount point.
      const matches = desired
        ? await fileMatches(entry, desired, group)
        : entry.stats.isDirectory() &&
          path.length < maxPathLength &&
          (await hasOnlyDesired(entry, `${path}/`));
      if (!matches) return false;
    }
    return true;
  }
}

async function fileMatches(entry: PinnedFile, file: VolumeFile, group: Group): Promise<boolean> {
  const { size, mode, uid, gid } = entry.stats;
  if (!entry.stats.isFile() || size !== file.data.length || (mode & 0o7777) !== fileMode(file, group))
    return false;
  if (uid !== (file.user ?? uid) || gid !== (group ?? gid)) return false;
  await using handle = await entry.read();
  const { buffer } = await handle.read(Buffer.alloc(size), 0, size, 0);
  return buffer.equals(file.data);
}

/** Returns the generation's name once `..data` points to it. */
async function writeGeneration(volume: PinnedFile, files: VolumeFiles, group: Group): Promise<string> {
  const name = `..${new Date().toISOString().slice(0, 19).replaceAll(/\D/g, "_")}.${randomInt(2 ** 32)}`;
  try {
    await using generation = await volume.ensureDirectory(name, directoryMode(group));
    for (const [path, file] of files) await writeFile(generation, path, file, group);
    await removeEntry(volume, nextDataLink);
    await symlink(name, volume.entryPath(nextDataLink));
    // rename(2) can replace anything with a link, except a directory.
    if ((await linkTarget(volume, dataLink)) === undefined) await removeEntry(volume, dataLink);
    await rename(volume.entryPath(nextDataLink), volume.entryPath(dataLink));
    return name;
  } catch (error) {
    await removeEntry(volume, name);
    throw error;
  }
}

async function writeFile(
  generation: PinnedFile,
  path: string,
  file: VolumeFile,
  group: Group,
): Promise<void> {
  await using directory = await generation.descend(dirname(path), (from, name) =>
    from.ensureDirectory(name, directoryMode(group)),
  );
  await using handle = await open(directory.entryPath(basename(path)), "wx", 0o600);
  await handle.writeFile(file.data);
  await handle.chown(file.user ?? -1, group ?? -1);
  await handle.chmod(fileMode(file, group));
}

/**
 * Creates the user-visible links into `..data`, and removes stale links and old generations. Other entries are kept,
 * because other volumes may be mounted on them.
 */
async function syncLinks(volume: PinnedFile, generation: string, files: VolumeFiles): Promise<void> {
  const unlinked = new Set(files.keys().map((path) => path.split("/")[0]!));
  for (const entry of await volume.names()) {
    const name = entry.toString();
    if (unlinked.delete(name) || name === generation) continue;
    if (generationName.test(name)) await removeEntry(volume, entry);
    else if ((await linkTarget(volume, entry)) === `${dataLink}/${name}`)
      await unlink(volume.entryPath(entry));
  }
  for (const name of unlinked) await symlink(`${dataLink}/${name}`, volume.entryPath(name));
}

function linkTarget(volume: PinnedFile, name: FileName): Promise<string | undefined> {
  return readlink(volume.entryPath(name)).catch(ignoreErrorCodes("ENOENT", "EINVAL"));
}

function fileMode(file: VolumeFile, group: Group): number {
  return group === undefined ? file.mode : file.mode | 0o440;
}

/** The setgid bit makes subdirectories inherit the group. */
function directoryMode(group: Group): number {
  return group === undefined ? 0o755 : 0o2755;
}
