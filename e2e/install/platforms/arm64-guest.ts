/** Runs a script in a new emulated arm64 guest, with a package of this checkout as its argument. */
import { basename, join } from "node:path";
import type { PackageKind } from "#release/manifest.ts";
import { must } from "../../harness/harness.ts";
import { installedSystem } from "../packages/systems.ts";
import { buildTestPackage } from "../packages/test-package.ts";

/** Returns the guest's console, and throws if the script fails. */
export async function runOnArm64(script: string, kind: PackageKind): Promise<string> {
  const file = await buildTestPackage(kind, { architecture: "arm64" });
  return must(
    join(import.meta.dirname, "emulate-arm64"),
    [await installedSystem("debian-13-arm64"), `./${basename(script)} ${basename(file)}`, script, file],
    { timeoutMs: 5_400_000 },
  );
}
