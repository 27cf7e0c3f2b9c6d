/**
 * Parses release.json, which describes a package so that another release can check it without running it. Older
 * releases read the file too, so fields may only be added.
 */
import { join } from "node:path";
import * as v from "valibot";
import { readIfExists } from "#lib/host/files.ts";
import { tryParseJson } from "#lib/base/validate.ts";

export const packageKinds = ["npm", "deb", "archive", "image"] as const;
export type PackageKind = (typeof packageKinds)[number];

/** The architecture names of Debian and Kubernetes. */
export const architectures = ["amd64", "arm64"] as const;
export type Architecture = (typeof architectures)[number];

const dotted = v.pipe(v.string(), v.regex(/^\d+(\.\d+)+$/));
const integer = v.pipe(v.number(), v.integer());

const manifestSchema = v.object({
  version: v.pipe(v.string(), v.check(isVersion)),
  kind: v.picklist(packageKinds),
  /** "all" for the npm package, which contains no binaries. */
  architecture: v.picklist([...architectures, "all"]),
  /** The oldest glibc that the binaries support, such as "2.28". */
  glibcMin: dotted,
  /** The Node.js version of the release, such as "26.10.0". */
  nodeVersion: dotted,
  /** The inclusive range of storage formats that the release reads and writes. */
  formats: v.pipe(
    v.object({ min: integer, max: integer }),
    v.check(({ min, max }) => min <= max),
  ),
  /** For example "1.36.3". */
  kubernetesVersion: dotted,
  /** The oldest Kubernetes version that can be upgraded to this release, such as "1.32". */
  kubernetesMin: dotted,
  /**
   * The built-in resources that are served, such as "v1/pods" and "apps/v1/deployments". Any other counts as removed.
   */
  apis: v.array(v.string()),
  /** The default of `release-source`. A local build has none. */
  source: v.exactOptional(v.string()),
});
export type ReleaseManifest = v.InferOutput<typeof manifestSchema>;

/** The fields that depend only on a release's source, not on the kind of package. */
export type ReleaseFacts = Pick<ReleaseManifest, "formats" | "kubernetesVersion" | "kubernetesMin" | "apis">;

export const manifestName = "release.json";

/** Accepts MAJOR.MINOR.PATCH[-PRERELEASE], which is valid for npm, for dpkg and as a directory name. */
export function isVersion(text: string): boolean {
  return /^((0|[1-9]\d*)\.){2}(0|[1-9]\d*)(-[\da-z]+(\.[\da-z]+)*)?$/i.test(text);
}

/** Returns the file name as it is listed in SHA256SUMS. */
export function packageFileName(release: Pick<ReleaseManifest, "kind" | "version" | "architecture">): string {
  const { kind, version, architecture } = release;
  return {
    npm: `trivet-${version}.tgz`,
    deb: `trivet_${version}_${architecture}.deb`,
    archive: `trivet-${version}-linux-${architecture}.tar.gz`,
    image: `trivet-${version}-image.tar`,
  }[kind];
}

/** Returns undefined for a source tree: a clone, or a package that npm installed from a git URL. */
export function readManifest(tree: string): ReleaseManifest | undefined {
  const path = join(tree, manifestName);
  const text = readIfExists(path);
  return text === undefined ? undefined : parseManifest(text, path);
}

/** Throws a one-line error that begins with `origin`. */
export function parseManifest(text: string, origin: string): ReleaseManifest {
  const value = tryParseJson(v.unknown(), text);
  const result = v.safeParse(manifestSchema, value);
  if (result.success) return result.output;
  const [field] = (v.getDotPath(result.issues[0]) ?? "version").split(".");
  const problem = value === undefined ? "it is not JSON" : `"${field}" is missing or invalid`;
  throw new Error(`${origin} does not describe a Trivet release: ${problem}`);
}
