/** Finds the device nodes that a path pattern matches, without following anything that another user could redirect. */
import type { Stats } from "node:fs";
import { readdir, readlink } from "node:fs/promises";
import { dirname, join, matchesGlob, resolve } from "node:path";
import { isRootOnly } from "#lib/host/root-only.ts";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { pathComponents } from "#lib/host/pinned.ts";

/** The host's /dev and /sys. Tests use generated trees. */
export interface HostTree {
  /** The directory that contains `dev` and `sys`. */
  root: string;
  lstat(path: string): Promise<Stats>;
}

export interface Match {
  path: string;
  /** The target of `path`, without symlinks. */
  node: string;
  stats: Stats;
}

const maxSymlinks = 8;
export const ignoreMissing = ignoreErrorCodes("ENOENT", "ENOTDIR", "ENODEV");

export class DevWalker {
  /** The inode of each directory that was searched. A change in one of them can change the result. */
  readonly directories = new Map<string, number>();
  /** The reason why a path was not followed, by path. */
  readonly refused = new Map<string, string>();
  readonly #tree: HostTree;

  constructor(tree: HostTree) {
    this.#tree = tree;
  }

  async expand(pattern: string): Promise<Match[]> {
    let paths = ["/dev"];
    for (const component of pathComponents(pattern).slice(1)) {
      const parents = paths;
      paths = [];
      for (const parent of parents)
        for (const name of await this.#namesIn(parent, component)) paths.push(join(parent, name));
    }
    const matches = await Promise.all(paths.map((path) => this.resolve(path)));
    return matches.filter((each) => each !== undefined);
  }

  /** Returns undefined if the path does not exist or is refused. */
  async resolve(path: string): Promise<Match | undefined> {
    let target = resolve(path);
    for (let symlinks = 0; symlinks <= maxSymlinks; symlinks++) {
      const step = await this.#walk(path, target);
      if (typeof step !== "string") return step;
      target = step;
    }
    return this.#refuse(path, "has too many levels of symlinks");
  }

  /** Walks up to the first symlink, and returns the path with that symlink replaced. */
  async #walk(path: string, target: string): Promise<Match | string | undefined> {
    const [top, ...names] = pathComponents(target);
    if (top !== "dev") return this.#refuse(path, "leads out of /dev");
    let node = "/dev";
    let stats = await this.#lstat(node);
    for (const [index, name] of names.entries()) {
      if (!stats?.isDirectory()) return undefined;
      if (!isRootOnly(stats))
        return this.#refuse(path, `leads through ${node}, in which users other than root can create files`);
      this.directories.set(node, stats.ino);
      node = join(node, name);
      stats = await this.#lstat(node);
      if (!stats?.isSymbolicLink()) continue;
      const link = await readlink(join(this.#tree.root, node)).catch(ignoreMissing);
      return link && resolve(dirname(node), link, ...names.slice(index + 1));
    }
    return stats && { path, node, stats };
  }

  async #namesIn(parent: string, component: string): Promise<string[]> {
    if (!/[*?[]/.test(component)) return [component];
    const { node, stats } = (await this.resolve(parent)) ?? {};
    if (node === undefined || !stats?.isDirectory()) return [];
    this.directories.set(node, stats.ino);
    const names = (await readdir(join(this.#tree.root, node)).catch(ignoreMissing)) ?? [];
    return names.filter((name) => matchesGlob(name, component)).sort();
  }

  #lstat(path: string): Promise<Stats | undefined> {
    return this.#tree.lstat(join(this.#tree.root, path)).catch(ignoreMissing);
  }

  #refuse(path: string, reason: string): undefined {
    this.refused.set(path, reason);
    return undefined;
  }
}
