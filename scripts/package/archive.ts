/** Builds the archive for hosts without a package manager or network: the release tree, `runtime/` and an installer. */
import { hash } from "node:crypto";
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { hostLibraries, layout as nginxLayout } from "#ingress/node/installation.ts";
import { containerdDirectories } from "#lib/host/paths.ts";
import { versionsFile } from "#lib/host/unpacked-packages.ts";
import { manifestName } from "#release/manifest.ts";
import type { Architecture } from "#release/manifest.ts";
import { stableSuite } from "./apt.ts";
import { contents, iptablesNames, runtimeDirectories } from "./archive-contents.ts";
import type { Content } from "./archive-contents.ts";
import { stageLibrary, stageBinary, findLibrary } from "./archive-linker.ts";
import type { LinkerOptions } from "./archive-linker.ts";
import type { Build, Component, Target } from "./build.ts";
import { debianPackage } from "./debian-packages.ts";
import { filesBelow, replaceFile, linkOrCopy, walk } from "./files.ts";
import { fetchPrograms, stagePrograms } from "./programs.ts";
import { writeTar } from "./tar.ts";
import { writeTreeMetadata, stageTrivet } from "./tree.ts";

export interface Downloads {
  packages: Bundled<Content>[];
  /** The directory of iptables' extensions. */
  xtables: string;
  /** The directory of the license texts that Debian's copyright files refer to. */
  commonLicenses: string;
  /** The binary for the build host's architecture. It is pinned because its version affects the archive's bytes. */
  patchelf: string;
}

export interface Bundled<T> {
  content: T;
  directory: string;
  component: Component;
}

export const glibcMin = "2.34";
/** Must match packaging/archive/install. */
export const installDir = "/opt/trivet";
export const triplets = { amd64: "x86_64-linux-gnu", arm64: "aarch64-linux-gnu" };

export async function buildArchive(
  build: Build,
  { architecture, directory: tree, file }: Target,
): Promise<void> {
  const components = await stageArchiveTree(build, tree, architecture);
  for (const name of ["install", "uninstall"]) replaceFile(join(tree, name), script(build, name), 0o755);
  writeTreeMetadata(build, tree, { kind: "archive", architecture, glibcMin, components });
  const sums = filesBelow(tree).map((path) => `${hash("sha256", readFileSync(join(tree, path)))}  ${path}\n`);
  replaceFile(join(tree, "SHA256SUMS"), sums.join(""));
  // Put these first, so that a truncated archive still has the installer, which then reports the truncation.
  const first = [manifestName, "install", "SHA256SUMS"];
  await writeTar(build, tree, file, { compression: "gzip", top: `trivet-${build.version}`, first });
}

/** Stages what the archive and the container image have in /opt/trivet. */
export async function stageArchiveTree(
  build: Build,
  tree: string,
  architecture: Architecture,
): Promise<Component[]> {
  const downloads = await fetchArchive(build, architecture);
  const components = [
    ...stageTrivet(build, tree),
    ...(await stagePrograms(build, tree, architecture, containerdDirectories.archive)),
    ...downloads.packages.map(({ component }) => component),
  ];
  await stageRuntime(downloads, tree, triplets[architecture]);
  for (const name of iptablesNames)
    replaceFile(join(tree, "runtime/fallback", name), script(build, "iptables"), 0o755);
  for (const name of readdirSync(downloads.commonLicenses))
    linkOrCopy(
      realpathSync(join(downloads.commonLicenses, name)),
      join(tree, "licenses/common-licenses", name),
    );
  return components;
}

export async function fetchArchive(build: Build, architecture: Architecture): Promise<Downloads> {
  await fetchPrograms(build, architecture);
  const fetch = (name: string, packageArch = architecture) =>
    debianPackage(build, { suite: stableSuite, architecture: packageArch, name });
  const patchelf = await fetch("patchelf", process.arch === "arm64" ? "arm64" : "amd64");
  return {
    packages: await fetchContents(build, architecture, contents),
    xtables: join((await fetch("iptables")).directory, "usr/lib", triplets[architecture], "xtables"),
    commonLicenses: join((await fetch("base-files")).directory, "usr/share/common-licenses"),
    patchelf: join(patchelf.directory, "usr/bin/patchelf"),
  };
}

/** Downloads the packages of a table that is keyed by the packages' names in Debian 12. */
export async function fetchContents<T extends Pick<Content, "license" | "copyrightIn">>(
  build: Build,
  architecture: Architecture,
  table: Record<string, T>,
): Promise<Bundled<T>[]> {
  const fetch = (name: string) => debianPackage(build, { suite: stableSuite, architecture, name });
  const packages: Bundled<T>[] = [];
  for (const [name, content] of Object.entries(table)) {
    const { directory, component } = await fetch(name);
    const { license, copyrightIn } = content;
    const { licenseText } = copyrightIn === undefined ? component : (await fetch(copyrightIn)).component;
    if (licenseText === "") throw new Error(`${name} has no copyright file: set its copyrightIn`);
    packages.push({ content, directory, component: { ...component, license, licenseText } });
  }
  return packages;
}

export function libraryDirectories(packages: readonly { directory: string }[], triplet: string): string[] {
  return packages.flatMap(({ directory }) => ["lib", "usr/lib"].map((lib) => join(directory, lib, triplet)));
}

function script(build: Build, name: string): Buffer {
  return readFileSync(join(build.root, "packaging/archive", name));
}

async function stageRuntime(
  { packages, xtables, patchelf }: Downloads,
  tree: string,
  triplet: string,
): Promise<void> {
  const libDir = join(tree, "runtime/lib");
  const linker = { patchelf, sources: libraryDirectories(packages, triplet), libDir, glibcMin };
  // Node and runc prefer the host's libraries: its libstdc++ matches its glibc, and its libseccomp matches its kernel.
  const hostLibDirs = hostLibraries(triplet);
  const node = join(tree, "bin/node");
  await stageBinary(linker, node, node, [...hostLibDirs, "$ORIGIN/../runtime/lib"]);
  const installed = `${installDir}/runtime/lib`;
  // runc executes an in-memory copy of itself, for which $ORIGIN does not work.
  const runc = join(tree, containerdDirectories.archive, "runc");
  await stageBinary(linker, runc, runc, [...hostLibDirs, installed]);
  const searchPaths = new Map([
    // find runs as the registry's user, who cannot access the node's copy of the tree.
    ["find", ["$ORIGIN/../lib", installed]],
    // The bundled libevent needs glibc 2.36.
    ["nfsdcld", [...hostLibDirs, "$ORIGIN/../lib"]],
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
  const staged = new Set(filesBelow(tree).map((path) => basename(path)));
  const versions = packages
    .filter(({ directory }) => walk(directory).some(({ entry }) => staged.has(entry.name)))
    .map(({ component: { name, version } }) => `${name} ${version}\n`);
  replaceFile(join(tree, versionsFile), versions.join(""));
}
