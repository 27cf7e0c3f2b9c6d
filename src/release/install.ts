/**
 * Installs a Trivet package on the host at the end of `trivet upgrade`. The node already runs the new release from a
 * copy in its data directory; this updates the host's installation, including the `trivet` command, to match.
 */
import { existsSync, renameSync } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { isOnReadOnlyMount, labWatchdogPath } from "#lib/host/paths.ts";
import { flushPath } from "#lib/host/flush.ts";
import { readManifest } from "./manifest.ts";
import type { PackageKind } from "./manifest.ts";
import { runDetached } from "./run-detached.ts";
import { copyTree, flushTree } from "./tree.ts";

/** Returns undefined for a git clone. */
export function installationKind(installed: string): PackageKind | undefined {
  return basename(dirname(installed)) === "node_modules" ? "npm" : readManifest(installed)?.kind;
}

/** `tree` is the unpacked content of `file`. Does nothing if the installation is of another kind. Needs no network. */
export async function installPackage(
  installed: string,
  tree: string,
  file: string,
  log: string,
): Promise<void> {
  const kind = installationKind(installed);
  // The nodes of a `trivet lab` test cluster share the installation with the real host, and must not change it.
  if (kind !== readManifest(tree)?.kind || existsSync(labWatchdogPath)) return;
  // The launcher of a read-only image keeps forwarding its commands to the release in the data directory.
  if (isOnReadOnlyMount(installed)) return;
  if (kind === "npm") await replaceTree(installed, tree);
  else if (kind === "archive") await runDetached(["/bin/sh", join(tree, "install")], log);
  else if (installed === "/usr/lib/trivet")
    await runDetached(["dpkg", "--install", "--force-confold", file], log, {
      DEBIAN_FRONTEND: "noninteractive",
    });
}

/**
 * Bypasses npm, which would download Node from its registry. npm keeps no record of a global package besides its
 * directory.
 */
async function replaceTree(installed: string, tree: string): Promise<void> {
  const fresh = join(installed, "../.trivet-new");
  const stale = join(installed, "../.trivet-old");
  const cleanUp = () => Promise.all([fresh, stale].map((path) => rm(path, { recursive: true, force: true })));
  await cleanUp();
  try {
    await copyTree(tree, fresh);
    await flushTree(fresh);
    renameSync(installed, stale);
    renameSync(fresh, installed);
    await flushPath(dirname(installed));
  } finally {
    if (existsSync(installed)) await cleanUp();
  }
}
