/**
 * Extracts a feature's programs from the distribution's Debian packages into DIR/package. The packages are unpacked
 * instead of installed, because installing would start the distribution's service and leave a user account behind. apt
 * verifies the downloads. Calls for the same directory must not overlap.
 */
import { existsSync, readdirSync } from "node:fs";
import { mkdir, readdir, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { readIfExists } from "./files.ts";
import { flushTrees } from "./flush-trees.ts";
import { findExecutable } from "./paths.ts";
import { ProcessError, execute, run } from "./subprocess.ts";

export interface PackageUpdate {
  name: string;
  /** Undefined if the unpacked version is not recorded. */
  from: string | undefined;
  to: string;
}

/** The file in DIR/package with a line "NAME VERSION" for each package. */
export const versionsFile = "package-versions";

/** `withDependencies` adds the dependencies that the host is missing. Rejects with a short reason. */
export function unpackPackages(
  dir: string,
  names: readonly string[],
  { withDependencies = false, stop }: { withDependencies?: boolean; stop?: AbortSignal | undefined },
): Promise<void> {
  return withApt(dir, stop, async (apt) => {
    await apt.download(names, withDependencies).catch(async () => {
      // The host's package lists are missing or outdated. One broken source fails the update, though another may have the
      // packages.
      await Promise.allSettled([apt.usePrivateLists()]);
      await apt.download(names, withDependencies);
    });
    await apt.unpack();
  });
}

/** Compares the unpacked packages with the host's package lists. Contacts no server. */
export async function findPackageUpdates(dir: string): Promise<PackageUpdate[]> {
  return updatesAmong(dir, await candidatesFor(dir, []));
}

/** Downloads current package lists, and unpacks the packages again if any of them has an update. */
export function updatePackages(dir: string): Promise<PackageUpdate[]> {
  return withApt(dir, undefined, async (apt) => {
    const [refresh] = await Promise.allSettled([apt.usePrivateLists()]);
    const candidates = await candidatesFor(dir, apt.options);
    const unpacked = unpackedNames(dir);
    // An unreachable mirror must not look like the absence of updates.
    if (refresh.status === "rejected" && !unpacked.every((name) => candidates.has(name)))
      throw refresh.reason;
    const updates = await updatesAmong(dir, candidates);
    if (updates.length === 0) return updates;
    // A single package was unpacked without dependencies, or needs none.
    await apt.download([...candidates.keys()], unpacked.length > 1);
    await apt.unpack();
    return updates;
  });
}

/** Every Debian package has a directory of documentation. A copy of the archive's nginx has none. */
export function unpackedNames(dir: string): string[] {
  const docs = join(dir, "package/usr/share/doc");
  return existsSync(docs) ? readdirSync(docs) : [];
}

/** Returns the version that apt would install, for each unpacked package that it knows. */
async function candidatesFor(dir: string, aptOptions: readonly string[]): Promise<Map<string, string>> {
  const names = unpackedNames(dir);
  if (names.length === 0 || findExecutable("apt-cache") === undefined) return new Map();
  const policy = await run("apt-cache", [...aptOptions, "policy", ...names], {
    env: { LC_ALL: "C" },
    timeoutMs: 300_000,
  });
  const found = policy.matchAll(/^(\S+):\n.*\n +Candidate: (\d\S*)/gm);
  return new Map(found.map(([, name = "", version = ""]) => [name, version]));
}

async function updatesAmong(dir: string, candidates: ReadonlyMap<string, string>): Promise<PackageUpdate[]> {
  const lines = (readIfExists(join(dir, "package", versionsFile)) ?? "").matchAll(/^(\S+) (\S+)$/gm);
  const versions = new Map(lines.map(([, name, version]) => [name, version]));
  const updates: PackageUpdate[] = [];
  for (const [name, to] of candidates) {
    const from = versions.get(name);
    // The host's lists can be older than the private ones from which the package came.
    const isNewer = async () =>
      (await execute("dpkg", ["--compare-versions", to, "gt", from ?? ""])).exitCode === 0;
    if (from !== to && (await isNewer())) updates.push({ name, from, to });
  }
  return updates;
}

async function withApt<T>(
  dir: string,
  stop: AbortSignal | undefined,
  use: (apt: Apt) => Promise<T>,
): Promise<T> {
  const cwd = join(dir, "download");
  await rm(cwd, { recursive: true, force: true });
  try {
    await mkdir(join(cwd, "lists/partial"), { recursive: true });
    return await use(new Apt(cwd, join(dir, "package"), stop));
  } catch (cause) {
    const stderr = cause instanceof ProcessError ? cause.result.stderr : "";
    throw new Error(/^E: (.*)/m.exec(stderr)?.[1] ?? errorMessage(cause).split("\n")[0], { cause });
  } finally {
    await rm(cwd, { recursive: true, force: true });
  }
}

/** Downloads packages into a scratch directory, and unpacks them from there. */
class Apt {
  readonly options = ["-oAcquire::Retries=0", "-oAcquire::http::Timeout=15"];
  readonly #cwd: string;
  readonly #target: string;
  readonly #stop: AbortSignal | undefined;

  constructor(cwd: string, target: string, stop: AbortSignal | undefined) {
    this.#cwd = cwd;
    this.#target = target;
    this.#stop = stop;
  }

  /** Private lists can be updated without taking apt's locks. */
  async usePrivateLists(): Promise<void> {
    this.options.push(`-oDir::State::lists=${this.#cwd}/lists`, `-oDir::Cache=${this.#cwd}`);
    await this.#aptGet("--error-on=any", "update");
  }

  async download(names: readonly string[], withDependencies: boolean): Promise<void> {
    const plan = withDependencies
      ? await this.#aptGet("install", "--simulate", "--no-install-recommends", ...names)
      : "";
    await this.#aptGet("download", ...new Set([...names, ...(plan.match(/(?<=^Inst )\S+/gm) ?? [])]));
  }

  async unpack(): Promise<void> {
    const tree = join(this.#cwd, "package");
    const versions: string[] = [];
    for (const archive of (await readdir(this.#cwd)).filter((each) => each.endsWith(".deb"))) {
      await this.#runTool("dpkg-deb", "--extract", archive, tree);
      versions.push(
        await this.#runTool("dpkg-deb", "--show", "--showformat=${Package} ${Version}\n", archive),
      );
    }
    await writeFile(join(tree, versionsFile), versions.join(""));
    // Without the flush, a power cut could leave empty binaries that count as installed.
    await flushTrees([tree]);
    await rm(this.#target, { recursive: true, force: true });
    await rename(tree, this.#target);
  }

  #aptGet(...args: string[]): Promise<string> {
    return this.#runTool("apt-get", ...this.options, ...args);
  }

  async #runTool(name: string, ...args: string[]): Promise<string> {
    const binary = findExecutable(name);
    if (binary === undefined) throw new Error(`${name} is not installed`);
    // A slow download may take any time. apt itself ends one that stalls.
    return run(binary, args, {
      cwd: this.#cwd,
      signal: this.#stop,
      timeoutMs: Infinity,
      killSignal: "SIGTERM",
    });
  }
}
