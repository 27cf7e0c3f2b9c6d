/**
 * Reads files supplied by an administrator. Permissions are checked because the files control a root process, and the
 * encoding is detected because they may come from another operating system.
 */
import { readFileSync, statSync } from "node:fs";
import type { Stats } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import { errorMessage, FatalError, hasCode } from "#lib/base/errors.ts";
import { requireRootOnly, requireRootOnlyAsync } from "#lib/host/root-only.ts";
import type { Trust } from "#lib/host/root-only.ts";

export interface ConfigFile {
  path: string;
  text: string;
}

/** The message is one sentence that names the file and, if known, the line. */
export class ConfigFileError extends FatalError {
  constructor(message: string, cause?: unknown) {
    super("badDataDir", message, { cause });
  }
}

/** Reads a file that the node rereads periodically. Rejects a pipe, which would block. Throws ConfigFileError. */
export function readConfigFile(path: string): ConfigFile {
  try {
    if (statSync(path, { throwIfNoEntry: false })?.isFIFO()) throw new Error(`${path} is not a file`);
    return { path, text: readInput(path, {}) };
  } catch (cause) {
    throw new ConfigFileError(errorMessage(cause), cause);
  }
}

/** Like `readConfigFile`, but a hung network mount does not block the thread. */
export async function rereadConfigFile(path: string): Promise<ConfigFile> {
  const stats = await stat(path).catch((error: unknown) => {
    if (!hasCode(error, "ENOENT")) throw error;
  });
  if (stats?.isFIFO()) throw new Error(`${path} is not a file`);
  checkInput(path, stats ?? undefined);
  if (path !== "/dev/null") await requireRootOnlyAsync(path);
  return { path, text: decodeText(await readFile(path)) };
}

const sizeBytesMax = 1024 * 1024;

export class MissingFileError extends Error {
  override name = "MissingFileError";
}

/** Reads a file or pipe as UTF-8, or as UTF-16 if it has a byte order mark. */
export function readInput(path: string, trust: Trust = { invoker: true }): string {
  checkInput(path, statSync(path, { throwIfNoEntry: false }));
  if (path !== "/dev/null") requireRootOnly(path, trust);
  return decodeText(readFileSync(path));
}

function checkInput(path: string, stats: Stats | undefined): void {
  if (stats === undefined) throw new MissingFileError(`${path} does not exist`);
  if (path === "/dev/null") return;
  if (!(stats.isFile() || stats.isFIFO())) throw new Error(`${path} is not a file`);
  if (stats.size > sizeBytesMax) throw new Error(`${path} is larger than 1 MiB: is it the right file?`);
}

function decodeText(bytes: Buffer): string {
  const encoding = { fffe: "utf-16le", feff: "utf-16be" }[bytes.toString("hex", 0, 2)] ?? "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}
