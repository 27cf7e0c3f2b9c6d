/** Reads, edits and reorders the files of a CNI configuration directory, in which other installers write too. */
import { existsSync, readdirSync, renameSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import * as v from "valibot";
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { flushPathSync } from "#lib/host/flush.ts";

export interface ConfigFile {
  name: string;
  path: string;
  text: string;
  /** Undefined if the file is corrupt, or is being written in place. */
  config: JsonObject | undefined;
  /** False for a file that containerd ignores, such as a backup. */
  isLoadable: boolean;
}

const demotedPrefix = "99-after-trivet-";

/** Returns Trivet's file, the configurations before it, and its renamed copies, in containerd's order. */
export function readConfigsUpTo(directory: string, ownName: string): ConfigFile[] {
  return fileNamesIn(directory).flatMap((name) => {
    const isLoadable = /\.(conf|conflist|json)$/.test(name);
    if (!(isLoadable ? name <= ownName : name.startsWith(`${ownName}.`))) return [];
    const path = join(directory, name);
    const text = readIfExists(path) ?? "";
    return { name, path, text, config: tryParseJson(v.custom<JsonObject>(isObject), text), isLoadable };
  });
}

/**
 * Replaces a file that has the text `expected`, or creates a missing one. Installers take no lock, so the text is
 * compared after the slow flush. Throws if it differs.
 */
export function replaceConfig(path: string, expected: string | undefined, config: JsonObject): void {
  const staged = join(dirname(path), ".trivet-staged");
  writeFileAtomicSync(staged, `${JSON.stringify(config, null, 2)}\n`, {
    mode: statSync(path, { throwIfNoEntry: false })?.mode ?? 0o600,
    directoryMode: 0o755,
  });
  if (readIfExists(path) !== expected) {
    rmSync(staged);
    throw new Error(`failed to update ${path}: another process is changing it`);
  }
  renameSync(staged, path);
  flushPathSync(dirname(path));
}

/**
 * Renames a file so that it sorts after Trivet's, and returns the new name. Podman and nerdctl still find the network,
 * because they select it by the name inside the file.
 */
export function demote({ name, path, text }: ConfigFile): string {
  let target = demotedPrefix + name;
  while ((readIfExists(join(dirname(path), target)) ?? text) !== text) target = demotedPrefix + target;
  renameSync(path, join(dirname(path), target));
  flushPathSync(dirname(path));
  return target;
}

/** Gives each demoted file its name back, unless that is taken. */
export function restoreDemoted(directory: string): void {
  for (const name of fileNamesIn(directory).filter((each) => each.startsWith(demotedPrefix))) {
    const original = join(directory, name.slice(demotedPrefix.length));
    if (!existsSync(original)) renameSync(join(directory, name), original);
  }
}

export function fileNamesIn(directory: string): string[] {
  const entries = existsSync(directory) ? readdirSync(directory, { withFileTypes: true }) : [];
  return entries.flatMap((entry) => (entry.isDirectory() ? [] : entry.name)).sort();
}
