/** Lists the files of an image or manifest folder. One unreadable entry does not hide the others. */
import type { Stats } from "node:fs";
import { lstat, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { isRootOnly, requireRootOnlyAsync } from "#lib/host/root-only.ts";
import { isOpenForWriting } from "./writers.ts";

export interface Listing {
  /** The stamp of each file by path, in name order. */
  files: Map<string, string>;
  /** An error message by path. */
  problems: Map<string, string>;
}

/**
 * Follows links and subdirectories. Omits hidden files, and a file NAME if NAME.skip exists. A path that another user
 * can write is a problem.
 */
export async function scanFolder(folder: string | undefined): Promise<Listing> {
  const listing: Listing = { files: new Map(), problems: new Map() };
  const visited = new Set<string>();
  async function visit(path: string): Promise<void> {
    try {
      const entry = await lstat(path);
      // The way to an entry has been checked with its directory.
      if (path === folder || entry.isSymbolicLink() || !isRootOnly(entry)) await requireRootOnlyAsync(path);
      const stats = entry.isSymbolicLink() ? await stat(path) : entry;
      if (stats.isFile()) return void listing.files.set(path, stampOf(stats));
      const id = `${stats.dev}:${stats.ino}`;
      if (visited.has(id)) return;
      visited.add(id);
      const names = (await readdir(path)).sort();
      for (const name of names)
        if (!/^\.|\.skip$|^lost\+found$/.test(name) && !names.includes(`${name}.skip`))
          await visit(join(path, name));
    } catch (error) {
      listing.problems.set(path, `failed to read: ${errorMessage(error)}`);
    }
  }
  if (folder !== undefined) await visit(folder);
  return listing;
}

/** Turns each selected file that is open for writing into a problem. A copy that has stalled does not change its file. */
export async function withholdOpenFiles(
  { files, problems }: Listing,
  isSelected: (path: string, stamp: string) => boolean,
): Promise<void> {
  for (const [path, stamp] of files) {
    if (!isSelected(path, stamp)) continue;
    const problem = await isOpenForWriting(path).then(
      (isOpen) => isOpen && "waiting for the process that writes the file to close it",
      (error: unknown) => `failed to read: ${errorMessage(error)}`,
    );
    if (problem === false) continue;
    files.delete(path);
    problems.set(path, problem);
  }
}

/** Changes whenever a file is written or replaced. */
export function stampOf({ ino, size, mtimeMs, ctimeMs }: Stats): string {
  return [ino, size, mtimeMs, ctimeMs].join();
}
