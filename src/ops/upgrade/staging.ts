/**
 * Manages a node's release trees (unpacked releases) during an upgrade: stages the new tree, preserves the old one for
 * a rollback, and cleans up at the end.
 */
import { existsSync } from "node:fs";
import { rm, symlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { sha256OfFile } from "#release/download.ts";
import { installPackage } from "#release/install.ts";
import { isExecutable } from "#release/release-store.ts";
import type { ReleaseStore } from "#release/release-store.ts";
import { isVersion } from "#release/manifest.ts";
import { runDetached } from "#release/run-detached.ts";
import { copyTree, ensureNodeBinary, readPackageJson, versionOfTree } from "#release/tree.ts";
import { unpackPackage, unpackTar } from "#release/unpack.ts";
import { compareVersions } from "#release/versions.ts";
import { parseJson } from "#lib/base/validate.ts";
import { version as ownVersion } from "#lib/base/version.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { bundledContainerdDir, containerdDirectories } from "#lib/host/paths.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { chooseContainerd } from "#node/kubelet/containerd/choice.ts";
import { executeSync } from "#lib/host/subprocess.ts";
import { findingsSchema } from "./steps.ts";
import type { Findings, PackageContent, ReleaseName } from "./steps.ts";

export interface LocalReleases {
  releases: ReleaseStore;
  /** The tree that the host's `trivet` command belongs to. */
  installed: string;
  /** The release that the node was started from. Its files may since have been replaced by another version. */
  running: { tree: string; version: string };
}

export async function stageRelease(
  local: LocalReleases,
  release: ReleaseName,
  content?: PackageContent,
): Promise<void> {
  const { releases } = local;
  const tree = await treeFor(local, release);
  if (content !== undefined)
    await releases.add(tree, async (partialTree) => {
      const file = packageOf(tree);
      await writeFileAtomic(file, content.read(), { mode: 0o600, directoryMode: 0o755, concurrent: true });
      if ((await sha256OfFile(file)) !== release.sha256)
        throw new Error("the package has changed since it was checked");
      await unpackPackage(file, partialTree);
      await inheritBinaries(local, partialTree);
    });
  if (!(await isExecutable(tree)))
    throw new Error(`${tree}/trivet cannot be executed: its file system must not be mounted with noexec`);
  await requireUsableContainerd(local, tree, release.version);
  // Compile now, so that it does not add to the node's downtime.
  await runLauncher(releases, tree, "--compile");
  const output = await runLauncher(releases, tree, "version");
  if (!output.split("\n").includes(`trivet ${release.version}`))
    throw new Error(`the staged release reports an unexpected version: "${output}"`);
}

/** Runs `trivet upgrade-check` of a staged release. An older release knows nothing that this one does not. */
export async function runReleaseChecks(
  local: LocalReleases,
  release: ReleaseName,
  isCluster: boolean,
): Promise<Findings> {
  if (compareVersions(release.version, ownVersion) < 0) return { risks: [], notes: [] };
  const args = ["--data-dir", dirname(local.releases.directory), ...(isCluster ? ["--cluster"] : [])];
  const output = await runLauncher(local.releases, await treeFor(local, release), "upgrade-check", ...args);
  return parseJson(findingsSchema, output.split("\n").at(-1)!, `the findings of ${release.version}`);
}

export async function treeFor(
  { releases, installed }: LocalReleases,
  { version, sha256 }: ReleaseName,
): Promise<string> {
  if (sha256 === undefined) return releases.adopt(installed);
  if (!isVersion(version) || !/^[\da-f]{64}$/.test(sha256))
    throw new Error(`"${version}" is not a valid release`);
  return releases.treeOf(version, sha256);
}

export function canRollBack({ running }: LocalReleases): boolean {
  return versionOfTree(running.tree) === running.version || lastCommitOf(running) !== undefined;
}

/**
 * Returns a tree of the running release. If a Git clone has been pulled since, the tree is rebuilt from its history.
 */
export async function prepareRollbackTree({ releases, running }: LocalReleases): Promise<string | undefined> {
  if (versionOfTree(running.tree) === running.version) return running.tree;
  const commit = lastCommitOf(running);
  if (commit === undefined) return undefined;
  return releases.add(releases.treeOf(running.version, commit), async (partialTree) => {
    const tar = git(running.tree, "archive", commit, "trivet", "package*.json", "src");
    if (tar === undefined) throw new Error(`failed to read Git commit ${commit} in ${running.tree}`);
    await unpackTar({ tar: Readable.from([tar]), top: /^/ }, partialTree);
    if (hasDependenciesOf(partialTree, running.tree)) {
      // Remove the lock file, or the old launcher would reinstall into the clone's node_modules.
      await rm(join(partialTree, "package-lock.json"), { force: true });
      await symlink(join(running.tree, "node_modules"), join(partialTree, "node_modules"));
    } else {
      // Run the launcher to install the dependencies now, while a failure is harmless.
      await runLauncher(releases, partialTree, "version");
    }
  });
}

function hasDependenciesOf(tree: string, clone: string): boolean {
  const { dependencies = {} } = readPackageJson(tree);
  return Object.entries(dependencies).every(
    ([name, version]) => versionOfTree(join(clone, "node_modules", name)) === version,
  );
}

/** Makes the running release final: installs it as the `trivet` command, and removes the other releases. */
export async function finalizeRelease({
  releases,
  installed,
  running: { tree, version },
}: LocalReleases): Promise<void> {
  if (tree === installed) await releases.setLink("current", undefined);
  else if (releases.read("previous") !== undefined) await releases.setLink("current", tree);
  if (existsSync(packageOf(tree)))
    await installPackage(installed, tree, packageOf(tree), releases.preparePath("log"));
  const command = versionOfTree(installed) ?? version;
  await releases.supersede(compareVersions(command, version) < 0 ? command : undefined);
  await releases.setLink("previous", undefined);
  await releases.prune(tree);
}

/** The trial cannot reveal that an older release's containerd is too old, because the running one is left alone. */
async function requireUsableContainerd(
  { releases, running }: LocalReleases,
  tree: string,
  version: string,
): Promise<void> {
  const dir = nodePaths(dirname(releases.directory)).containerd;
  if (!existsSync(dir) || bundledContainerdDir([running.tree]) === undefined) return;
  await chooseContainerd(dir, false, [tree]).catch((cause: unknown) => {
    throw new Error(`${version} cannot run this node's containers: ${errorMessage(cause)}`, { cause });
  });
}

/**
 * Copies the bundled binaries that the new tree is missing from the running one. The new tree always gets Node.js. It
 * keeps the archive's host tools (`runtime`) only if the node was installed from an archive.
 */
async function inheritBinaries(
  { installed, running: { tree: old } }: LocalReleases,
  tree: string,
): Promise<void> {
  if (![old, installed].some((each) => existsSync(join(each, "runtime"))))
    await rm(join(tree, "runtime"), { recursive: true, force: true });
  for (const name of ["bin", "runtime", containerdDirectories.deb])
    if (existsSync(join(old, name)) && !existsSync(join(tree, name)))
      await copyTree(join(old, name), join(tree, name));
  await ensureNodeBinary(tree);
}

/** The tree runs the command itself, instead of forwarding it to the node's release. */
function runLauncher(releases: ReleaseStore, tree: string, ...args: string[]): Promise<string> {
  const launcher = join(tree, "trivet");
  return runDetached([launcher, ...args], releases.preparePath("log"), { TRIVET_FOLLOWED: launcher });
}

function packageOf(tree: string): string {
  return `${tree}.package`;
}

function lastCommitOf({ tree, version }: LocalReleases["running"]): string | undefined {
  if (!existsSync(join(tree, ".git"))) return undefined;
  const checkedOut = git(tree, "rev-list", "--walk-reflogs", "--max-count=100", "HEAD")
    ?.toString()
    .match(/\w+/g);
  return checkedOut?.find((commit) =>
    git(tree, "cat-file", "blob", `${commit}:package.json`)?.includes(`"version": "${version}"`),
  );
}

/** Returns undefined if git fails or is missing. Trusting the clone is safe, because root already runs its code. */
function git(clone: string, ...gitArgs: string[]): Buffer | undefined {
  const args = [`--git-dir=${join(clone, ".git")}`, ...gitArgs];
  const { exitCode, stdoutBytes } = executeSync("git", args, { cwd: clone, timeoutMs: 30_000 });
  return exitCode === 0 ? stdoutBytes : undefined;
}
