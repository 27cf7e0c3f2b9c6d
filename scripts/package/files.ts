/** Laying out files for a package, in an order that depends neither on the file system nor on the locale. */
import { copyFileSync, linkSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import type { Dirent } from "node:fs";
import { dirname, join } from "node:path";

/** All that is below `directory`, relative to it, parents first. Links are not followed, nor is what `keeps` refuses. */
export function* walk(
  directory: string,
  keeps: (path: string) => boolean = () => true,
  below = "",
): Generator<{ path: string; entry: Dirent }> {
  const entries = readdirSync(join(directory, below), { withFileTypes: true });
  for (const entry of entries.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = join(below, entry.name);
    if (!keeps(path)) continue;
    yield { path, entry };
    if (entry.isDirectory()) yield* walk(directory, keeps, path);
  }
}

export function filesBelow(directory: string, keeps?: (path: string) => boolean): string[] {
  return [...walk(directory, keeps)].filter(({ entry }) => entry.isFile()).map(({ path }) => path);
}

/** Replaces the file, and so never writes through a link that `share` has made. */
export function put(path: string, content: string | Uint8Array, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true });
  rmSync(path, { force: true });
  writeFileSync(path, content, { mode });
}

export function putJson(path: string, value: unknown): void {
  put(path, `${JSON.stringify(value, undefined, 2)}\n`);
}

/** A hard link where that is possible, else a copy. */
export function share(from: string, to: string): void {
  mkdirSync(dirname(to), { recursive: true });
  try {
    linkSync(from, to);
  } catch {
    copyFileSync(from, to);
  }
}
