/**
 * Moves the built-in network into the standard CNI directories, and out again. A node holds them while its private
 * configuration directory is a link to the standard one. Every step can be repeated after a crash.
 */
import {
  cpSync,
  existsSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
} from "node:fs";
import { dirname, join } from "node:path";
import type { NodePaths } from "#cluster/state/paths.ts";
import { hasCode } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { flushPath } from "#lib/host/flush.ts";
import { flushTrees } from "#lib/host/flush-trees.ts";
import { canonicalPath, isOnReadOnlyMount } from "#lib/host/paths.ts";
import { ownFileNames } from "./cni-config.ts";
import { demote, fileNamesIn, readConfigsUpTo, restoreDemoted } from "./config-files.ts";
import { standardCniDirectories, StandardPlugins } from "./standard-plugins.ts";
import type { CniDirectories } from "./standard-plugins.ts";

/** Contains the path of the owner's link. */
const ownerFileName = ".trivet-owner";

export function holdsStandardDirectories(
  paths: NodePaths,
  { cniConfDir }: CniDirectories = standardCniDirectories,
): boolean {
  return linkTargetOf(paths.cniConf) === cniConfDir;
}

/** Returns why the node cannot take the directories, such as that they belong to other software. */
export function findOtherOwner(
  paths: NodePaths,
  findKubelet: () => number | undefined,
  directories: CniDirectories = standardCniDirectories,
): string | undefined {
  for (const path of Object.values(directories))
    if (linkTargetOf(path) !== undefined) return `${path} is a link to ${linkTargetOf(path)}`;
  const readOnly = Object.values(directories).find(isOnReadOnlyMount);
  if (readOnly !== undefined) return `${readOnly} is read-only`;
  const node = findOtherNode(paths, directories);
  if (node !== undefined) return `${directories.cniConfDir} belongs to the node in ${node}`;
  const kubelet = fileNamesIn(directories.cniConfDir).length > 0 ? findKubelet() : undefined;
  return kubelet === undefined
    ? undefined
    : `another kubelet (process ${kubelet}) may use ${directories.cniConfDir}`;
}

/** The directories must exist. The private directory's files move along, including those of other installers. */
export async function claimStandardDirectories(
  paths: NodePaths,
  logger: Logger,
  directories: CniDirectories = standardCniDirectories,
): Promise<void> {
  const { cniConfDir } = directories;
  const [ownerFile, moving] = [join(cniConfDir, ownerFileName), `${paths.cniConf}.moving`];
  if (readIfExists(ownerFile) !== paths.cniConf) writeFileAtomicSync(ownerFile, paths.cniConf);
  if (!holdsStandardDirectories(paths, directories)) {
    // Even a file that refers to Trivet's network is from an earlier cluster, and its credentials are invalid.
    removeOwnFiles(cniConfDir);
    for (const file of readConfigsUpTo(cniConfDir, ownFileNames.standard))
      logger.warn("renamed a leftover CNI configuration", { path: file.path, to: demote(file) });
    if (existsSync(paths.cniConf)) renameSync(paths.cniConf, moving);
    symlinkSync(cniConfDir, paths.cniConf);
    await flushPath(dirname(paths.cniConf));
  }
  if (!existsSync(moving)) return;
  for (const name of readdirSync(moving))
    cpSync(join(moving, name), join(cniConfDir, name.replace(ownFileNames.private, ownFileNames.standard)), {
      recursive: true,
    });
  await flushTrees([cniConfDir]);
  rmSync(moving, { recursive: true });
  await flushPath(dirname(moving));
}

/** Removes what the node has put into the directories, and restores what it has renamed. */
export async function releaseStandardDirectories(
  paths: NodePaths,
  directories: CniDirectories = standardCniDirectories,
): Promise<void> {
  const { cniConfDir } = directories;
  const isHeld = holdsStandardDirectories(paths, directories);
  // The data directory may be a copy of the owner's.
  if (isHeld && findOtherNode(paths, directories) !== undefined) return;
  if (isHeld) {
    removeOwnFiles(cniConfDir);
    restoreDemoted(cniConfDir);
    rmSync(join(cniConfDir, ownerFileName), { force: true });
    unlinkSync(paths.cniConf);
  }
  await new StandardPlugins({ recordPath: paths.lentPlugins, directories }).remove();
}

function removeOwnFiles(directory: string): void {
  for (const name of Object.values(ownFileNames))
    for (const suffix of ["", ".cilium_bak"]) rmSync(join(directory, name + suffix), { force: true });
}

/** Returns its data directory. */
function findOtherNode(paths: NodePaths, { cniConfDir }: CniDirectories): string | undefined {
  const link = readIfExists(join(cniConfDir, ownerFileName));
  if (!link || linkTargetOf(link) !== cniConfDir) return undefined;
  const dataDir = canonicalPath(dirname(dirname(link)));
  return dataDir === canonicalPath(paths.dataDir) ? undefined : dataDir;
}

function linkTargetOf(path: string): string | undefined {
  try {
    return readlinkSync(path);
  } catch (error) {
    if (hasCode(error, "EINVAL", "ENOENT", "ENOTDIR")) return undefined;
    throw error;
  }
}
