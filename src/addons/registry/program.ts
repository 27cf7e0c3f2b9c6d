/**
 * Finds Distribution's program, or takes it out of the host's package. The package is unpacked, never installed:
 * that would start a second registry on port 5000 and leave a user behind. apt checks what it downloads.
 */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, open, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { findProgram } from "#client/host-paths.ts";
import { requireRoom } from "./room.ts";

export const programName = "docker-registry";
const downloadMs = 240_000;

/** The host's comes first: it gets security updates. */
export function presentProgram(dir: string): string | undefined {
  const unpacked = join(dir, "package/usr/bin", programName);
  return findProgram(programName) ?? (existsSync(unpacked) ? unpacked : undefined);
}

/** Resolves with the program's path. One call at a time for a directory. */
export async function downloadProgram(dir: string, stop?: AbortSignal): Promise<string> {
  const cwd = join(dir, "download");
  const signal = AbortSignal.any([AbortSignal.timeout(downloadMs), ...(stop ? [stop] : [])]);
  async function run(name: string, ...args: string[]): Promise<void> {
    const program = findProgram(name);
    if (program === undefined) throw new Error(`this system has no ${name}`);
    await promisify(execFile)(program, args, { cwd, signal, env: { ...process.env, LC_ALL: "C" } });
  }
  const apt = (...args: string[]) =>
    run("apt-get", "-oAcquire::Retries=0", "-oAcquire::http::Timeout=15", ...args);
  await rm(cwd, { recursive: true, force: true });
  requireRoom(dir);
  try {
    await mkdir(join(cwd, "lists/partial"), { recursive: true });
    await apt("download", programName).catch(async () => {
      // The host's lists are missing or old. Lists of our own need none of apt's locks.
      const own = [`-oDir::State::lists=${cwd}/lists`, `-oDir::Cache=${cwd}`];
      // One broken source fails the update, though another may have the package.
      await Promise.allSettled([apt(...own, "update")]);
      await apt(...own, "download", programName);
    });
    const archives = (await readdir(cwd)).filter((each) => each.endsWith(".deb"));
    await run("dpkg-deb", "--extract", ...archives, "package");
    const file = await open(join(cwd, "package/usr/bin", programName));
    await file.sync().finally(() => file.close());
    await rm(join(dir, "package"), { recursive: true, force: true });
    await rename(join(cwd, "package"), join(dir, "package"));
    return join(dir, "package/usr/bin", programName);
  } catch (cause) {
    const { message, stderr = "" } = cause as Error & { stderr?: string };
    const reason = /^E: (.*)/m.exec(stderr)?.[1] ?? message.split("\n")[0];
    throw new Error(
      `${programName} is missing and can't be downloaded (${reason}): connect the node to its package mirror, or copy the program to /usr/local/bin/${programName}`,
      { cause },
    );
  } finally {
    await rm(cwd, { recursive: true, force: true });
  }
}
