/** Builds the archive for hosts without a package manager or network: the release tree, `runtime/` and an installer. */
import { hash } from "node:crypto";
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { hostLibraries, layout as nginxLayout } from "#ingress/node/installation.ts";
import { manifestName } from "#release/manifest.ts";
import type { Architecture } from "#release/manifest.ts";
import { contents, iptablesNames, runtimeDirectories, suite } from "./archive-contents.ts";
import type { Content } from "./archive-contents.ts";
import { stageLibrary, stageBinary, findLibrary } from "./archive-linker.ts";
import type { LinkerOptions } from "./archive-linker.ts";
import type { Build, Component, Target } from "./build.ts";
import { debianPackage } from "./debian-packages.ts";
import { filesBelow, replaceFile, linkOrCopy } from "./files.ts";
import { fetchPrograms, stagePrograms } from "./programs.ts";
import { writeTar } from "./tar.ts";
import { writeTreeMetadata, stageTrivet } from "./tree.ts";

interface Downloads {
  packages: { content: Content; directory: string; component: Component }[];
  /** The directory of iptables' extensions. */
  xtables: string;
  /** The directory of the license texts that Debian's copyright files refer to. */
  commonLicenses: string;
  /** The binary for the build host's architecture. It is pinned because its version affects the archive's bytes. */
  patchelf: string;
}

const glibcMin = "2.34";
/** Must match packaging/archive/install. */
const installDir = "/opt/trivet";
const triplets = { amd64: "x86_64-linux-gnu", arm64: "aarch64-linux-gnu" };

export async function buildArchive(
  build: Build,
  { architecture, directory: tree, file }: Target,
): Promise<void> {
  const downloads = await fetchArchive(build, architecture);
  const components = [
    ...stageTrivet(build, tree),
    ...(await stagePrograms(build, tree, architecture)),
    ...downloads.packages.map(({ component }) => component),
  ];
  await stageRuntime(downloads, tree, triplets[architecture]);
  const script = (name: string): Buffer => readFileSync(join(build.root, "packaging/archive", name));
  for (const name of iptablesNames)
    replaceFile(join(tree, "runtime/fallback", name), script("iptables"), 0o755);
  for (const name of ["install", "uninstall"]) replaceFile(join(tree, name), script(name), 0o755);
  for (const name of readdirSync(downloads.commonLicenses))
    linkOrCopy(
      realpathSync(join(downloads.commonLicenses, name)),
      join(tree, "licenses/common-licenses", name),
    );
  writeTreeMetadata(build, tree, { kind: "archive", architecture, glibcMin, components });
  const sums = filesBelow(tree).map((path) => `${hash("sha256", readFileSync(join(tree, path)))}  ${path}\n`);
  replaceFile(join(tree, "SHA256SUMS"), sums.join(""));
  // Put these first, so that a truncated archive still has the installer, which then reports the truncation.
  const first = [manifestName, "install", "SHA256SUMS"];
  await writeTar(build, tree, file, { compression: "gzip", top: `trivet-${build.version}`, first });
}

export async function fetchArchive(build: Build, architecture: Architecture): Promise<Downloads> {
  await fetchPrograms(build, architecture);
  const fetch = (name: string, packageArch = architecture) =>
    debianPackage(build, { suite, architecture: packageArch, name });
  const packages: Downloads["packages"] = [];
  for (const [name, content] of Object.entries(contents)) {
    const { directory, component } = await fetch(name);
    const { license, copyrightIn } = content;
    const { licenseText } = copyrightIn === undefined ? component : (await fetch(copyrightIn)).component;
    if (licenseText === "")
      throw new Error(`${name} has no copyright file: set copyrightIn in archive-contents.ts`);
    packages.push({ content, directory, component: { ...component, license, licenseText } });
  }
  const patchelf = await fetch("patchelf", process.arch === "arm64" ? "arm64" : "amd64");
  return {
    packages,
    xtables: join((await fetch("iptables")).directory, "usr/lib", triplets[architecture], "xtables"),
    commonLicenses: join((await fetch("base-files")).directory, "usr/share/common-licenses"),
    patchelf: join(patchelf.directory, "usr/bin/patchelf"),
  };
}

async function stageRuntime(
  { packages, xtables, patchelf }: Downloads,
  tree: string,
  triplet: string,
): Promise<void> {
  const libDir = join(tree, "runtime/lib");
  const sources = packages.flatMap(({ directory }) =>
    ["lib", "usr/lib"].map((lib) => join(directory, lib, triplet)),
  );
  const linker = { patchelf, sources, libDir, glibcMin };
  // Node and runc prefer the host's libraries: its libstdc++ matches its glibc, and its libseccomp matches its kernel.
  const hostLibDirs = hostLibraries(triplet);
  const node = join(tree, "bin/node");
  await stageBinary(linker, node, node, [...hostLibDirs, "$ORIGIN/../runtime/lib"]);
  const installed = `${installDir}/runtime/lib`;
  const searchPaths = new Map([
    // runc executes an in-memory copy of itself, for which $ORIGIN does not work.
    ["runc", [...hostLibDirs, installed]],
    // find runs as the registry's user, who cannot access the node's copy of the tree.
    ["find", ["$ORIGIN/../lib", installed]],
  ]);
  for (const { content, directory } of packages)
    for (const subdirectory of runtimeDirectories)
      for (const path of content[subdirectory] ?? []) {
        const name = basename(path);
        await stageBinary(
          linker,
          join(directory, path),
          join(tree, "runtime", subdirectory, name),
          searchPaths.get(name),
        );
      }
  for (const name of readdirSync(xtables))
    await stageLibrary(linker, join(xtables, name), join(libDir, "xtables", name));
  await stageNginx(linker, packages, join(tree, "runtime/nginx"), triplet);
}

/**
 * A node copies this tree to a place that the proxy's user can access, and sets the library path in the environment.
 */
async function stageNginx(
  linker: LinkerOptions,
  packages: Downloads["packages"],
  tree: string,
  triplet: string,
): Promise<void> {
  const nginxLinker = { ...linker, libDir: join(tree, "usr/lib", triplet) };
  for (const { content, directory } of packages)
    for (const pattern of content.nginx ?? []) {
      const path = pattern.replace("TRIPLET", triplet);
      const isDirectory = statSync(join(directory, path)).isDirectory();
      for (const file of isDirectory
        ? filesBelow(join(directory, path)).map((each) => join(path, each))
        : [path])
        await stageLibrary(nginxLinker, join(directory, file), join(tree, file));
    }
  await stageLibrary(
    nginxLinker,
    findLibrary(linker, "libcrypt.so.1")!,
    join(tree, nginxLayout.spares, "libcrypt.so.1"),
  );
}
