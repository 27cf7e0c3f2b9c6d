/**
 * Provides other releases for upgrade tests: the last one from git, and packages of this source.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { previousRelease } from "#lib/base/old-releases.ts";
import { version } from "#lib/base/version.ts";
import { must, root } from "../../harness/harness.ts";

const { commit } = previousRelease;
const git = ["-c", `safe.directory=${root}`, "-C", root];

export const nextVersion = version.replace(/\d+$/, (patch) => String(Number(patch) + 1));
/** Holds the last release's npm dependencies, including its Node.js. */
export const lastPackages = join(root, "node_modules/.cache/trivet-tests", `release-${commit}`);
export const skipUnlessHistory =
  spawnSync("git", [...git, "cat-file", "-e", `${commit}^{tree}`]).status !== 0 &&
  `needs commit ${commit}: run the tests in a clone with its history`;

/** Call it before entering the test sandbox, which has no network. */
export async function installLastDependencies(): Promise<void> {
  if (skipUnlessHistory || existsSync(join(lastPackages, "node_modules/node/bin/node"))) return;
  await extractLastRelease(lastPackages, "package.json", "package-lock.json");
  // npm rejects the lock file if the prefix contains a symbolic link.
  await must("npm", ["ci", "--prefix", realpathSync(lastPackages), "--omit=dev", "--no-audit"], {
    timeoutMs: 600_000,
  });
}

/** Returns the path of the release's `trivet` script. It runs on the Node.js that it pins. */
export async function checkOutLastRelease(directory: string): Promise<string> {
  const installed = join(lastPackages, "node_modules");
  assert.ok(
    existsSync(installed),
    `the packages of ${commit} are missing: run "node e2e/setup/install-test-packages.ts"`,
  );
  await extractLastRelease(directory, "trivet", "package.json", "src");
  mkdirSync(join(directory, "node_modules"));
  for (const name of readdirSync(installed))
    symlinkSync(join(installed, name), join(directory, "node_modules", name));
  const launcher = join(directory, "trivet");
  // Otherwise bundling would count against the first node's start timeout.
  await must(launcher, ["--compile"]);
  return launcher;
}

export async function extractLastRelease(directory: string, ...paths: string[]): Promise<void> {
  mkdirSync(directory, { recursive: true });
  await must("git", [...git, "archive", `--output=${directory}.tar`, commit, ...paths]);
  await must("tar", ["-xf", `${directory}.tar`, "-C", directory]);
}

/** Builds an npm package of this source with its SHA256SUMS, and returns the package's path. */
export async function packRelease(directory: string, asVersion: string): Promise<string> {
  const flags = ["--kind", "npm", "--version", asVersion, "--quick", "--out", directory];
  await must(process.execPath, [join(root, "scripts/package.ts"), ...flags]);
  return join(directory, `trivet-${asVersion}.tgz`);
}

export function packNextRelease(directory: string): Promise<string> {
  return packRelease(directory, nextVersion);
}

/** Returns the path of a copy of an npm package in which one file is changed. The bundle is not rebuilt. */
export async function changedPackage(
  file: string,
  path: string,
  change: (text: string) => string,
): Promise<string> {
  const directory = mkdtempSync(`${file}-`);
  await must("tar", ["-xzf", file, "-C", directory]);
  const tree = join(directory, "package");
  writeFileSync(join(tree, path), change(readFileSync(join(tree, path), "utf8")));
  // Use a separate directory, because the original's SHA256SUMS does not list the copy.
  const copy = join(directory, "changed.tgz");
  await must("tar", ["-I", "gzip -1", "-cf", copy, "-C", directory, "package"]);
  return copy;
}
