/** Builds the .deb and the archive of the last release from its commit, with that commit's own scripts. */
import { existsSync, mkdtempDisposableSync } from "node:fs";
import { join } from "node:path";
import { previousRelease } from "#lib/base/old-releases.ts";
import { packageFileName } from "#release/manifest.ts";
import type { PackageKind } from "#release/manifest.ts";
import { must, root } from "../../harness/harness.ts";
import { lastPackages, skipUnlessHistory } from "../../ops/upgrade/releases.ts";
import { ownArchitecture } from "./test-package.ts";

const { version, commit } = previousRelease;
const directory = join(lastPackages, "dist");

export function lastPackage(kind: PackageKind): string {
  return join(directory, packageFileName({ kind, version, architecture: ownArchitecture }));
}

/** Needs the network. */
export async function buildLastPackages(): Promise<void> {
  const script = `git -c safe.directory="$1/.git" clone -q --no-checkout "$1" "$2"
    cd "$2"
    git checkout -q "$3"
    npm ci --no-audit --no-fund
    npm run package -- --kind deb,archive --arch ${ownArchitecture} --quick --out "$4"`;
  if (skipUnlessHistory || existsSync(lastPackage("archive"))) return;
  console.log(`building the packages of ${version} ...`);
  using clone = mkdtempDisposableSync("/var/tmp/trivet-release-");
  await must("sh", ["-ec", script, "sh", root, clone.path, commit, directory], { timeoutMs: 1_800_000 });
}
