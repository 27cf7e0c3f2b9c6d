/** Writes packages, SBOMs and SHA256SUMS to the output directory, which `trivet upgrade` can use as a source. */
import { createReadStream, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { sha256OfFile } from "#release/download.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import type { Build } from "./build.ts";

/** Packages that are already in the directory are kept, and remain listed in SHA256SUMS. */
export async function publish(build: Build, outDir: string): Promise<void> {
  const built = readdirSync(build.finishedDir);
  // A signature of the previous SHA256SUMS would make "trivet upgrade" refuse the directory.
  rmSync(join(outDir, "SHA256SUMS.asc"), { force: true });
  for (const name of built) {
    const content = createReadStream(join(build.finishedDir, name), { highWaterMark: 1 << 20 });
    await writeFileAtomic(join(outDir, name), content, {
      mode: 0o644,
      directoryMode: 0o755,
      concurrent: true,
    });
  }
  const names = readdirSync(outDir).filter(
    (name) => built.includes(name) || /^trivet[-_]\d.*\.(tgz|deb|tar|tar\.\w+|cdx\.json)$/.test(name),
  );
  const lines = names.toSorted().map(async (name) => `${await sha256OfFile(join(outDir, name))}  ${name}\n`);
  await writeFileAtomic(join(outDir, "SHA256SUMS"), (await Promise.all(lines)).join(""), {
    mode: 0o644,
    directoryMode: 0o755,
    concurrent: true,
  });
}
