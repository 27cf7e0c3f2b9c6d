/** Finds and updates the programs that a node has unpacked from the distribution's packages, such as nginx and restic. */
import { globSync } from "node:fs";
import { dirname, join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { findPackageUpdates, unpackedNames, updatePackages } from "#lib/host/unpacked-packages.ts";
import type { PackageUpdate } from "#lib/host/unpacked-packages.ts";
import { warning } from "#ops/diagnostics/problem.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";

/** Reads only the host's package lists, which apt refreshes daily on most systems. */
export async function outdatedProgramProblems(dataDir: string): Promise<Problem[]> {
  const updates = (await Promise.all(packageDirectories(dataDir).map(findPackageUpdates))).flat();
  if (updates.length === 0) return [];
  return [
    warning(
      "Programs that Trivet has unpacked are outdated",
      `The distribution has updates: ${updates.map(describeUpdate).join(", ")}.`,
      'Run "trivet update-programs" on this node.',
    ),
  ];
}

/** Continues after a failure, so that the caller can put the other updates into effect. */
export async function updatePrograms(
  dataDir: string,
): Promise<{ updates: PackageUpdate[]; errors: string[] }> {
  const updates: PackageUpdate[] = [];
  const errors: string[] = [];
  for (const dir of packageDirectories(dataDir))
    await updatePackages(dir).then(
      (found) => updates.push(...found),
      (error: unknown) => errors.push(`failed to update the packages in ${dir}: ${errorMessage(error)}`),
    );
  return { updates, errors };
}

export function describeUpdate({ name, from = "(unknown version)", to }: PackageUpdate): string {
  return `${name} ${from} to ${to}`;
}

function packageDirectories(dataDir: string): string[] {
  return globSync("{ingress,registry,restic,replication,replication/nfs}/package", { cwd: dataDir })
    .map((each) => dirname(join(dataDir, each)))
    .filter((dir) => unpackedNames(dir).length > 0)
    .toSorted();
}
