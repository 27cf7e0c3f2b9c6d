/**
 * Reads and copies release trees. A tree is a Git clone or an unpacked package of Trivet. Its root contains the
 * launcher, the `trivet` shell script that starts that release.
 */
import {
  constants,
  existsSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  symlinkSync,
} from "node:fs";
import { copyFile, mkdir } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import * as v from "valibot";
import { readIfExists } from "#lib/host/files.ts";
import { run } from "#lib/host/subprocess.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readManifest } from "./manifest.ts";

const packageJsonSchema = v.object({
  version: v.exactOptional(v.string()),
  dependencies: v.exactOptional(v.record(v.string(), v.string())),
});

/** The tree that this process runs from. */
export const ownTree = join(import.meta.dirname, "../..");

/** Reads the version on disk, which may be newer than that of a running process. */
export function versionOfTree(tree: string): string | undefined {
  return readPackageJson(tree).version;
}

/** Returns no fields if the file does not exist. */
export function readPackageJson(tree: string): v.InferOutput<typeof packageJsonSchema> {
  const path = join(tree, "package.json");
  return parseJson(packageJsonSchema, readIfExists(path) ?? "{}", path);
}

/**
 * Returns whether the tree is a self-contained package. A package manager may replace it at any time, and a copy of it
 * can run. A container image is replaced only together with the node's processes.
 */
export function isPackaged(tree: string): boolean {
  const manifest = readManifest(tree);
  if (manifest !== undefined) return manifest.kind !== "image";
  return basename(dirname(tree)) === "node_modules" && existsSync(join(tree, "node_modules/commander"));
}

/** Copies with hard links if possible, and keeps existing files. Skips caches, which are valid for only one path. */
export async function copyTree(from: string, to: string): Promise<void> {
  const stats = lstatSync(from);
  if (stats.isDirectory()) {
    mkdirSync(to, { recursive: true });
    for (const name of readdirSync(from))
      if (name !== ".cache") await copyTree(join(from, name), join(to, name));
    return;
  }
  if (existsSync(to)) return;
  if (stats.isSymbolicLink()) return symlinkSync(readlinkSync(from), to);
  try {
    linkSync(from, to);
  } catch {
    await copyFile(from, to, constants.COPYFILE_FICLONE);
  }
}

/** Syncs the whole file system, because an fsync for each of thousands of files takes minutes on a busy disk. */
export async function flushTree(tree: string): Promise<void> {
  await run("sync", ["-f", tree], { timeoutMs: 3_600_000 });
}

/** Copies this process's Node.js binary into a tree that has none. */
export async function ensureNodeBinary(tree: string): Promise<void> {
  const packages = ["node", `node-linux-${process.arch}`];
  if (packages.some((name) => existsSync(join(tree, "node_modules", name, "bin/node")))) return;
  await mkdir(join(tree, "bin"), { recursive: true });
  await copyTree(process.execPath, join(tree, "bin/node"));
}
