/** Flushes directory trees. It is separate from flush.ts so that the replica thread loads no code for subprocesses. */
import { readdir } from "node:fs/promises";
import { childPath, flushPath } from "./flush.ts";
import { run } from "./subprocess.ts";

/** Above this number of files, one flush of the file system is cheaper, although it waits for other writers' data too. */
const maxIndividualFlushes = 64;

/** Recursively flushes directories that are on the same file system. Symbolic links are not followed. */
export async function flushTrees(roots: readonly string[]): Promise<void> {
  const directories: Buffer[] = roots.map((root) => Buffer.from(root));
  const files: Buffer[] = [];
  for (const directory of directories) {
    for (const entry of await readdir(directory, { withFileTypes: true, encoding: "buffer" })) {
      if (entry.isDirectory()) directories.push(childPath(directory, entry.name));
      else if (entry.isFile()) files.push(childPath(directory, entry.name));
    }
    if (files.length + directories.length > maxIndividualFlushes) {
      await run("sync", ["-f", roots[0]!], { timeoutMs: Infinity });
      return;
    }
  }
  for (const path of [...files, ...directories]) await flushPath(path);
}
