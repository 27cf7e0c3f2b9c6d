/** Builds the .deb and the archive of each earlier release from its commit, with that commit's own scripts. */
import { existsSync, mkdtempDisposableSync } from "node:fs";
import { join } from "node:path";
import { packageFileName } from "#release/manifest.ts";
import type { PackageKind } from "#release/manifest.ts";
import { must, root } from "../../harness/harness.ts";
import { earlierReleases, packagesOf, skipUnlessCommit } from "../../ops/upgrade/releases.ts";
import { ownArchitecture } from "./test-package.ts";

interface Release {
  version: string;
  commit: string;
}

export const packagedReleases: Release[] = earlierReleases.filter(({ version }) => version !== "0.1.0");

export function earlierPackage({ version, commit }: Release, kind: PackageKind): string {
  return join(packagesOf(commit), "dist", packageFileName({ kind, version, architecture: ownArchitecture }));
}

/** Needs the network. */
export async function buildEarlierPackages(): Promise<void> {
  const script = `git -c safe.directory="$1/.git" clone -q --no-checkout "$1" "$2"
    cd "$2"
    git checkout -q "$3"
    npm ci --no-audit --no-fund
    npm run package -- --kind deb,archive --arch ${ownArchitecture} --quick --out "$4"`;
  for (const release of packagedReleases) {
    const { commit, version } = release;
    if (skipUnlessCommit(commit) || existsSync(earlierPackage(release, "archive"))) continue;
    console.log(`building the packages of ${version} ...`);
    using clone = mkdtempDisposableSync("/var/tmp/trivet-release-");
    const args = [root, clone.path, commit, join(packagesOf(commit), "dist")];
    await must("sh", ["-ec", script, "sh", ...args], { timeoutMs: 1_800_000 });
  }
}
