/** Collects the Debian source packages of the programs and libraries that the packages ship under the GPL or LGPL. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { downloadSource } from "./apt.ts";
import { fetchArchive } from "./archive.ts";
import type { Build, Component, Target } from "./build.ts";
import { cached } from "./cache.ts";
import { linkOrCopy } from "./files.ts";
import { fetchImage } from "./image.ts";
import { writeTar } from "./tar.ts";

type Source = NonNullable<Component["source"]>;

export async function buildSources(build: Build, { directory, file }: Target): Promise<void> {
  for (const architecture of build.architectures)
    for (const [name, download] of await fetchSources(build, architecture))
      for (const each of readdirSync(download)) linkOrCopy(join(download, each), join(directory, name, each));
  await writeTar(build, directory, file, { compression: "none", top: `trivet-${build.version}-sources` });
}

/** Returns the directory of each source package, by NAME_VERSION. */
export async function fetchSources(
  build: Build,
  architecture: Target["architecture"],
): Promise<Map<string, string>> {
  const packages = [
    ...(await fetchArchive(build, architecture)).packages,
    ...(await fetchImage(build, architecture)),
  ];
  const directories = new Map<string, string>();
  for (const source of copyleftSources(packages.map(({ component }) => component))) {
    const name = `${source.name}_${source.version.replace(/^\d+:/, "")}`;
    directories.set(name, await cached(build, `source-${name}`, (cwd) => downloadSource(build, source, cwd)));
  }
  return directories;
}

/** A static binary such as BusyBox also needs the source of the glibc that is linked into it. */
function copyleftSources(components: readonly Component[]): Source[] {
  return components.flatMap(({ license, source, parts = [] }) =>
    source !== undefined && license.includes("GPL")
      ? [source, ...parts.map(({ name, version }) => ({ suite: source.suite, name, version }))]
      : [],
  );
}
