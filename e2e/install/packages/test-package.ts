/**
 * Builds release packages (.deb, .tar.gz, npm) of this checkout for tests. They are cached on the test host (a
 * temporary sandbox without outside connectivity), so each is built once per run and then discarded.
 */
import { existsSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { version as currentVersion } from "#lib/base/version.ts";
import { packageFileName } from "#release/manifest.ts";
import type { Architecture, PackageKind } from "#release/manifest.ts";
import { must, root } from "../../harness/harness.ts";
import { repository } from "./forge.ts";

export const nextVersion = currentVersion.replace(/\d+$/, (patch) => String(Number(patch) + 1));
export const ownArchitecture: Architecture = process.arch === "arm64" ? "arm64" : "amd64";

interface BuildOptions {
  version?: string;
  architecture?: Architecture;
  /** If false, the package is compressed as for a release. */
  quick?: boolean;
  /** The cache directory, for tests that do not run on a test host. */
  store?: string;
}

/** Builds the package unless it is cached, and returns its path. */
export async function buildTestPackage(kind: PackageKind, options: BuildOptions = {}): Promise<string> {
  const { version = currentVersion, architecture = ownArchitecture, quick = true } = options;
  const out = join(options.store ?? "/var/lib/trivet-test-packages", quick ? "quick" : "full", version);
  const file = join(out, packageFileName({ kind, version, architecture }));
  const flags = ["--kind", kind, "--arch", architecture, "--version", version, "--out", out];
  if (quick) flags.push("--quick");
  if (!existsSync(file))
    await must(process.execPath, [join(root, "scripts/package.ts"), ...flags], { timeoutMs: 1_800_000 });
  return file;
}

/** Builds the files of a published release in a new directory. */
export async function buildTestRelease(kinds: string, ...flags: string[]): Promise<string> {
  const out = mkdtempSync("/var/lib/trivet-test-release-");
  const args = [
    "--kind",
    kinds,
    "--arch",
    ownArchitecture,
    "--quick",
    "--repository",
    repository,
    "--out",
    out,
  ];
  await must(process.execPath, [join(root, "scripts/package.ts"), ...args, ...flags], {
    timeoutMs: 1_800_000,
  });
  return out;
}

/** Returns the directory that `scripts/release test` has named, or else builds a release. */
export async function releaseUnderTest(kinds: string): Promise<string> {
  return process.env["TRIVET_RELEASE_DIR"] ?? buildTestRelease(kinds);
}
