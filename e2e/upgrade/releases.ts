/** Other releases than this one: the last, out of git, and a next one, which is this source under a higher version. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { version } from "#base/version.ts";
import { must, root } from "../harness.ts";

const git = ["-c", `safe.directory=${root}`, "-C", root];

export const nextVersion = version.replace(/\d+$/, (patch) => String(Number(patch) + 1));
export const lastRelease = readLastRelease();
export const skipUnlessHistory =
  spawnSync("git", [...git, "cat-file", "-e", `${lastRelease.commit}^{tree}`]).status !== 0 &&
  `needs commit ${lastRelease.commit} of the last release: run the tests in a clone with its history`;

/** Resolves with its launcher. It runs on this checkout's npm packages, with a compile cache of its own. */
export async function checkOutLastRelease(directory: string): Promise<string> {
  const modules = join(directory, "node_modules");
  mkdirSync(modules, { recursive: true });
  await must("git", [
    ...git,
    "archive",
    `--output=${directory}.tar`,
    lastRelease.commit,
    "trivet",
    "package.json",
    "src",
  ]);
  await must("tar", ["-xf", `${directory}.tar`, "-C", directory]);
  const { dependencies } = JSON.parse(readFileSync(join(directory, "package.json"), "utf8")) as {
    dependencies: object;
  };
  for (const name of [...Object.keys(dependencies), ".bin", ".package-lock.json"]) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(root, "node_modules", name), join(modules, name));
  }
  return join(directory, "trivet");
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
