/** Other releases than this one: the last, out of git, and a next one, which is this source under a higher version. */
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
import { version } from "#base/version.ts";
import { must, root } from "../harness.ts";

const git = ["-c", `safe.directory=${root}`, "-C", root];

export const nextVersion = version.replace(/\d+$/, (patch) => String(Number(patch) + 1));
export const lastRelease = readLastRelease();
export const skipUnlessHistory =
  spawnSync("git", [...git, "cat-file", "-e", `${lastRelease.commit}^{tree}`]).status !== 0 &&
  `needs commit ${lastRelease.commit} of the last release: run the tests in a clone with its history`;

const lastPackages = join(root, "node_modules/.cache/trivet-tests", `release-${lastRelease.commit}`);

/** Installs the npm packages of its own lock file, while there is still a network. */
export async function bringLastRelease(): Promise<void> {
  if (skipUnlessHistory || existsSync(join(lastPackages, "node_modules/.package-lock.json"))) return;
  await extract(lastPackages, "package.json", "package-lock.json");
  await must("npm", ["ci", "--prefix", lastPackages, "--omit=dev", "--ignore-scripts", "--no-audit"], {
    timeoutMs: 600_000,
  });
}

/** Resolves with its launcher. It runs on this checkout's Node, with a compile cache of its own. */
export async function checkOutLastRelease(directory: string): Promise<string> {
  const brought = join(lastPackages, "node_modules");
  assert.ok(existsSync(brought), 'the packages of the last release are missing: run "npm run pretest"');
  await extract(directory, "trivet", "package.json", "src");
  mkdirSync(join(directory, "node_modules"));
  for (const name of readdirSync(brought)) {
    const from = ["node", ".bin"].includes(name) ? join(root, "node_modules") : brought;
    symlinkSync(join(from, name), join(directory, "node_modules", name));
  }
  return join(directory, "trivet");
}

async function extract(directory: string, ...paths: string[]): Promise<void> {
  mkdirSync(directory, { recursive: true });
  await must("git", [...git, "archive", `--output=${directory}.tar`, lastRelease.commit, ...paths]);
  await must("tar", ["-xf", `${directory}.tar`, "-C", directory]);
}

/** Resolves with its npm package, beside which lies SHA256SUMS. */
export async function packNextRelease(directory: string): Promise<string> {
  const flags = ["--kind", "npm", "--version", nextVersion, "--quick", "--out", directory];
  await must(process.execPath, [join(root, "scripts/package.ts"), ...flags]);
  return join(directory, `trivet-${nextVersion}.tgz`);
}

/** A copy of an npm package in which one file is changed. */
export async function changedPackage(
  file: string,
  path: string,
  change: (text: string) => string,
): Promise<string> {
  const directory = mkdtempSync(`${file}-`);
  await must("tar", ["-xzf", file, "-C", directory]);
  const changed = join(directory, "package", path);
  writeFileSync(changed, change(readFileSync(changed, "utf8")));
  await must("tar", ["-I", "gzip -1", "-cf", `${directory}.tgz`, "-C", directory, "package"]);
  return `${directory}.tgz`;
}

function readLastRelease(): { version: string; commit: string } {
  const rows = readFileSync(join(root, "CONTRIBUTING.md"), "utf8").matchAll(
    /^\| (?<version>\d+\.\d+\.\d+) \| (?<commit>[\da-f]{7,}) \|/gm,
  );
  const last = [...rows].findLast(({ groups }) => groups?.["version"] !== version)?.groups;
  assert.ok(last, "CONTRIBUTING.md names no earlier release");
  return last as { version: string; commit: string };
}
