/**
 * Extracts an add-on's binary from the distribution's Debian packages. The packages are unpacked instead of installed,
 * because installing would start the distribution's service and leave a user account behind. apt verifies the
 * downloads.
 */
import { mkdir, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { flushTrees } from "#lib/host/flush-trees.ts";
import { ProcessError, run } from "#lib/host/subprocess.ts";
import { findExecutable } from "#lib/host/paths.ts";

/**
 * Unpacks the packages into DIR/package. `withDependencies` adds the dependencies that the host is missing. Rejects
 * with a short reason. Calls for the same directory must not overlap.
 */
export async function unpackPackages(
  dir: string,
  names: readonly string[],
  { withDependencies = false, stop }: { withDependencies?: boolean; stop?: AbortSignal | undefined },
): Promise<void> {
  const cwd = join(dir, "download");
  async function runTool(name: string, ...args: string[]): Promise<string> {
    const binary = findExecutable(name);
    if (binary === undefined) throw new Error(`${name} is not installed`);
    // A slow download may take any time. apt itself ends one that stalls.
    return run(binary, args, { cwd, signal: stop, timeoutMs: Infinity, killSignal: "SIGTERM" });
  }
  const apt = (...args: string[]) =>
    runTool("apt-get", "-oAcquire::Retries=0", "-oAcquire::http::Timeout=15", ...args);
  async function download(...options: string[]): Promise<void> {
    const plan = withDependencies
      ? await apt(...options, "install", "--simulate", "--no-install-recommends", ...names)
      : "";
    await apt(...options, "download", ...new Set([...names, ...(plan.match(/(?<=^Inst )\S+/gm) ?? [])]));
  }
  await rm(cwd, { recursive: true, force: true });
  try {
    await mkdir(join(cwd, "lists/partial"), { recursive: true });
    await download().catch(async () => {
      // The host's package lists are missing or outdated. Private lists can be updated without taking apt's locks.
      const privateLists = [`-oDir::State::lists=${cwd}/lists`, `-oDir::Cache=${cwd}`];
      // One broken source fails the update, though another may have the packages.
      await Promise.allSettled([apt(...privateLists, "update")]);
      await download(...privateLists);
    });
    for (const archive of (await readdir(cwd)).filter((each) => each.endsWith(".deb")))
      await runTool("dpkg-deb", "--extract", archive, "package");
    // Without the flush, a power cut could leave empty binaries that count as installed.
    await flushTrees([join(cwd, "package")]);
    await rm(join(dir, "package"), { recursive: true, force: true });
    await rename(join(cwd, "package"), join(dir, "package"));
  } catch (cause) {
    const stderr = cause instanceof ProcessError ? cause.result.stderr : "";
    throw new Error(/^E: (.*)/m.exec(stderr)?.[1] ?? errorMessage(cause).split("\n")[0], { cause });
  } finally {
    await rm(cwd, { recursive: true, force: true });
  }
}
