/**
 * Determines which files in a data directory Trivet created. `reset`, `leave` and a package purge delete only those,
 * because the user may have specified the wrong directory, or one that also contains other files.
 */
import { existsSync, lstatSync, readdirSync, realpathSync, rmSync, statSync } from "node:fs";
import { rmdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { addonDirectories } from "#kube/contracts/addons.ts";
import { isBackupEntry } from "#ops/backup/names.ts";
import { FatalError, ignoreErrorCodes } from "#lib/base/errors.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { ensurePrivateDirectory, inspectDirectory } from "#lib/host/private-directory.ts";
import { isMountedDirectory, visibleMountsBelow } from "#lib/host/host-mounts.ts";
import { canonicalPath, defaultDataDir } from "#lib/host/paths.ts";
import { WritableByOthersError } from "#lib/host/root-only.ts";
import { removeTree } from "#lib/host/remove-tree.ts";

/** Marks a data directory. Lists the paths that have Trivet's names but existed before the node, separated by NUL. */
const markerName = ".trivet-data";

/** The top-level entries that any release creates, except for those of `userData`. */
const nodeEntries = new Set([
  "agent",
  "api-servers.json",
  "applied-config.json",
  "audit",
  "backup-destination.json",
  "balancing",
  "cni",
  "containerd",
  "etcd",
  "fencing",
  "folders",
  "host-paths",
  "join-claim",
  "kubeconfig",
  "kubeconfig-local",
  "members.json",
  "migration",
  "node-settings.json",
  "node.json",
  "pause-notice.pid",
  "paused",
  "peers.json",
  "pki",
  "pod-logs",
  "release",
  "releases",
  "replica",
  "replication",
  "restarts",
  "restic",
  "restored",
  "restoring",
  "retired",
  "shared-images",
  "superseded",
  "supervisor.pid",
  "trivet.log",
  "trivet.log.1",
  "trivet.pid",
  "undo",
  "w.sock",
  "wireguard.json",
  ...addonDirectories,
]);
const numberedEntry = /^((setup|migrate)-\d+\.pid|before-(restore|join|leave)-\d{8}T\d{6}Z)$/;

/** The directories that `--keep-volumes` keeps, and how to recognize Trivet's entries in each. */
const userData: Record<string, (name: string, directory: string) => boolean> = {
  storage: isVolumeEntry,
  backups: isBackupEntry,
};

/**
 * Sets of paths that identify a data directory. `serve` writes no marker. A single common name
 * is not enough: /etc also contains `pki`, `cni` and `containerd`.
 */
const signatures = [
  [markerName],
  ["replica/replica.json"],
  ["replica/state.db"],
  ["node.json", "pki"],
  ["agent/pods", "cni"],
];

export function isDataDirectory(directory: string): boolean {
  return (
    signatures.some((paths) => paths.every((path) => existsSync(join(directory, path)))) ||
    hasIdentity(directory)
  );
}

/** Creates the directory if it is missing, and closes the node's files to other users. */
export function protectDataDirectory(dataDir: string): void {
  explainingFailure(() => ensurePrivateDirectory(dataDir, ownEntryTest(dataDir)));
}

/** Makes the checks of `withDataDirectory`, and changes nothing. */
export function checkDataDirectory(dataDir: string): void {
  const kind = explainingFailure(() => inspectDirectory(dataDir, ownEntryTest(dataDir)));
  if (kind === "shared" && !isDataDirectory(dataDir))
    throw new FatalError(
      "badDataDir",
      `${dataDir} contains other files, and other users can enter it: choose a subdirectory with --data-dir, or run "chmod 700 ${dataDir}"`,
    );
}

/** Writes the marker before `work` creates a node in the directory. Removes the marker if `work` created nothing. */
export async function withDataDirectory<T>(dataDir: string, work: () => Promise<T>): Promise<T> {
  checkDataDirectory(dataDir);
  protectDataDirectory(dataDir);
  if (isDataDirectory(dataDir)) return work();
  const existing = namesIn(dataDir)
    .filter((name) => nodeEntries.has(name))
    .flatMap((name) => (lstatSync(join(dataDir, name)).isDirectory() ? pathsIn(dataDir, name) : name));
  writeFileAtomicSync(join(dataDir, markerName), existing.join("\0"));
  const before = new Set(nodeFiles(dataDir));
  try {
    return await work();
  } finally {
    if (nodeFiles(dataDir).every((path) => before.has(path)))
      rmSync(join(dataDir, markerName), { force: true });
  }
}

/**
 * Deletes the files of a stopped node, and the directory if it is then empty. Rejects if those files contain a mount
 * point. Can be repeated after an interruption. Returns the entries that remain.
 */
export async function removeDataDirectory(
  dataDir: string,
  { keepVolumes, keptEntries = [] }: { keepVolumes: boolean; keptEntries?: readonly string[] },
): Promise<string[]> {
  if (!isDataDirectory(dataDir)) return namesIn(dataDir);
  const marker = join(dataDir, markerName);
  // The other signatures are about to be deleted. A full disk must not prevent the removal.
  await writeFile(marker, "", { flag: "a", mode: 0o600 }).catch(ignoreErrorCodes("ENOSPC", "EDQUOT"));
  const removed = nodeFiles(dataDir).filter((path) => !keptEntries.includes(path.split("/")[0]!));
  for (const path of [...removed, ...(keepVolumes ? [] : userFiles(dataDir))])
    await removeTree(join(dataDir, path));
  for (const name of Object.keys(userData)) await removeIfEmpty(join(dataDir, name));
  if (userFiles(dataDir).length + keptEntries.length === 0) rmSync(marker, { force: true });
  await removeIfEmpty(dataDir);
  return namesIn(dataDir).filter((name) => name !== markerName);
}

/**
 * Returns the mount points within Trivet's files. A disk mounted on `storage`, on `backups` or next to them is not
 * included.
 */
export function ownMounts(dataDir: string): string[] {
  if (!isDataDirectory(dataDir)) return [];
  const root = realpathSync(dataDir);
  const prefixes = nodeFiles(root).map((path) => `${join(root, path)}/`);
  // A shared subdirectory may be on a separate disk.
  const parents = [...new Set(prefixes.map((path) => dirname(path)))];
  return [
    ...parents
      .flatMap(visibleMountsBelow)
      .filter(({ point }) => prefixes.some((each) => `${point}/`.startsWith(each))),
    ...userFiles(root).flatMap((path) => visibleMountsBelow(join(root, path))),
  ].map(({ point }) => point);
}

/** Returns the relative paths for a package purge to delete, each terminated by NUL. The purge runs without Trivet. */
export function purgeList(dataDir: string): string {
  return [...nodeFiles(dataDir), ...userFiles(dataDir), markerName]
    .filter((path) => path !== "retired")
    .map((path) => `${path}\0`)
    .join("");
}

function ownEntryTest(dataDir: string): (name: string) => boolean {
  if (canonicalPath(dataDir) === defaultDataDir) return () => true;
  return (name) => name === markerName || Object.hasOwn(userData, name) || isNodeEntry(name);
}

function explainingFailure<T>(check: () => T): T {
  try {
    return check();
  } catch (cause) {
    if (!(cause instanceof WritableByOthersError)) throw cause;
    throw new FatalError("badDataDir", `failed to use the data directory: ${cause.message}`, { cause });
  }
}

function hasIdentity(directory: string): boolean {
  try {
    return readIdentity(directory) !== undefined;
  } catch (error) {
    // This node.json belongs to another application.
    if (error instanceof FatalError) return false;
    throw error;
  }
}

function nodeFiles(dataDir: string): string[] {
  const foreign = new Set(readIfExists(join(dataDir, markerName))?.split("\0"));
  const isShared = (name: string) => foreign.values().some((path) => path.startsWith(`${name}/`));
  return namesIn(dataDir)
    .filter(isNodeEntry)
    .flatMap((name) => (isShared(name) ? pathsIn(dataDir, name) : name))
    .filter((path) => !foreign.has(path));
}

function isNodeEntry(name: string): boolean {
  return nodeEntries.has(name.replace(/\.new$/, "")) || numberedEntry.test(name);
}

function userFiles(dataDir: string): string[] {
  return Object.entries(userData)
    .filter(([parent]) => !isLinkOrMount(join(dataDir, parent)))
    .flatMap(([parent, isOwn]) =>
      namesIn(join(dataDir, parent))
        .filter((name) => isOwn(name, join(dataDir, parent)))
        .map((name) => join(parent, name)),
    );
}

/** A linked or mounted directory is the administrator's own disk, such as a NAS that holds every node's backups. */
function isLinkOrMount(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true || isMountedDirectory(path);
}

/** Other provisioners also call their directories `pvc-UID`, so a directory with content must have Trivet's record. */
function isVolumeEntry(name: string, directory: string): boolean {
  if (!/^(pvc|snap)-[0-9a-f-]{36}(\.(closing|passing|failed))?$/.test(name)) return false;
  const path = join(directory, name);
  const names = lstatSync(path).isDirectory() ? namesIn(path) : [];
  return names.length === 0 || names.some((each) => each.startsWith("volume.json"));
}

function pathsIn(dataDir: string, parent: string): string[] {
  return namesIn(join(dataDir, parent)).map((name) => join(parent, name));
}

function namesIn(directory: string): string[] {
  return statSync(directory, { throwIfNoEntry: false })?.isDirectory() ? readdirSync(directory) : [];
}

/** Leaves mount points and symbolic links in place. */
async function removeIfEmpty(directory: string): Promise<void> {
  await rmdir(directory).catch(ignoreErrorCodes("ENOENT", "ENOTEMPTY", "ENOTDIR", "EBUSY", "EROFS"));
}
