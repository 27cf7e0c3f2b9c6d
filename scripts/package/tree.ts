/** Builds the release tree, which all package formats share. */
import { join } from "node:path";
import { buildBundle, bundleTestCluster } from "#main/bundle/build.ts";
import { releaseFacts } from "#ops/upgrade/release-facts.ts";
import { manifestName, packageFileName } from "#release/manifest.ts";
import type { ReleaseManifest } from "#release/manifest.ts";
import { keysName } from "#release/signature.ts";
import project from "../../package.json" with { type: "json" };
import type { Build, Component } from "./build.ts";
import { stageDependencies } from "./dependencies.ts";
import { filesBelow, replaceFile, replaceJsonFile, linkOrCopy } from "./files.ts";
import { publicTypes, stageJavaScript } from "./javascript.ts";
import { locationsOf } from "./locations.ts";
import { glibcMinOf, nodeVersion } from "./programs.ts";
import { sbomOf } from "./sbom.ts";

const compiled = new WeakMap<Build, Component[]>();

/**
 * Stages the launcher, JavaScript, docs and node_modules. Packages share them as hard links: modify only by
 * `replaceFile`.
 */
export function stageTrivet(build: Build, tree: string): Component[] {
  const original = compiledTree(build);
  for (const path of filesBelow(original)) linkOrCopy(join(original, path), join(tree, path));
  return compiled.get(build) ?? [];
}

/** Creates the tree without binaries, before any package. */
export async function compileTree(build: Build): Promise<void> {
  const tree = compiledTree(build);
  stageJavaScript(build, tree);
  replaceJsonFile(join(tree, "package.json"), packageJson(build));
  if (build.keys !== undefined) replaceFile(join(tree, keysName), build.keys);
  compiled.set(build, stageDependencies(build, tree));
  const options = { tree, extension: ".js", directory: join(tree, "bundle") };
  await buildBundle(options);
  await bundleTestCluster(options);
}

export function compiledTree(build: Build): string {
  return join(build.workDir, "compiled");
}

export function packageJson({ version }: Build): object {
  const { name, description, license, bin, type, imports } = project;
  const library = { types: `./${publicTypes}`, default: project.exports["./testing"].replace(/ts$/, "js") };
  const exports = { ...project.exports, "./testing": library };
  return { name, version, private: project.private, description, license, bin, type, imports, exports };
}

interface Description extends Pick<ReleaseManifest, "kind" | "architecture"> {
  /** Defaults to the version that Node and kubectl need. */
  glibcMin?: string;
  components: readonly Component[];
}

/** Writes release.json, licenses/ and the SBOM. A copy of the SBOM is published next to the package. */
export function writeTreeMetadata(build: Build, tree: string, description: Description): ReleaseManifest {
  const { kind, architecture, glibcMin = glibcMinOf.kubectl } = description;
  const release: ReleaseManifest = {
    version: build.version,
    kind,
    architecture,
    glibcMin,
    nodeVersion,
    ...releaseFacts(),
    ...(build.repository && { source: locationsOf(build.repository).release }),
  };
  replaceJsonFile(join(tree, manifestName), release);
  const components = [...new Map(description.components.map((each) => [each.purl, each])).values()];
  for (const each of components) replaceFile(join(tree, licensePath(each)), each.licenseText);
  const sbom = sbomOf(release, components, build.epochSeconds);
  replaceJsonFile(join(tree, "sbom.cdx.json"), sbom);
  const name = packageFileName(release) + (kind === "image" ? `.${architecture}` : "");
  replaceJsonFile(join(build.finishedDir, `${name}.cdx.json`), sbom);
  return release;
}

export function licensePath({ name, version }: Component): string {
  return `licenses/${`${name}-${version}`.replace("@", "").replaceAll(/[/:]/g, "-")}.txt`;
}
