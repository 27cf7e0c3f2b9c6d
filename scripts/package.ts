/** `npm run package` builds Trivet's packages reproducibly. See docs/internals/packaging.md. */
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, statSync } from "node:fs";
import { constants } from "node:os";
import { dirname, join, resolve } from "node:path";
import { Command, InvalidArgumentError } from "commander";
import { version as currentVersion } from "#lib/base/version.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { readIfExists } from "#lib/host/files.ts";
import { executeSync } from "#lib/host/subprocess.ts";
import { architectures, isVersion, packageFileName } from "#release/manifest.ts";
import type { Architecture } from "#release/manifest.ts";
import { keysName } from "#release/signature.ts";
import { fetchArchive, buildArchive } from "./package/archive.ts";
import type { Build } from "./package/build.ts";
import { buildDeb } from "./package/deb.ts";
import { requireCurrentPins, updatePins } from "./package/debian-pins.ts";
import { buildImage, fetchImage } from "./package/image.ts";
import { parseRepository } from "./package/locations.ts";
import { buildNpm } from "./package/npm.ts";
import { fetchPrograms } from "./package/programs.ts";
import { publish } from "./package/publish.ts";
import { writeReleaseFiles } from "./package/release-files.ts";
import { buildSources, fetchSources } from "./package/sources.ts";
import { compileTree } from "./package/tree.ts";

const builders = {
  npm: { build: buildNpm, fetch: undefined, isPerArchitecture: false },
  deb: { build: buildDeb, fetch: fetchPrograms, isPerArchitecture: true },
  archive: { build: buildArchive, fetch: fetchArchive, isPerArchitecture: true },
  image: { build: buildImage, fetch: fetchImage, isPerArchitecture: false },
  sources: { build: buildSources, fetch: fetchSources, isPerArchitecture: false },
};
const kinds = Object.keys(builders) as (keyof typeof builders)[];
const defaultKinds = ["npm", "deb", "archive"];
const root = dirname(import.meta.dirname);

interface Flags {
  kind: typeof kinds;
  arch: readonly Architecture[];
  version: string;
  out: string;
  cache: string;
  quick: boolean;
  fetch: boolean;
  repository?: string;
  keys?: string;
  update: boolean;
  requireCurrent: boolean;
}

function parseFlags(): Flags {
  return new Command("npm run package --")
    .option("--kind <kinds>", "comma-separated package formats", parseListOf(kinds), defaultKinds)
    .option("--arch <architectures>", "comma-separated CPU architectures", parseListOf(architectures), [
      ...architectures,
    ])
    .option("--version <version>", "package version", parseVersion, currentVersion)
    .option("--out <directory>", "output directory", parsePath, join(root, "dist"))
    .option(
      "--cache <directory>",
      "download cache directory",
      parsePath,
      join(root, "node_modules/.cache/trivet-package"),
    )
    .option("--quick", "use minimal compression, for tests", false)
    .option("--fetch", "only fill the cache, so that later builds need no network", false)
    .option("--repository <address>", "the repository where the release will be published", parseAddress)
    .option("--keys <file>", `the public keys that verify later releases (default: ${keysName})`, parsePath)
    .option("--update", "only pin Debian's newest packages", false)
    .option("--require-current", "fail if Debian has an update for a pinned package", false)
    .parse()
    .opts<Flags>();
}

function parseListOf<T extends string>(known: readonly T[]): (text: string) => T[] {
  return (text) => {
    const requested = new Set(text.split(","));
    if (!requested.isSubsetOf(new Set(known)))
      throw new InvalidArgumentError(`Valid values: ${known.join(", ")}.`);
    return known.filter((each) => requested.has(each));
  };
}

function parseVersion(text: string): string {
  if (!isVersion(text)) throw new InvalidArgumentError("Expected a version such as 1.2.3 or 1.2.3-rc.1.");
  return text;
}

function parseAddress(text: string): string {
  const repository = parseRepository(text);
  if (repository === undefined)
    throw new InvalidArgumentError("Expected https://HOST/OWNER/NAME or an SSH address.");
  return repository;
}

/** Resolves against the caller's directory, because npm always runs scripts in the checkout's root. */
function parsePath(text: string): string {
  return resolve(process.env["INIT_CWD"] ?? "", text);
}

/** Returns SOURCE_DATE_EPOCH, or else the commit time, or else 2000-01-01. */
function epochSeconds(): number {
  const gitArgs = ["--git-dir", join(root, ".git"), "log", "-1", "--no-show-signature", "--format=%ct"];
  const text = process.env["SOURCE_DATE_EPOCH"] || executeSync("git", gitArgs).stdout.trim() || "946684800";
  if (!/^\d{1,10}$/.test(text))
    throw new Error(`SOURCE_DATE_EPOCH must be seconds since 1970, got "${text}"`);
  return Number(text);
}

function beginBuild(flags: Flags): Build {
  mkdirSync(flags.cache, { recursive: true });
  // The bundler recognizes the modules of a tree by their real paths.
  const workDir = mkdtempSync(join(realpathSync(flags.cache), "work-"));
  process.once("exit", () => rmSync(workDir, { recursive: true, force: true, maxRetries: 3 }));
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
    process.on(signal, () => process.exit(128 + constants.signals[signal]));
  const finishedDir = mkdtempSync(join(workDir, "finished-"));
  const directories = { root, cacheDir: flags.cache, workDir, finishedDir };
  const { version, quick, repository, arch } = flags;
  return {
    ...directories,
    version,
    quick,
    repository,
    architectures: arch,
    keys: readKeys(flags),
    epochSeconds: epochSeconds(),
  };
}

function readKeys({ keys: path }: Flags): string | undefined {
  const keys = path === undefined ? readIfExists(join(root, keysName)) : readFileSync(path, "utf8");
  // apt reads only one block, and a secret key must never be shipped.
  if (
    keys !== undefined &&
    keys.match(/^-----BEGIN .*-----/gm)?.join() !== "-----BEGIN PGP PUBLIC KEY BLOCK-----"
  )
    throw new Error(`${path ?? keysName} must be the output of one "gpg --export --armor"`);
  return keys;
}

async function main(flags: Flags): Promise<void> {
  const build = beginBuild(flags);
  if (flags.update) await updatePins(build);
  if (flags.requireCurrent) await requireCurrentPins(build);
  const isPacking = !flags.fetch && !flags.update;
  if (isPacking) mkdirSync(flags.out, { recursive: true });
  console.log("downloading files missing from the cache ...");
  for (const kind of flags.kind)
    for (const architecture of flags.arch) await builders[kind].fetch?.(build, architecture);
  if (!isPacking) return;
  const targets = flags.kind.flatMap((kind) =>
    flags.arch
      .slice(0, builders[kind].isPerArchitecture ? undefined : 1)
      .map((architecture) => ({ kind, architecture })),
  );
  console.log("packing ...");
  await compileTree(build);
  await Promise.all(
    targets.map(async ({ kind, architecture }) => {
      const name =
        kind === "sources"
          ? `trivet-${build.version}-sources.tar`
          : packageFileName({ kind, architecture, version: build.version });
      const file = join(build.finishedDir, name);
      await builders[kind].build(build, {
        architecture,
        file,
        directory: mkdtempSync(join(build.workDir, kind)),
      });
      console.log(`${(statSync(file).size / 1e6).toFixed(1).padStart(6)} MB  ${name}`);
    }),
  );
  if (build.repository !== undefined) await writeReleaseFiles(build, build.repository);
  await publish(build, flags.out);
  console.log(`packages, SBOMs and SHA256SUMS are in ${flags.out}`);
}

try {
  await main(parseFlags());
} catch (error) {
  console.error(`error: ${errorMessage(error)}`);
  process.exit(1);
}
