/**
 * The npm package's only install script. npm links Trivet's Node.js as `node_modules/.bin/node`, which would run all
 * scripts of the user's project. This removes that link, unless the project asked for it. Trivet does not need it.
 */
import { existsSync, lstatSync, readFileSync, readlinkSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { nodePackageNames } from "./node-packages.ts";

export function unlinkNode(nodeModules: string, packageName: string): void {
  const manifest = join(nodeModules, "../package.json");
  if (existsSync(manifest) && readFileSync(manifest, "utf8").includes(`"${packageName}"`)) return;
  // On Windows, npm writes three scripts instead of a link.
  for (const name of ["node", "node.cmd", "node.ps1"]) {
    const path = join(nodeModules, ".bin", name);
    if (!existsSync(path)) continue;
    const target = lstatSync(path).isSymbolicLink() ? readlinkSync(path) : readFileSync(path, "utf8");
    if (target.includes(packageName)) rmSync(path);
  }
}

const packageName = nodePackageNames[`${process.platform}-${process.arch}`];
if (import.meta.main && packageName !== undefined) {
  const directories = createRequire(import.meta.url).resolve.paths(packageName) ?? [];
  const nodeModules = directories.find((each) => existsSync(join(each, packageName)));
  if (nodeModules !== undefined) unlinkNode(nodeModules, packageName);
}
