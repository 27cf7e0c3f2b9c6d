/**
 * Chooses between the containerd installed on the host and the one that the .deb and the archive bundle. A new node uses
 * the host's unless it or its runc is older. The node then keeps its choice: containerd migrates its database forward
 * only.
 */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { FatalError, ignoreErrorCodes, isExhaustion } from "#lib/base/errors.ts";
import {
  bundledContainerdDir,
  executableDirectories,
  findExecutableIn,
  hostDirectories,
} from "#lib/host/paths.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { run } from "#lib/host/subprocess.ts";

export interface Installation {
  /** "archive" also stands for the .deb's containerd. */
  source: "host" | "archive";
  program: string;
  /** MAJOR.MINOR.PATCH */
  version: string;
  /** The directories in which containerd looks for its shim and runc. */
  searchPath: string[];
}

export interface ContainerdChoice extends Installation {
  /** The version of the host's containerd, if that is newer and unused. */
  newerOnHost?: string;
}

type LastUse = Pick<Installation, "source" | "version">;

export const shimName = "containerd-shim-runc-v2";
const recordName = "last-version";
const unknownVersion = "0.0.0";

/**
 * Rejects if every installed containerd is of an older minor release than the one that last opened the state in `dir`.
 * `trees` are the releases in which to look, by default this one.
 */
export async function chooseContainerd(
  dir: string,
  prefersHost: boolean,
  trees?: readonly string[],
): Promise<ContainerdChoice> {
  const [installed, last] = await Promise.all([
    findInstallations(bundledContainerdDir(trees)),
    readLastUse(dir),
  ]);
  if (installed.length === 0)
    throw new FatalError("unsupported", 'containerd is not installed: run "trivet up" to install it');
  const minimum = last?.version.replace(/\.\d+$/, "") ?? "0";
  const usable = installed
    .filter(({ version }) => compare(version, minimum) >= 0)
    .sort((a, b) => compare(b.version, a.version));
  const [newest] = usable;
  if (!newest)
    throw new FatalError(
      "unsupported",
      `failed to start containerd: version ${last?.version} wrote ${dir}, and ${installed[0]!.program} ` +
        `is the older ${installed[0]!.version}. Install containerd ${minimum} or later`,
    );
  const preferred = prefersHost ? "host" : (last ?? (await withNewerRunc(installed)))?.source;
  const chosen = usable.find(({ source }) => source === preferred) ?? newest;
  const isBehind = newest.source === "host" && compare(newest.version, chosen.version) > 0;
  return isBehind ? { ...chosen, newerOnHost: newest.version } : chosen;
}

/** Must be called before the chosen containerd opens its state. */
export async function recordChoice(dir: string, { source, version }: LastUse): Promise<void> {
  const text = `${source} ${version}\n`;
  if (text === (await readRecord(dir))) return;
  await writeFileAtomic(join(dir, recordName), text);
}

/** Returns the `ctr` that belongs to the running containerd. Version 2 uses services that 1.6 lacks. */
export async function findCtr(dir: string): Promise<string> {
  const usesHost = (await readRecord(dir))?.startsWith("host");
  return findExecutableIn(usesHost ? hostDirectories() : [ownProgramsDir(dir)], "ctr") ?? "ctr";
}

/** Holds the programs that stay with the running containerd while an upgrade replaces its release. */
export function ownProgramsDir(dir: string): string {
  return join(dir, "bin");
}

/** Returns the host's installation first. */
async function findInstallations(bundledDir: string | undefined): Promise<Installation[]> {
  const hostDirs = hostDirectories();
  const ownDirs = executableDirectories().filter((each) => !hostDirs.includes(each));
  const host = findExecutableIn(hostDirs, "containerd");
  const bundled = bundledDir && findExecutableIn([bundledDir], "containerd");
  const found: Installation[] = [];
  // A broken or partial installation on the host must not stop a node that has the bundled containerd.
  if (host && (!bundled || findExecutableIn(hostDirs, shimName))) {
    const version = await versionOf(host).catch((error: unknown) =>
      bundled && !isExhaustion(error) ? undefined : Promise.reject(error),
    );
    if (version)
      found.push({ source: "host", program: host, version, searchPath: [...hostDirs, ...ownDirs] });
  }
  if (bundled) {
    const searchPath = [...new Set([bundledDir, ...executableDirectories()])];
    found.push({ source: "archive", program: bundled, version: await versionOf(bundled), searchPath });
  }
  return found;
}

/** Returns the bundled installation if it has a newer runc than the host's. */
async function withNewerRunc(installed: readonly Installation[]): Promise<Installation | undefined> {
  if (installed.length < 2) return undefined;
  const [host = "", bundled = ""] = await Promise.all(
    installed.map(({ searchPath }) =>
      versionOf(findExecutableIn(searchPath, "runc") ?? "runc").catch(() => unknownVersion),
    ),
  );
  return compare(bundled, host) > 0 ? installed[1] : undefined;
}

async function versionOf(program: string): Promise<string> {
  return versionIn(await run(program, ["--version"], { timeoutMs: 60_000 }));
}

async function readLastUse(dir: string): Promise<LastUse | undefined> {
  const record = await readRecord(dir);
  if (record === undefined || !existsSync(join(dir, "root"))) return undefined;
  return { source: record.startsWith("host") ? "host" : "archive", version: versionIn(record) };
}

export function readRecord(dir: string): Promise<string | undefined> {
  return readFile(join(dir, recordName), "utf8").catch(ignoreErrorCodes("ENOENT"));
}

export function versionIn(text: string): string {
  return /\d+\.\d+\.\d+/.exec(text)?.[0] ?? unknownVersion;
}

function compare(one: string, other: string): number {
  const [a, b] = [one.split(".").map(Number), other.split(".").map(Number)];
  return a.map((part, index) => part - (b[index] ?? 0)).find(Boolean) ?? 0;
}
