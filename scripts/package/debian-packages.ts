/** Downloads the pinned Debian packages that Trivet bundles, and describes them for the SBOM. */
import { existsSync, mkdtempSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { openApt } from "./apt.ts";
import type { Apt, AptPackage } from "./apt.ts";
import type { Build, Component } from "./build.ts";
import { cached } from "./cache.ts";
import { linkedLicensesPath, newestOf, pinOf } from "./debian-pins.ts";
import type { PackageRef } from "./debian-pins.ts";
import { replaceFile, replaceJsonFile } from "./files.ts";

export interface DebianPackage {
  /** The unpacked files. The directory is in the cache and must not be modified. */
  directory: string;
  component: Omit<Component, "license">;
}

/** Downloads and unpacks one package, without its dependencies. */
export async function debianPackage(build: Build, ref: PackageRef): Promise<DebianPackage> {
  const { suite, architecture, name } = ref;
  const pin = await pinOf(build, ref);
  const cacheDir = await cached(build, `${name}-${pin.sha256.slice(0, 16)}`, async (directory) => {
    const apt = await openApt(build, suite, architecture);
    // Mirrors drop a version once a point release replaces it.
    const pinned = (await apt.versionsOf(name)).find((each) => each.SHA256 === pin.sha256);
    const candidate = pinned ?? (await newestOf(build, ref));
    await apt.unpack([candidate], directory);
    replaceJsonFile(join(directory, "offer.json"), candidate);
  });
  const candidate = JSON.parse(readFileSync(join(cacheDir, "offer.json"), "utf8")) as AptPackage;
  if (candidate.SHA256 !== pin.sha256)
    console.error(
      `warning: the mirror no longer has the pinned ${name} ${pin.version}; with ${candidate.Version}, checksums differ from earlier builds (docs/internals/packaging.md)`,
    );
  const purl = (packageName: string, version: string, arch: string): string =>
    `pkg:deb/debian/${encodeURIComponent(packageName)}@${encodeURIComponent(version)}?arch=${arch}&distro=${suite}`;
  return {
    directory: join(cacheDir, name),
    component: {
      name,
      version: candidate.Version,
      type: name.startsWith("lib") ? "library" : "application",
      licenseText: (copyrightOf(cacheDir, name) ?? "") + (await linkedLicenses(build, ref, candidate)),
      purl: purl(name, candidate.Version, architecture),
      hash: { alg: "SHA-256", content: candidate.SHA256 },
      parts: linkedInto(candidate).map((part) => ({
        ...part,
        purl: purl(part.name, part.version, "source"),
      })),
      source: { suite, ...sourceOf(candidate) },
    },
  };
}

/** The field `Source` omits the name and the version if they equal those of the binary package. */
function sourceOf({ Package, Version, Source = Package }: AptPackage): { name: string; version: string } {
  const [name = Package, version = Version] = Source.split(/[ ()]+/);
  return { name, version };
}

/** Returns the source packages that are statically linked into the package. */
function linkedInto(candidate: AptPackage): { name: string; version: string }[] {
  const matches = `${candidate["Built-Using"]}, ${candidate["Static-Built-Using"]}`.matchAll(
    /(\S+) \(= (\S+)\)/g,
  );
  return [...matches].map(([, name = "", version = ""]) => ({ name, version }));
}

/**
 * The copyright file of a Go binary omits the hundred or so modules that are linked into it. Their copyright files are
 * collected once and committed, so that later builds need not download them.
 */
async function linkedLicenses(build: Build, ref: PackageRef, candidate: AptPackage): Promise<string> {
  const sources = new Set(linkedInto(candidate).map(({ name }) => name));
  if (sources.size === 0) return "";
  const path = linkedLicensesPath(build, ref);
  if (!existsSync(path)) {
    const apt = await openApt(build, ref.suite, ref.architecture);
    replaceFile(
      path,
      gzipSync(await copyrightsOf(apt, sources, mkdtempSync(join(build.workDir, "licenses-")))),
    );
  }
  return gunzipSync(readFileSync(path)).toString();
}

/** Takes the copyright file of each source package from its smallest binary package that has one. */
async function copyrightsOf(apt: Apt, sources: ReadonlySet<string>, directory: string): Promise<string> {
  const bySize = apt.packages.toSorted((a, b) => Number(a.Size) - Number(b.Size));
  const untried = Map.groupBy(bySize, (each) => sourceOf(each).name);
  const texts = new Map<string, string>();
  while (texts.size < sources.size) {
    const round = [...sources.difference(texts)].map((source) => {
      const candidate = untried.get(source)?.shift();
      if (candidate === undefined) throw new Error(`no package has the copyright file of ${source}`);
      return { source, candidate };
    });
    await apt.unpack(
      round.map(({ candidate }) => candidate),
      directory,
    );
    for (const { source, candidate } of round) {
      const text = copyrightOf(directory, candidate.Package);
      if (text !== undefined) texts.set(source, text);
    }
  }
  return [...texts].map(([source, text]) => `\n==== Linked in: ${source} ====\n\n${text}`).join("");
}

/** Returns undefined if the file is missing or only a symlink to another package's. */
function copyrightOf(directory: string, name: string): string | undefined {
  const path = join(realpathSync(directory), name, "usr/share/doc", name, "copyright");
  return existsSync(path) && realpathSync(path) === path ? readFileSync(path, "utf8") : undefined;
}
