/**
 * Lays programs into a tree with the libraries that they need beside glibc. The way to those is written into each
 * program: LD_LIBRARY_PATH would be inherited by the host's programs, and runc starts itself without it.
 */
import { chmodSync, existsSync, mkdirSync, readFileSync, realpathSync, renameSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { runTool } from "./cache.ts";
import { share } from "./files.ts";

export interface LinkerOptions {
  patchelf: string;
  /** Where libraries are taken from. */
  sources: readonly string[];
  /** Where they are laid. */
  libDir: string;
  glibcMin: string;
}

/** libcrypt has left glibc, but Debian's needs a later one than the archive is for: nginx has it as a spare. */
const ofGlibc = /^(ld-linux|lib(c|crypt|m|dl|pthread|rt|resolv)\.so)/;
/** These need a later glibc than all else, and are loaded only where the host has none, or has that glibc. */
const rarelyLoaded = /^(lib(stdc\+\+|gcc_s|crypt)|ngx_stream_js_module)\./;

/** `from` may be `to`. `searchPath` is by default the way to the carried libraries alone. */
export async function layProgram(
  options: LinkerOptions,
  from: string,
  to: string,
  searchPath = [`$ORIGIN/${relative(dirname(to), options.libDir)}`],
): Promise<void> {
  if ((await layNeeds(options, from)) === 0) return share(from, to);
  mkdirSync(dirname(to), { recursive: true });
  // RPATH, unlike RUNPATH, also holds for what the libraries need.
  const change = ["--force-rpath", "--set-rpath", searchPath.join(":")];
  await runTool(options.patchelf, [...change, "--output", `${to}.new`, from]);
  chmodSync(`${to}.new`, 0o755);
  renameSync(`${to}.new`, to);
}

export async function layLibrary(options: LinkerOptions, from: string, to: string): Promise<void> {
  if (existsSync(to)) return;
  share(realpathSync(from), to);
  await layNeeds(options, from);
}

export function sourceOf({ sources }: LinkerOptions, library: string): string | undefined {
  return sources.map((directory) => join(directory, library)).find(existsSync);
}

/** How many libraries the file names. Throws for what the oldest supported host could not load. */
async function layNeeds(options: LinkerOptions, file: string): Promise<number> {
  const name = basename(file);
  const glibc = glibcNeededBy(readFileSync(file));
  if (glibc === undefined) return 0;
  if (byVersion(glibc, options.glibcMin) > 0 && !rarelyLoaded.test(name))
    throw new Error(`${name} needs glibc ${glibc}, and the archive is for ${options.glibcMin}`);
  const needed = (await runTool(options.patchelf, ["--print-needed", file]))
    .split("\n")
    .filter((each) => each !== "" && !ofGlibc.test(each));
  for (const library of needed) {
    const source = sourceOf(options, library);
    if (source === undefined)
      throw new Error(`${name} needs ${library}: add its package to archive-contents.ts`);
    await layLibrary(options, source, join(options.libDir, library));
  }
  return needed.length;
}

/** The latest among the symbol versions in its string table; none for a static program. */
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
