/** Converts Trivet's source to JavaScript. Types become whitespace, so positions in stack traces match the source. */
import { readFileSync, statSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { basename, join, matchesGlob } from "node:path";
import { assert } from "#lib/base/assert.ts";
import { version } from "#lib/base/version.ts";
import project from "../../package.json" with { type: "json" };
import type { Build } from "./build.ts";
import { filesBelow, replaceFile } from "./files.ts";

/** The location of the declarations of `trivet/testing` in a package, whose `src` has only JavaScript. */
export const publicTypes = "types/testing.d.ts";
const versionFile = "src/lib/base/version.ts";
const sourceOnlyFiles = [
  "src/main/strip-types.cjs",
  "src/main/bundle/build.ts",
  "src/dashboard/server/compile.ts",
  "**/tsconfig.json",
  "**/*.d.ts",
];

/** Copies the "files" of package.json, plus the files that npm always includes. */
export function stageJavaScript(build: Build, tree: string): void {
  const included = [...project.files, "trivet", "README.md", "LICENSE"];
  const excluded = [...included.flatMap((each) => /^!(.*)/.exec(each)?.[1] ?? []), ...sourceOnlyFiles];
  const isShipped = (path: string): boolean =>
    included.some((each) => `${path}/`.startsWith(`${each}/`) || each.startsWith(`${path}/`)) &&
    !basename(path).startsWith(".") &&
    !excluded.some((pattern) => matchesGlob(path, pattern));
  for (const path of filesBelow(build.root, isShipped)) {
    const source = join(build.root, path);
    if (path.endsWith(".ts")) {
      const code = toJavaScript(readFileSync(source, "utf8"));
      replaceFile(
        join(tree, path.replace(/ts$/, "js")),
        path === versionFile ? withVersion(code, build.version) : code,
      );
    } else replaceFile(join(tree, path), readFileSync(source), statSync(source).mode);
  }
  replaceFile(join(tree, publicTypes), readFileSync(join(build.root, "src/test-cluster/interface.d.ts")));
}

/** Rewrites every quoted ".ts" name, not only imports, because threads and processes are started by file name too. */
function toJavaScript(source: string): string {
  return stripTypeScriptTypes(source).replaceAll(/(?<=[\w}])(?<!\.d)\.ts(?=["`])/g, ".js");
}

function withVersion(code: string, newVersion: string): string {
  assert(code.includes(`"${version}"`), `${versionFile} must contain the version as a string literal`);
  return code.replace(`"${version}"`, `"${newVersion}"`);
}
