/**
 * Copies binaries into a tree along with the libraries they need, except glibc. The library path is written into each
 * binary, because the host's binaries would inherit LD_LIBRARY_PATH, and runc re-executes itself without it.
 */
import { chmodSync, existsSync, mkdirSync, readFileSync, realpathSync, renameSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { runTool } from "./cache.ts";
import { linkOrCopy } from "./files.ts";

export interface LinkerOptions {
  patchelf: string;
  /** The directories to search for libraries. */
  sources: readonly string[];
  /** The directory that libraries are copied to. */
  libDir: string;
  glibcMin: string;
}

/**
 * Libraries taken from the host. libcrypt is no longer part of glibc, but Debian's build needs a newer glibc than the
 * archive targets, so nginx bundles it only as a fallback.
 */
const glibcLibraries = /^(ld-linux|lib(c|crypt|m|dl|pthread|rt|resolv)\.so)/;
/**
 * Libraries that are exempt from the `glibcMin` check. They need a newer glibc, but are loaded only on hosts that have
 * that glibc or have no copy of the library.
 */
const rarelyLoaded = /^(lib(stdc\+\+|gcc_s|crypt|event_core-2)|ngx_stream_js_module)\./;

/** `from` and `to` may be the same file. By default, `searchPath` contains only the bundled libraries. */
export async function stageBinary(
  options: LinkerOptions,
  from: string,
  to: string,
  searchPath = [`$ORIGIN/${relative(dirname(to), options.libDir)}`],
): Promise<void> {
  if ((await stageNeededLibraries(options, from)) === 0) return linkOrCopy(from, to);
  mkdirSync(dirname(to), { recursive: true });
  // RPATH, unlike RUNPATH, also applies to transitive dependencies.
  const rpathArgs = ["--force-rpath", "--set-rpath", searchPath.join(":")];
  await runTool(options.patchelf, [...rpathArgs, "--output", `${to}.new`, from]);
  chmodSync(`${to}.new`, 0o755);
  renameSync(`${to}.new`, to);
}

export async function stageLibrary(options: LinkerOptions, from: string, to: string): Promise<void> {
  if (existsSync(to)) return;
  linkOrCopy(realpathSync(from), to);
  await stageNeededLibraries(options, from);
}

export function findLibrary({ sources }: LinkerOptions, library: string): string | undefined {
  return sources.map((directory) => join(directory, library)).find(existsSync);
}

/**
 * Copies the libraries that the file needs and returns their count. Throws if the oldest supported host cannot load it.
 */
async function stageNeededLibraries(options: LinkerOptions, file: string): Promise<number> {
  const name = basename(file);
  const glibc = glibcNeededBy(readFileSync(file));
  if (glibc === undefined) return 0;
  if (byVersion(glibc, options.glibcMin) > 0 && !rarelyLoaded.test(name))
    throw new Error(`${name} needs glibc ${glibc}, but the archive must run on ${options.glibcMin}`);
  const needed = (await runTool(options.patchelf, ["--print-needed", file]))
    .split("\n")
    .filter((each) => each !== "" && !glibcLibraries.test(each));
  for (const library of needed) {
    const source = findLibrary(options, library);
    if (source === undefined)
      throw new Error(`${name} needs ${library}: add its package to archive-contents.ts`);
    await stageLibrary(options, source, join(options.libDir, library));
  }
  return needed.length;
}

/** Returns the newest glibc symbol version in the file's string table, or undefined for a static binary. */
function glibcNeededBy(elf: Buffer): string | undefined {
  const mark = "GLIBC_2.";
  const versions: string[] = [];
  for (let at = elf.indexOf(mark); at >= 0; at = elf.indexOf(mark, at + 1))
    versions.push(`2.${parseInt(elf.toString("latin1", at + mark.length, at + mark.length + 3), 10)}`);
  return versions.toSorted(byVersion).at(-1);
}

function byVersion(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}
