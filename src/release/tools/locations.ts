/**
 * Locates kubectl and Helm on this host, and identifies the files under /usr/local that Trivet wrote. `launcher` is the
 * path of the release's `trivet` shell script.
 */
import { chmodSync, existsSync, lstatSync, mkdirSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { isExecutableFile, executableDirectories } from "#lib/host/paths.ts";
import { kubernetesRelease } from "./origins.ts";
import type { Tool } from "./origins.ts";

/** Every file that Trivet may replace or remove contains this text in a comment. */
export const ownershipMarker = "Written by trivet link-commands; trivet reset removes it.";
const ownSizeBytesMax = 2 ** 20;

export function commandsPrefix(): string {
  return resolve(process.env["TRIVET_COMMANDS_PREFIX"] || "/usr/local");
}

/** The tools are stored outside the data directory, which only root can access. */
export function toolsDirectory(): string {
  return join(commandsPrefix(), "lib/trivet-tools");
}

/** Returns the path of root's download, which all users share. Each version of kubectl has its own directory. */
export function sharedPath(tool: Tool): string {
  return join(toolsDirectory(), kubernetesRelease, tool);
}

/** Returns the download path for the current user. Root never runs a binary that another user downloaded. */
export function downloadPath(tool: Tool): string {
  if (process.getuid?.() === 0) return sharedPath(tool);
  const cache = process.env["XDG_CACHE_HOME"] || join(process.env["HOME"] || "/", ".cache");
  return resolve(cache, "trivet", kubernetesRelease, tool);
}

export function bundledPath(launcher: string, tool: Tool): string {
  return join(dirname(launcher), "bin", tool);
}

/** Prefers the bundled binary, then one installed on the host, and then a downloaded one. */
export function findTool(launcher: string, tool: Tool): string | undefined {
  return [
    bundledPath(launcher, tool),
    findInstalled(launcher, tool),
    sharedPath(tool),
    downloadPath(tool),
  ].find((path) => path !== undefined && isExecutableFile(path));
}

/** Finds a binary on PATH that Trivet did not install. */
export function findInstalled(launcher: string, name: string): string | undefined {
  return executableDirectories()
    .filter((directory) => directory !== join(dirname(launcher), "bin"))
    .map((directory) => join(directory, name))
    .find((path) => isExecutableFile(path) && ownerOf(realpathSync(path)) === "foreign");
}

export function ownerOf(path: string): "nobody" | "trivet" | "foreign" {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return "nobody";
  const isOwn =
    stats.isFile() && stats.size < ownSizeBytesMax && readFileSync(path).includes(ownershipMarker);
  return isOwn ? "trivet" : "foreign";
}

export function removeOwn(path: string): void {
  if (ownerOf(path) === "trivet") rmSync(path);
}

/** Creates world-readable directories regardless of the umask. Returns the created ones, outermost first. */
export function createDirectories(path: string): string[] {
  if (existsSync(path)) return [];
  const parents = createDirectories(dirname(path));
  mkdirSync(path, { recursive: true });
  chmodSync(path, 0o755);
  return [...parents, path];
}
