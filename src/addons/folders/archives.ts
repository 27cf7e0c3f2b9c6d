/**
 * Imports the archives of a node's image folder. The images are not shared, so nodes with different archives cannot
 * overwrite each other's. An archive is imported again only if it has changed, or one of its images is gone.
 */
import { hash } from "node:crypto";
import { open } from "node:fs/promises";
import { readFolderRecord, writeFolderRecord } from "#cluster/state/folder-records.ts";
import { escapeControls } from "#lib/base/control-characters.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { importArchive, listImages } from "#ops/images/images.ts";
import type { FileProblem } from "./watcher.ts";

const tailBytes = 64 * 1024;

export async function importArchives(dataDir: string, paths: readonly string[]): Promise<FileProblem[]> {
  const problems: FileProblem[] = [];
  const record = readFolderRecord(dataDir, "archives");
  const fingerprints = new Map<string, string>();
  for (const path of paths)
    await fingerprintOf(path).then(
      (fingerprint) => fingerprints.set(fingerprint, path),
      (error: unknown) => problems.push({ path, message: `failed to read: ${errorMessage(error)}` }),
    );
  for (const [fingerprint, path] of fingerprints)
    try {
      const present = new Set((await listImages(dataDir)).map(({ name }) => name));
      if (record[fingerprint]?.every((name) => present.has(name))) continue;
      const warn = (text: string): void => void process.stderr.write(escapeControls(`${path}: ${text}\n`));
      const names = await importArchive(dataDir, path, { name: undefined, title: "the file", warn });
      record[fingerprint] = names;
      // An archive that has left the folder must be imported again when it returns, if this one has replaced its image.
      for (const [other, itsNames] of Object.entries(record))
        if (!fingerprints.has(other) && itsNames.some((name) => names.includes(name))) delete record[other];
      writeFolderRecord(dataDir, "archives", record);
    } catch (error) {
      problems.push({ path, message: errorMessage(error) });
    }
  return problems;
}

/**
 * Survives a rename, and needs no pass over gigabytes. Reproducible disk images give all files one time, so it includes
 * the end of the archive, which has the index or the checksum.
 */
async function fingerprintOf(path: string): Promise<string> {
  await using file = await open(path);
  const { size, mtimeMs } = await file.stat();
  const { buffer } = await file.read(Buffer.alloc(tailBytes), 0, tailBytes, Math.max(0, size - tailBytes));
  return [size, Math.floor(mtimeMs), hash("sha256", buffer)].join();
}
