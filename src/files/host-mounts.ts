/**
 * The mounts below a directory as this process sees them. The kernel's table also lists those that lie hidden under a
 * later mount, with the same paths; they are somebody else's.
 */
import { execFile } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, realpathSync } from "node:fs";
import { promisify } from "node:util";

export interface Mount {
  id: string;
  parent: string;
  point: string;
  /** Of the file system. */
  type: string;
  isShared: boolean;
}

/** Those that are attached to the directory's own file system, the outermost first. */
export function visibleMountsBelow(directory: string): Mount[] {
  if (!existsSync(directory)) return [];
  const path = realpathSync(directory);
  const holder = mountIdOf(path);
  return mountTable()
    .filter(({ parent, point }) => parent === holder && point.startsWith(`${path}/`))
    .sort((a, b) => a.point.length - b.point.length);
}

/** Rejects when one stays: what is mounted there must not be removed with the directory. */
export async function detachMountsBelow(directory: string): Promise<void> {
  for (;;) {
    const [mount] = visibleMountsBelow(directory);
    if (mount === undefined) return;
    // A copy of a tree of the host would take the originals of its inner mounts with it.
    if (mountTable().some(({ parent }) => parent === mount.id))
      await run("mount", "--make-rslave", mount.point);
    await run("umount", "--lazy", "--internal-only", mount.point);
  }
}

/** What systemd does at boot, and `mountPropagation` needs: mounts reach containers, and the host from them. */
export async function shareMounts(): Promise<void> {
  const root = mountIdOf("/");
  if (!mountTable().some(({ id, isShared }) => id === root && isShared))
    await run("mount", "--make-rshared", "/");
}

async function run(program: string, ...words: string[]): Promise<void> {
  try {
    await promisify(execFile)(program, ["--no-canonicalize", ...words], {
      timeout: 30_000,
      killSignal: "SIGKILL",
    });
  } catch (cause) {
    const complaint = (cause as { stderr?: string }).stderr?.split("\n")[0];
    throw new Error(complaint || `${program} ${words.join(" ")} failed`, { cause });
  }
}

/** mountinfo writes blanks and backslashes as octal. */
export function mountTable(mountinfo = readFileSync("/proc/self/mountinfo", "utf8")): Mount[] {
  return mountinfo
    .trimEnd()
    .split("\n")
    .map((line) => {
      const [id = "", parent = "", , , point = ""] = line.split(" ");
      const plain = point.replaceAll(/\\(\d{3})/g, (_, octal: string) =>
        String.fromCharCode(parseInt(octal, 8)),
      );
      const [type = ""] = line.slice(line.indexOf(" - ") + 3).split(" ");
      return { id, parent, point: plain, type, isShared: line.includes(" shared:") };
    });
}

function mountIdOf(directory: string): string | undefined {
  const descriptor = openSync(directory, "r");
  try {
    return /^mnt_id:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8"))?.[1];
  } finally {
    closeSync(descriptor);
  }
}
