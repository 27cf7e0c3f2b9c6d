/** The output directory, which is fit to be a source of `trivet upgrade`: packages, their SBOMs and SHA256SUMS. */
import { createReadStream, readdirSync } from "node:fs";
import { join } from "node:path";
import { sha256OfFile } from "#release/download.ts";
import { writeWholeFile } from "#release/whole-file.ts";
import type { Build } from "./build.ts";

/** Packages that are there already stay, and stay listed. */
export async function publish(build: Build, outDir: string): Promise<void> {
  for (const name of readdirSync(build.finishedDir)) {
    const content = createReadStream(join(build.finishedDir, name), { highWaterMark: 1 << 20 });
    await writeWholeFile(join(outDir, name), content, 0o644);
  }
  const names = readdirSync(outDir).filter((name) =>
    /^trivet[-_]\d.*\.(tgz|deb|tar\.\w+|cdx\.json)$/.test(name),
  );
  const lines = names.toSorted().map(async (name) => `${await sha256OfFile(join(outDir, name))}  ${name}\n`);
  await writeWholeFile(join(outDir, "SHA256SUMS"), (await Promise.all(lines)).join(""), 0o644);
}
