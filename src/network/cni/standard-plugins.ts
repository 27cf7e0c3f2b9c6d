/**
 * Provides the host's CNI plugins in the standard directory. They are copied instead of linked, because installers
 * run and overwrite them from inside a container.
 */
import { constants, existsSync, lstatSync, mkdirSync, renameSync, rmSync, statSync } from "node:fs";
import { chmod, copyFile, rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import * as v from "valibot";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { flushPath } from "#lib/host/flush.ts";
import { canonicalPath, cniPluginDirectories, findCniPlugins, isExecutableFile } from "#lib/host/paths.ts";
import { isMountPointAnywhere } from "#lib/host/processes.ts";
import { fileNamesIn } from "./config-files.ts";
import { supportedVersions } from "./spec-version.ts";

export const standardCniDirectories = { cniConfDir: "/etc/cni/net.d", cniBinDir: "/opt/cni/bin" };
export type CniDirectories = typeof standardCniDirectories;

export interface StandardPluginsOptions {
  /** Lists the names of the copies. The details are in the same path with ".json". */
  recordPath: string;
  /** False with an external network, whose installer decides which versions it needs. */
  replacesOutdated?: boolean;
  directories?: CniDirectories;
  sourceDirectories?: readonly string[];
}

const detailsSchema = v.object({
  /** The archive's uninstaller recognizes its nodes by these. */
  sourceDirectories: v.exactOptional(v.array(v.string())),
  /** Innermost first. */
  createdDirectories: v.array(v.string()),
  /** By name. A source with another stamp has been updated, and a copy with another stamp is no longer Trivet's. */
  stamps: v.record(v.string(), v.object({ source: v.string(), copy: v.string() })),
});
type Details = v.InferOutput<typeof detailsSchema>;

const outdatedSuffix = ".before-trivet";
const stagedName = ".trivet-staged";

export class StandardPlugins {
  readonly #options: Required<StandardPluginsOptions>;
  /** The stamps of other software's plugins that need no replacement. */
  readonly #accepted = new Set<string>();
  #syncing: Promise<void> | undefined;

  constructor(options: StandardPluginsOptions) {
    this.#options = {
      replacesOutdated: false,
      directories: standardCniDirectories,
      sourceDirectories: cniPluginDirectories(),
      ...options,
    };
  }

  /** Creates the standard directories, and copies missing and updated plugins. Usually it only compares stamps. */
  sync(): Promise<void> {
    return (this.#syncing ??= this.#sync().finally(() => (this.#syncing = undefined)));
  }

  /** Removes the copies and the empty directories that `sync` has created, and puts replaced plugins back. */
  async remove(): Promise<void> {
    const { recordPath, directories } = this.#options;
    const { stamps, createdDirectories } = this.#readDetails();
    for (const name of this.#readNames()) {
      const path = join(directories.cniBinDir, name);
      if (stamps[name] === undefined || stamps[name].copy === stampOf(path)) rmSync(path, { force: true });
      if (!stampOf(path) && stampOf(path + outdatedSuffix)) renameSync(path + outdatedSuffix, path);
    }
    for (const path of createdDirectories.filter((each) => !isMountPointAnywhere(each)))
      await rmdir(path).catch(ignoreErrorCodes("ENOENT", "ENOTEMPTY", "ENOTDIR", "EBUSY", "EROFS"));
    for (const path of [recordPath, `${recordPath}.json`]) rmSync(path, { force: true });
  }

  async #sync(): Promise<void> {
    const { recordPath, directories, sourceDirectories } = this.#options;
    const [names, details] = [this.#readNames(), this.#readDetails()];
    const due: [name: string, source: string][] = [];
    const outdated: string[] = [];
    for (const [name, source] of this.#findSources()) {
      const path = join(directories.cniBinDir, name);
      const [stamp, recorded] = [stampOf(path), details.stamps[name]];
      if (stamp !== undefined && stamp === recorded?.copy) {
        if (recorded.source === sourceStampOf(source)) continue;
      } else if (stamp !== undefined) {
        // An interrupted run leaves copies without a stamp.
        const isCopy = names.includes(name) && lstatSync(path).size === statSync(source).size;
        if (!isCopy && !(await this.#isOutdated(path, source))) continue;
        if (!isCopy) outdated.push(path);
      }
      due.push([name, source]);
    }
    const missing = Object.values(directories).flatMap(missingDirectories);
    const isRecorded = existsSync(recordPath) && equalJson(details.sourceDirectories, sourceDirectories);
    if (due.length + missing.length === 0 && isRecorded) return;

    details.sourceDirectories = [...sourceDirectories];
    details.createdDirectories = [...new Set([...missing, ...details.createdDirectories])];
    writeFileAtomicSync(`${recordPath}.json`, JSON.stringify(details));
    for (const path of Object.values(directories)) mkdirSync(path, { recursive: true, mode: 0o755 });
    for (const path of outdated) if (!stampOf(path + outdatedSuffix)) renameSync(path, path + outdatedSuffix);
    writeFileAtomicSync(recordPath, [...new Set([...names, ...due.map(([name]) => name)])].join("\n"));
    for (const [name, source] of due) {
      const path = join(directories.cniBinDir, name);
      const sourceStamp = sourceStampOf(source);
      await copyExecutable(source, path);
      details.stamps[name] = { source: sourceStamp, copy: stampOf(path)! };
    }
    await flushPath(directories.cniBinDir);
    writeFileAtomicSync(`${recordPath}.json`, JSON.stringify(details));
  }

  /** Returns paths by name. The archive bundles only the required plugins, so the host's packages add the others. */
  #findSources(): Map<string, string> {
    const target = canonicalPath(this.#options.directories.cniBinDir);
    const candidates = this.#options.sourceDirectories.filter(
      (each) => existsSync(each) && canonicalPath(each) !== target,
    );
    const sources = new Map<string, string>();
    for (const directory of new Set([findCniPlugins(candidates) ?? [], candidates].flat()))
      // A name with a dot or semicolon is a package manager's temporary file.
      for (const name of fileNamesIn(directory).filter((each) => /^[\w-]+$/.test(each)))
        if (!sources.has(name) && isExecutableFile(join(directory, name)))
          sources.set(name, join(directory, name));
    return sources;
  }

  /** Distributions build the plugins without a release number, so the supported CNI versions are compared. */
  async #isOutdated(path: string, source: string): Promise<boolean> {
    const key = `${path} ${stampOf(path)} ${sourceStampOf(source)}`;
    if (!this.#options.replacesOutdated || this.#accepted.has(key)) return false;
    const versionsOf = (plugin: string): Promise<string[]> => supportedVersions(plugin).catch(() => []);
    const [found, wanted] = await Promise.all([versionsOf(path), versionsOf(source)]);
    if (wanted.length > 0 && !found.includes(wanted.at(-1)!)) return true;
    this.#accepted.add(key);
    return false;
  }

  #readNames(): string[] {
    return readIfExists(this.#options.recordPath)?.split("\n").filter(Boolean) ?? [];
  }

  #readDetails(): Details {
    const path = `${this.#options.recordPath}.json`;
    const text = readIfExists(path);
    return text === undefined ? { createdDirectories: [], stamps: {} } : parseJson(detailsSchema, text, path);
  }
}

/** Returns undefined if nothing has this path, not even a dangling link. */
function stampOf(path: string): string | undefined {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  return stats && `${stats.size} ${stats.mtimeMs}`;
}

/** Packages set the modification time, so only the change time reveals a reinstallation. */
function sourceStampOf(path: string): string {
  const { size, ctimeMs } = statSync(path);
  return `${path} ${size} ${ctimeMs}`;
}

function missingDirectories(path: string): string[] {
  return existsSync(path) ? [] : [path, ...missingDirectories(dirname(path))];
}

async function copyExecutable(source: string, path: string): Promise<void> {
  const staged = join(dirname(path), stagedName);
  try {
    await copyFile(source, staged, constants.COPYFILE_FICLONE);
    await chmod(staged, 0o755);
    if (!isExecutableFile(staged)) throw new Error(`${dirname(path)} is mounted with noexec`);
    await flushPath(staged);
    renameSync(staged, path);
  } finally {
    rmSync(staged, { force: true });
  }
}
