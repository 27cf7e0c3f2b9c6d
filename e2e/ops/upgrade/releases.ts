/**
 * Provides other releases for upgrade tests: earlier ones from git, and a next one, which is this source with a higher
 * version.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { buildBundle } from "#main/bundle/build.ts";
import { version } from "#lib/base/version.ts";
import { must, root } from "../../harness/harness.ts";

const git = ["-c", `safe.directory=${root}`, "-C", root];

export const nextVersion = version.replace(/\d+$/, (patch) => String(Number(patch) + 1));
/** The rows of the release table in CONTRIBUTING.md. `version` is empty for a data format that is not yet released. */
export const earlierCommits = readEarlierCommits();
export const earlierReleases = earlierCommits.filter((each) => ![version, ""].includes(each.version));
export const lastRelease = earlierReleases.at(-1)!;
export const skipUnlessHistory = skipUnlessCommit(lastRelease.commit);

export function skipUnlessCommit(commit: string): string | false {
  return (
    spawnSync("git", [...git, "cat-file", "-e", `${commit}^{tree}`]).status !== 0 &&
    `needs commit ${commit}: run the tests in a clone with its history`
  );
}

/** Installs each earlier commit's npm dependencies, with its Node.js. Call it before entering the test sandbox, which has no network. */
export async function installEarlierDependencies(): Promise<void> {
  for (const { commit } of earlierCommits) {
    const prefix = packagesOf(commit);
    if (skipUnlessCommit(commit) || existsSync(join(prefix, "node_modules/node/bin/node"))) continue;
    await extract(commit, prefix, "package.json", "package-lock.json");
    await must("npm", ["ci", "--prefix", prefix, "--omit=dev", "--no-audit"], { timeoutMs: 600_000 });
  }
}

/** Extracts a commit and returns the path of its `trivet` script. It runs on the Node.js that it pins. */
export async function checkOut(commit: string, directory: string): Promise<string> {
  const installed = join(packagesOf(commit), "node_modules");
  assert.ok(
    existsSync(installed),
    `the packages of ${commit} are missing: run "node e2e/setup/install-test-packages.ts"`,
  );
  await extract(commit, directory, "trivet", "package.json", "src");
  mkdirSync(join(directory, "node_modules"));
  for (const name of readdirSync(installed))
    symlinkSync(join(installed, name), join(directory, "node_modules", name));
  return join(directory, "trivet");
}

export function packagesOf(commit: string): string {
  return join(root, "node_modules/.cache/trivet-tests", `release-${commit}`);
}

export async function extract(commit: string, directory: string, ...paths: string[]): Promise<void> {
  mkdirSync(directory, { recursive: true });
  await must("git", [...git, "archive", `--output=${directory}.tar`, commit, ...paths]);
  await must("tar", ["-xf", `${directory}.tar`, "-C", directory]);
}

/** Builds the next release's npm package and its SHA256SUMS, and returns the package's path. */
export async function packNextRelease(directory: string): Promise<string> {
  const flags = ["--kind", "npm", "--version", nextVersion, "--quick", "--out", directory];
  await must(process.execPath, [join(root, "scripts/package.ts"), ...flags]);
  return join(directory, `trivet-${nextVersion}.tgz`);
}

/** Returns the path of a copy of an npm package in which one file is changed. */
export async function changedPackage(
  file: string,
  path: string,
  change: (text: string) => string,
): Promise<string> {
  const directory = mkdtempSync(`${file}-`);
  await must("tar", ["-xzf", file, "-C", directory]);
  const tree = join(directory, "package");
  writeFileSync(join(tree, path), change(readFileSync(join(tree, path), "utf8")));
  if (path.startsWith("src/")) await buildBundle({ tree, extension: ".js", directory: join(tree, "bundle") });
  // Use a separate directory, because the original's SHA256SUMS does not list the copy.
  const copy = join(directory, "changed.tgz");
  await must("tar", ["-I", "gzip -1", "-cf", copy, "-C", directory, "package"]);
  return copy;
}

function readEarlierCommits(): { version: string; commit: string; format: number }[] {
  const rows = readFileSync(join(root, "CONTRIBUTING.md"), "utf8").matchAll(
    /^\| (?:(\d+\.\d+\.\d+)|none yet) \| ([\da-f]{7,}) \| (\d+) \|/gm,
  );
  return [...rows].map(([, version = "", commit = "", format]) => ({
    version,
    commit,
    format: Number(format),
  }));
}
