/** Writes the files through which users get a published release: the install script, the apt repository and the Compose file. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { sha256OfFile } from "#release/download.ts";
import { keysName } from "#release/signature.ts";
import type { Build } from "./build.ts";
import { runTool } from "./cache.ts";
import { aptKeyring } from "./deb.ts";
import { fillTemplate, replaceFile } from "./files.ts";
import { imageName } from "./image.ts";
import { locationsOf } from "./locations.ts";

/** Call after the packages are built. */
export async function writeReleaseFiles(build: Build, repository: string): Promise<void> {
  const directory = build.finishedDir;
  const packages = readdirSync(directory)
    .filter((name) => /\.(deb|tar\.gz)$/.test(name))
    .toSorted();
  const sums = packages.map(async (name) => `${await sha256OfFile(join(directory, name))}  ${name}`);
  const { release, latest } = locationsOf(repository);
  const values = {
    VERSION: build.version,
    SOURCE: release,
    LATEST: latest,
    IMAGE: imageName(build),
    KEYRING: aptKeyring,
    CHECKSUMS: (await Promise.all(sums)).join("\n"),
  };
  for (const name of ["install.sh", "compose.yaml", "trivet.sources"])
    replaceFile(join(directory, name), fillTemplate(join(build.root, "packaging/release", name), values));
  if (build.keys !== undefined) replaceFile(join(directory, keysName), build.keys);
  await writeAptIndex(
    build,
    packages.filter((name) => name.endsWith(".deb")),
  );
}

/** A flat repository has no directories, so the files of a release can form one. Signing `Release` gives `InRelease`. */
async function writeAptIndex({ finishedDir, epochSeconds }: Build, debs: readonly string[]): Promise<void> {
  const describe = async (name: string) => {
    const path = join(finishedDir, name);
    return { path, size: statSync(path).size, sha256: await sha256OfFile(path) };
  };
  const stanzas = debs.map(async (name) => {
    const { path, size, sha256 } = await describe(name);
    return `${await runTool("dpkg-deb", ["--field", path])}Filename: ${name}\nSize: ${size}\nSHA256: ${sha256}\n`;
  });
  replaceFile(join(finishedDir, "Packages"), (await Promise.all(stanzas)).join("\n"));
  const { size, sha256 } = await describe("Packages");
  const date = new Date(epochSeconds * 1000).toUTCString().replace("GMT", "UTC");
  replaceFile(
    join(finishedDir, "Release"),
    `Origin: Trivet\nLabel: Trivet\nDate: ${date}\nSHA256:\n ${sha256} ${size} Packages\n`,
  );
}
