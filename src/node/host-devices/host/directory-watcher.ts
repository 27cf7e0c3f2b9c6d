/** Watches a changing set of directories for new and removed entries. */
import { watch } from "node:fs";
import type { FSWatcher } from "node:fs";
import { hasCode } from "#lib/base/errors.ts";

export class DirectoryWatcher {
  /** The keys include the inode, because a directory in /dev is removed with its last entry, and created again. */
  readonly #watchers = new Map<string, FSWatcher>();
  readonly #onChange: () => void;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** Takes inodes by path. Calls `onChange` for a new directory, which may have changed since the caller read it. */
  set(directories: ReadonlyMap<string, number>): void {
    const wanted = new Map(directories.entries().map(([path, inode]) => [`${inode} ${path}`, path]));
    for (const [key, watcher] of this.#watchers)
      if (!wanted.has(key) && this.#watchers.delete(key)) watcher.close();
    for (const [key, path] of wanted) {
      if (this.#watchers.has(key)) continue;
      try {
        const watcher = watch(path, (event) => event === "rename" && this.#onChange());
        this.#watchers.set(
          key,
          watcher.on("error", () => this.#watchers.delete(key)),
        );
      } catch (error) {
        if (!hasCode(error, "ENOENT")) throw error;
      }
      this.#onChange();
    }
  }
}
