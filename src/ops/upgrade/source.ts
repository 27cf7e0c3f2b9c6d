/** Resolves the argument of `trivet upgrade`, a file, a version or "latest", to a verified package for each node. */
import { existsSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { download } from "#release/download.ts";
import { withoutCredentials } from "#release/http-get.ts";
import { isVersion, packageFileName } from "#release/manifest.ts";
import type { Architecture } from "#release/manifest.ts";
import { corruptPackageError, readPackage } from "#release/unpack.ts";
import { compareVersions } from "#release/versions.ts";
import { isUrl, readChecksums, sumsName } from "./checksums.ts";
import type { Checksums, Trust } from "./checksums.ts";
import type { NodeFacts, Target } from "./steps.ts";

export interface ResolvedRelease {
  version: string;
  /** Set if the package could not be verified. */
  warning?: string | undefined;
  targetFor(node: Pick<NodeFacts, "name" | "architecture" | "installed">): Promise<Target>;
}

export interface ReleaseLookup extends Trust {
  /** A directory or an https URL that has the packages and SHA256SUMS. "{version}" in it is substituted. */
  source: string | undefined;
  /** The directory for downloaded packages. */
  downloads: string;
  /** "latest" never selects an older version than this one. */
  currentVersion: string;
}

export async function resolveRelease(requested: string, lookup: ReleaseLookup): Promise<ResolvedRelease> {
  const found = statSync(requested, { throwIfNoEntry: false });
  if (found?.isFile()) return resolveFile(resolve(requested), lookup);
  if (requested !== "latest" && !isVersion(requested.replace(/^v/, "")))
    throw new Error(`"${requested}" is neither a package file nor a version such as 1.2.3 or "latest"`);
  const template = lookup.source?.replace(/(?<=.)\/+$/, "");
  if (!template)
    throw new Error(
      `no source for ${requested} is configured: set --release-source to a directory or an https URL with its packages and ${sumsName}`,
    );
  if (isUrl(template) && !template.startsWith("https://"))
    throw new Error(
      `${withoutCredentials(template)} is neither a directory nor an https URL: packages run as root, so they require a secure transport`,
    );
  const version = requested === "latest" ? await findLatest(template, lookup) : requested.replace(/^v/, "");
  return resolveFromSource(template.replaceAll("{version}", version), version, lookup);
}

/** Returns a release that has the same target for all nodes. */
export function releaseFromTarget(target: Target): ResolvedRelease {
  return { version: target.manifest.version, targetFor: () => Promise.resolve(target) };
}

/** A renamed file is recognised by its checksum. */
async function resolveFile(file: string, trust: Trust): Promise<ResolvedRelease> {
  const sumsPath = join(dirname(file), sumsName);
  const { sums } = (await readChecksums(dirname(file), trust)) ?? {};
  const target = await readTarget(file, sums?.get(basename(file)));
  if (sums === undefined)
    return {
      ...releaseFromTarget(target),
      warning: `the package's checksum is not verified: there is no ${sumsPath}`,
    };
  if (!sums.values().some((sum) => sum === target.package?.sha256))
    throw new Error(
      `failed to verify ${file}: ${sumsPath} lists neither its name nor its checksum. Use the ${sumsName} of that release, or remove ${sumsName} to upgrade without verification`,
    );
  return releaseFromTarget(target);
}

/** A server can present any signed release as the latest, so an older one is refused. */
async function findLatest(template: string, lookup: ReleaseLookup): Promise<string> {
  const source = template
    .replace(/\/releases\/download\/v\{version\}$/, "/releases/latest/download")
    .replaceAll(/v?\{version\}/g, "latest");
  const { sums } = await requireChecksums(source, lookup);
  const versions = sums
    .keys()
    .flatMap((name) => /^trivet[-_](\d+\.\d+\.\d+)(?:_|\.tgz|-linux-)/.exec(name)?.slice(1) ?? []);
  const latest = [...versions].toSorted(compareVersions).at(-1);
  if (latest === undefined)
    throw new Error(`${withoutCredentials(source)} has no release that is not a pre-release`);
  if (compareVersions(latest, lookup.currentVersion) < 0)
    throw new Error(
      `the latest release in ${withoutCredentials(source)} is ${latest}, which is older than ${lookup.currentVersion}: to downgrade, specify the version`,
    );
  return latest;
}

async function resolveFromSource(
  source: string,
  version: string,
  lookup: ReleaseLookup,
): Promise<ResolvedRelease> {
  const displaySource = withoutCredentials(source);
  const { sums, warning } = await requireChecksums(source, lookup);
  const targets = new Map<string, Promise<Target>>();

  async function fetchTarget(name: string): Promise<Target> {
    const sha256 = sums.get(name)!;
    const file = isUrl(source) ? join(lookup.downloads, `${version}_${name}`) : resolve(source, name);
    if (isUrl(source)) await download({ url: `${source}/${name}`, file, sha256 });
    const target = await readTarget(file, sha256);
    if (target.manifest.version !== version)
      throw new Error(`${name} in ${displaySource} contains version ${target.manifest.version}`);
    return target;
  }

  return {
    version,
    warning,
    async targetFor(node) {
      const architecture = node.architecture as Architecture;
      const { kind = "archive" } = node.installed;
      const name = ([kind === "image" ? "archive" : kind, "archive", "deb", "npm"] as const)
        .map((each) => packageFileName({ kind: each, version, architecture }))
        .find((each) => sums.has(each) && (isUrl(source) || existsSync(join(source, each))));
      if (name === undefined)
        throw new Error(`${displaySource} has no package of ${version} for ${node.name} (${architecture})`);
      return targets.getOrInsertComputed(name, fetchTarget);
    },
  };
}

async function requireChecksums(source: string, trust: Trust): Promise<Checksums> {
  const checksums = await readChecksums(source, trust);
  if (checksums === undefined) throw new Error(`there is no ${sumsName} in ${withoutCredentials(source)}`);
  return checksums;
}

async function readTarget(file: string, sha256: string | undefined): Promise<Target> {
  const { manifest, ...found } = await readPackage(file);
  if (sha256 !== undefined && sha256 !== found.sha256)
    throw corruptPackageError(file, `it does not match ${sumsName}`);
  return { manifest, package: found };
}
