/**
 * Adds `trivet` and `kubectl` to PATH if they are missing, and removes them. Files that Trivet did not write are never
 * changed. `launcher` is the path of the release's `trivet` shell script.
 */
import { existsSync, readdirSync, realpathSync, rmdirSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { canonicalPath, defaultDataDir, isOnReadOnlyMount } from "#lib/host/paths.ts";
import * as v from "valibot";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { parseJson } from "#lib/base/validate.ts";
import { completionFiles, kubectlWrapper, manFile, trivetWrapper } from "./command-files.ts";
import type { CommandFile, CommandHelp } from "./command-files.ts";
import { disableGroup, isGroupEnabled, writeGroupScript } from "./group.ts";
import {
  commandsPrefix,
  findInstalled,
  createDirectories,
  ownerOf,
  removeOwn,
  toolsDirectory,
} from "./locations.ts";
import { removeMicrok8sCommand } from "./microk8s-command.ts";

const linksSchema = v.object({
  /** The data directories of the nodes that requested the links. */
  dataDirs: v.array(v.string()),
  /** The directories that Trivet created, outermost first. */
  directories: v.array(v.string()),
});

export async function linkCommands(launcher: string, help: CommandHelp, dataDir?: string): Promise<void> {
  if (isGroupEnabled()) writeGroupScript(launcher);
  const links = readLinks();
  links.directories.push(...createDirectories(toolsDirectory()));
  if (dataDir !== undefined) links.dataDirs = [...new Set([...links.dataDirs, canonicalPath(dataDir)])];
  try {
    for (const { path, text, mode, isNeeded } of allFiles(launcher, help)) {
      if (!isNeeded) removeOwn(path);
      else if (ownerOf(path) !== "foreign" && readIfExists(path) !== text) {
        links.directories.push(...createDirectories(dirname(path)));
        await writeFileAtomic(path, text, { mode, directoryMode: 0o755, concurrent: true });
      }
    }
  } finally {
    await writeFileAtomic(linksPath(), JSON.stringify(links), {
      mode: 0o644,
      directoryMode: 0o755,
      concurrent: true,
    });
  }
}

/**
 * Removes the links and the downloaded tools. With `dataDir`, does so only if they belong to that removed node and to
 * no other.
 */
export function unlinkCommands(launcher: string, dataDir?: string): void {
  // The links are part of the image.
  if (isOnReadOnlyMount(commandsPrefix())) return;
  const { dataDirs, directories } = readLinks();
  if (dataDir !== undefined) {
    if (dataDir !== defaultDataDir && !dataDirs.includes(canonicalPath(dataDir))) return;
    if (dataDirs.some((each) => existsSync(join(each, "node.json")))) return;
  }
  for (const { path } of allFiles(launcher)) removeOwn(path);
  removeMicrok8sCommand();
  disableGroup();
  rmSync(toolsDirectory(), { recursive: true, force: true });
  for (const directory of directories.toReversed())
    if (existsSync(directory) && readdirSync(directory).length === 0) rmdirSync(directory);
}

/** Returns whether the command "trivet" runs this launcher. */
export function isOnPath(launcher: string): boolean {
  const installed = findInstalled(launcher, "trivet");
  if (installed !== undefined) return realpathSync(installed) === realpathSync(launcher);
  const { path, text } = trivetWrapper(launcher);
  const file = join(commandsPrefix(), path);
  return (process.env["PATH"] ?? "").split(":").includes(dirname(file)) && readIfExists(file) === text;
}

/** Returns every file that Trivet may install, with absolute paths. */
function allFiles(launcher: string, help?: CommandHelp): (CommandFile & { isNeeded: boolean })[] {
  const isMissing = (name: string): boolean => findInstalled(launcher, name) === undefined;
  const group = (isNeeded: boolean, ...files: CommandFile[]) =>
    files.map((file) => ({ ...file, path: join(commandsPrefix(), file.path), isNeeded }));
  const hasPackagedHelp = completionFiles("trivet").some(({ path }) =>
    statSync(join("/usr", path), { throwIfNoEntry: false })?.isFile(),
  );
  return [
    ...group(isMissing("trivet"), trivetWrapper(launcher)),
    ...group(!hasPackagedHelp, ...completionFiles("trivet", help), manFile(help?.manPage)),
    ...group(isMissing("kubectl"), kubectlWrapper(launcher), ...completionFiles("kubectl", help)),
  ];
}

export function readLinks(): v.InferOutput<typeof linksSchema> {
  const text = readIfExists(linksPath());
  return text === undefined ? { dataDirs: [], directories: [] } : parseJson(linksSchema, text, linksPath());
}

function linksPath(): string {
  return join(toolsDirectory(), "links.json");
}
