/** Finds restic, or extracts it from the distribution's package into the data directory. */
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { flock } from "#lib/host/flock.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { packageOf } from "#lib/host/programs.ts";
import { unpackPackages } from "#lib/host/unpacked-packages.ts";

/** The host's binary is preferred, because it receives security updates. */
export async function ensureRestic(
  dataDir: string,
  report: (progress: string) => void,
  signal?: AbortSignal,
): Promise<string> {
  const installed = findExecutable("restic");
  if (installed !== undefined) return installed;
  const directory = join(dataDir, "restic");
  const unpacked = join(directory, "package/usr/bin/restic");
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await using _ = await flock(join(directory, "lock"), { signal });
  if (existsSync(unpacked)) return unpacked;
  report("downloading restic");
  await unpackPackages(directory, ["restic"], { stop: signal }).catch((cause: Error) => {
    throw new Error(
      `failed to download restic: ${cause.message}; connect the node to its package mirror, or copy restic ${packageOf("restic")?.oldest} or later to /usr/local/bin`,
      { cause },
    );
  });
  return unpacked;
}
