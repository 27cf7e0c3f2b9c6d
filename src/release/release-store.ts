/**
 * Stores Trivet releases in a node's data directory, out of reach of package managers. The launcher (follow.sh) and both older
 * and newer releases depend on this layout. A "tree" is the directory of one unpacked release.
 *
 *     release                    link to the tree that the node starts from; without it, the installed one
 *     releases/VERSION_ID/       a complete tree; its package file is kept next to it until it is installed
 *     releases/trial-BOOT-PID    link to the tree that is being tried, valid while process PID monitors the upgrade
 *     releases/previous          link to the tree to roll back to, until the upgrade is finished
 *     releases/installation      link to the installed tree whose launcher starts the node
 *     releases/superseded        the version of an installed command that forwards to the node's release
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, realpathSync } from "node:fs";
import { access, constants, rename, rm, symlink } from "node:fs/promises";
import { basename, dirname, join, relative } from "node:path";
import { canonicalPath } from "#lib/host/paths.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { flushPath } from "#lib/host/flush.ts";
import { copyTree, flushTree, isPackaged, ensureNodeBinary, versionOfTree } from "./tree.ts";

type Link = "current" | "previous" | "trial" | "installation";

export class ReleaseStore {
  readonly directory: string;

  constructor(dataDir: string) {
    this.directory = join(canonicalPath(dataDir), "releases");
  }

  /** Returns the path for the tree with this version and ID. The tree need not exist. */
  treeOf(version: string, id: string): string {
    return join(this.directory, `${version}_${id.slice(0, 12)}`);
  }

  /** Returns the path for a file in the releases directory, and creates that directory. */
  preparePath(name: string): string {
    mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    return join(this.directory, name);
  }

  /** Creates the tree atomically. An existing tree is kept. */
  async add(tree: string, fill: (directory: string) => Promise<void>): Promise<string> {
    if (existsSync(tree)) return tree;
    await this.removeAbandoned();
    const temporary = this.preparePath(`part-${process.pid}`);
    try {
      await remove(temporary);
      mkdirSync(temporary);
      await fill(temporary);
      await flushTree(temporary);
      await rename(temporary, tree);
      await flushPath(dirname(tree));
      return tree;
    } finally {
      await remove(temporary);
    }
  }

  /** Returns the tree to run an installation from: a private copy for a package, or the clone itself. */
  async adopt(installed: string): Promise<string> {
    if (!isPackaged(installed) || dirname(installed) === this.directory) return installed;
    const tree = await this.add(
      this.treeOf(versionOfTree(installed) ?? "", "installed"),
      async (temporary) => {
        await copyTree(installed, temporary);
        await ensureNodeBinary(temporary);
      },
    );
    if (await isExecutable(tree)) return tree;
    await remove(tree);
    return installed;
  }

  /** Makes this node run a copy of another node's release. Returns false if that node runs the installed one. */
  async copyCurrentOf(other: ReleaseStore): Promise<boolean> {
    const source = other.read("current");
    if (source === undefined || dirname(source) !== other.directory) return false;
    const tree = await this.add(join(this.directory, basename(source)), (each) => copyTree(source, each));
    await this.setLink("current", tree);
    await this.supersede(readIfExists(join(other.directory, "superseded"))?.trim());
    return true;
  }

  read(link: Link): string | undefined {
    const path = this.pathOf(link);
    return existsSync(path) ? realpathSync(path) : undefined;
  }

  /** Sets or removes a link, atomically and durably. Removing a link works on a full disk. */
  async setLink(link: Link, tree: string | undefined): Promise<void> {
    const path = this.pathOf(link);
    if (tree === undefined) {
      await rm(path, { force: true });
      if (existsSync(dirname(path))) await flushPath(dirname(path));
      return;
    }
    const temporary = this.preparePath(`part-link-${process.pid}`);
    await rm(temporary, { force: true });
    // The link is relative, because a data directory may be moved.
    await symlink(dirname(tree) === this.directory ? relative(dirname(path), tree) : tree, temporary);
    await rename(temporary, path);
    await flushPath(dirname(path));
  }

  /** Makes an installed `trivet` command of this version forward to the node's release. Undefined clears that. */
  async supersede(version: string | undefined): Promise<void> {
    if (version === undefined) await remove(join(this.directory, "superseded"));
    else writeFileAtomicSync(this.preparePath("superseded"), `${version}\n`);
  }

  /** Removes all package files, and all trees except the running and the current one. */
  async prune(running: string): Promise<void> {
    await this.keepOnly([running, this.read("current") ?? ""].map((tree) => basename(tree)));
  }

  /** Removes the trees and package files whose names are not listed. */
  async keepOnly(kept: readonly string[]): Promise<void> {
    await this.removeAbandoned();
    for (const name of this.names().filter((each) => /^\d/.test(each) && !kept.includes(each))) {
      // Rename first, so that a partly deleted tree is never mistaken for a complete one.
      const temporary = this.preparePath(`part-${process.pid}`);
      await rename(join(this.directory, name), temporary);
      await remove(temporary);
    }
  }

  /** Removes the temporary files of interrupted commands. */
  async removeAbandoned(): Promise<void> {
    for (const name of this.names()) {
      const pid = /^(?:\.trivet-part|part|part-link|claim-\w+|trial-.{36})-(\d+)/.exec(name)?.[1];
      if (pid !== undefined && !existsSync(`/proc/${pid}/exe`)) await remove(join(this.directory, name));
    }
  }

  names(): string[] {
    return existsSync(this.directory) ? readdirSync(this.directory) : [];
  }

  pathOf(link: Link): string {
    if (link === "current") return join(this.directory, "../release");
    if (link !== "trial") return join(this.directory, link);
    const boot = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
    return join(this.directory, `trial-${boot}-${process.pid}`);
  }
}

/** Call before starting a node. If the node has no release of its own yet, copies the installed one. */
export async function ensureOwnRelease(dataDir: string, launcher: string): Promise<void> {
  const releases = new ReleaseStore(dataDir);
  const installed = dirname(launcher);
  if (isPackaged(installed) && releases.read("installation") !== installed)
    await releases.setLink("installation", installed);
  if (releases.read("current") !== undefined) return;
  const tree = await releases.adopt(installed);
  if (tree !== installed) await releases.setLink("current", tree);
}

/** Returns false on a file system that is mounted with noexec. */
export function isExecutable(tree: string): Promise<boolean> {
  return access(join(tree, "trivet"), constants.X_OK).then(
    () => true,
    () => false,
  );
}

function remove(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true });
}
