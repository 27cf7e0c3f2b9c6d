/** What builds download, kept so that the next one needs no network. */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Build } from "./build.ts";

/** The directory of that name. It appears whole or not at all, also when two builds fill it at once. */
export async function cached(
  build: Build,
  name: string,
  fill: (directory: string) => Promise<void>,
): Promise<string> {
  const directory = join(build.cacheDir, name);
  if (existsSync(directory)) return directory;
  const unfinished = mkdtempSync(join(build.workDir, "download-"));
  await fill(unfinished);
  mkdirSync(build.cacheDir, { recursive: true });
  try {
    renameSync(unfinished, directory);
  } catch (error) {
    if (!existsSync(directory)) throw error;
  }
  return directory;
}

/** What the program prints; throws with its complaint in one line. */
export async function runTool(
  program: string,
  words: readonly string[],
  options: { cwd?: string; env?: NodeJS.ProcessEnv } = {},
): Promise<string> {
  try {
    return (await promisify(execFile)(program, words, { ...options, maxBuffer: 64 << 20 })).stdout;
  } catch (cause) {
    const { code, stderr, message } = cause as NodeJS.ErrnoException & { stderr?: string };
    const reason = code === "ENOENT" ? "it is not installed" : stderr?.trim() || message;
    // apt's warnings come before its errors.
    const lines = reason.split("\n").filter((line) => !line.startsWith("W: "));
    throw new Error(`${program} failed: ${lines.slice(0, 3).join(" ")}`, { cause });
  }
}
