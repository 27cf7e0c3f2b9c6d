/** Reads containerd's drop-in files, and finds the ones with which containerd cannot start. */
import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { errorMessage, ignoreErrorCodes, isExhaustion } from "#lib/base/errors.ts";

export type DropIn = { path: string; text: string } | { path: string; readError: string };

const maxBytes = 2 ** 20;

/** Returns the *.toml files in the order in which they apply. Rejects only if a resource has run out. */
export async function readDropIns(directory: string): Promise<DropIn[]> {
  try {
    const names = (await readdir(directory).catch(ignoreErrorCodes("ENOENT"))) ?? [];
    const paths = names.filter((name) => name.endsWith(".toml")).map((name) => join(directory, name));
    return await Promise.all(paths.sort().map(readDropIn));
  } catch (error) {
    return [{ path: directory, readError: faultOf(error) }];
  }
}

/**
 * Starts containerd with every drop-in that works, and returns one error for each other file. Only a start validates
 * the plugins' settings. Each call of `start` must replace the running containerd. Rejects if no drop-in is at fault.
 */
export async function startWithValidDropIns(
  dropIns: readonly DropIn[],
  start: (dropIns: readonly DropIn[]) => Promise<void>,
): Promise<string[]> {
  const failureWith = (files: readonly DropIn[]) => start(files).then(() => undefined, faultOf);
  if (dropIns.length > 0 && (await failureWith(dropIns)) === undefined) return [];
  const valid: DropIn[] = [];
  const errors: string[] = [];
  let isRunning = false;
  for (const dropIn of dropIns) {
    const failure = await failureWith([...valid, dropIn]);
    isRunning = failure === undefined;
    if (isRunning) valid.push(dropIn);
    else errors.push(`${dropIn.path}: ${failure}`);
  }
  if (!isRunning) await start(valid);
  return errors;
}

/** The file has one line for each drop-in that the running containerd ignores. `dir` is containerd's directory. */
export function dropInErrorsPath(dir: string): string {
  return join(dir, "drop-in-errors");
}

async function readDropIn(path: string): Promise<DropIn> {
  try {
    const info = await stat(path);
    if (!info.isFile() || info.size > maxBytes) throw new Error("not a regular file of at most 1 MiB");
    return { path, text: new TextDecoder("utf-8", { fatal: true }).decode(await readFile(path)) };
  } catch (error) {
    return { path, readError: faultOf(error) };
  }
}

/** Rethrows an error for which no file is at fault. */
function faultOf(error: unknown): string {
  if (isExhaustion(error)) throw error;
  return errorMessage(error);
}
