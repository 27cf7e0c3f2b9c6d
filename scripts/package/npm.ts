/**
 * Builds the npm package. Dependencies are bundled, so that it runs with the tested versions. Only Node comes from
 * the registry, as a package without install scripts.
 */
import { join } from "node:path";
import { manifestName } from "#release/manifest.ts";
import { nodePackageNames } from "#test-cluster/node-packages.ts";
import project from "../../package.json" with { type: "json" };
import type { Build, Target } from "./build.ts";
import { replaceJsonFile } from "./files.ts";
import { glibcMinOf } from "./programs.ts";
import { writeTar } from "./tar.ts";
import { writeTreeMetadata, stageTrivet, packageJson } from "./tree.ts";

export async function buildNpm(build: Build, { directory, file }: Target): Promise<void> {
  const components = stageTrivet(build, directory);
  const { node, rolldown: _, ...dependencies } = project.dependencies;
  replaceJsonFile(join(directory, "package.json"), {
    ...packageJson(build),
    // Only test clusters run on other systems than Linux.
    os: ["linux", "darwin", "win32"],
    bin: { ...project.bin, "trivet-test-cluster": "./src/main/test-cluster.js" },
    // Trivet works without this script, so its failure must not fail the installation.
    scripts: { postinstall: "node src/test-cluster/postinstall.js || exit 0" },
    cpu: ["x64", "arm64"],
    dependencies,
    bundleDependencies: Object.keys(dependencies),
    optionalDependencies: Object.fromEntries(Object.values(nodePackageNames).map((name) => [name, node])),
  });
  writeTreeMetadata(build, directory, {
    kind: "npm",
    architecture: "all",
    glibcMin: glibcMinOf.node,
    components,
  });
  await writeTar(build, directory, file, { compression: "gzip", top: "package", first: [manifestName] });
}
