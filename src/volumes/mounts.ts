/** The kernel's mount table and the mount command: all that the agent mounts or unmounts goes through here. */
import { execFile } from "node:child_process";
import { readFile, realpath } from "node:fs/promises";
import { dirname, relative } from "node:path";
import { promisify } from "node:util";
import { ignoring, Pinned } from "#files/pinned.ts";
import { mountTable } from "#files/host-mounts.ts";

const run = promisify(execFile);

/** Mount points at or below the path, deepest first, as the kernel names them: without links. */
export async function mountsBelow(path: string): Promise<string[]> {
  const real = await realpath(path).catch(ignoring("ENOENT"));
  if (real === undefined) return [];
  return mountTable(await readFile("/proc/self/mountinfo", "utf8"))
    .map(({ point }) => point)
    .filter((point) => point === real || point.startsWith(`${real}/`))
    .sort((a, b) => b.length - a.length);
}

/** Not by the table, which also has mounts that lie hidden under later ones. */
export async function isMountPoint(directory: string): Promise<boolean> {
  await using inner = await Pinned.trusted(directory);
  await using outer = await Pinned.trusted(`${directory}/..`);
  return (await inner.mountId()) !== (await outer.mountId());
}

/** `sizeBytes` undefined: half of the memory, the kernel's default. */
export async function mountTmpfs(path: string, sizeBytes: number | undefined, mode: string): Promise<void> {
  const options = [`mode=${mode}`, ...(sizeBytes === undefined ? [] : [`size=${sizeBytes}`])].join(",");
  await run("mount", ["-t", "tmpfs", "-o", options, "tmpfs", path]);
}

/** Read-only, and nothing in it acts as a device or runs as its owner. */
export async function mountSnapshot(
  { type, source, options }: { type: string; source: string; options: string[] },
  target: string,
): Promise<void> {
  // All options must fit in one page, so layers are named from the directory that has them all (SNAPSHOTS/N/fs).
  const layers = options
    .find((each) => each.startsWith("lowerdir="))
    ?.slice("lowerdir=".length)
    .split(":");
  const cwd = dirname(dirname(layers?.[0] ?? source));
  const all = [
    ...options.filter((each) => !each.startsWith("lowerdir=")),
    ...(layers ? [`lowerdir=${layers.map((each) => relative(cwd, each)).join(":")}`] : []),
    "ro,nodev,nosuid",
  ];
  // With the kernel's newer calls, mount(8) takes no more than 256 bytes for one option.
  const env = { ...process.env, LIBMOUNT_FORCE_MOUNT2: "always" };
  await run("mount", ["-t", type === "bind" ? "none" : type, "-o", all.join(","), source, target], {
    cwd,
    env,
  });
}

/**
 * Mounts the very file that is held, without what is mounted below it. Later mounts and unmounts propagate
 * from the source, and back to it only if `isBidirectional`.
 */
export async function bindMount(source: Pinned, target: string, isBidirectional: boolean): Promise<void> {
  const descriptor = source.path.replace("self", String(process.pid));
  // Else mount(8) would turn the descriptor into a path again.
  await run("mount", [
    "--no-canonicalize",
    "--bind",
    ...(isBidirectional ? [] : ["--make-slave"]),
    descriptor,
    target,
  ]);
}

/** Unmounts everything at or below the path, and nothing that these mounts are copies of. */
export async function unmountBelow(path: string): Promise<void> {
  for (let points = await mountsBelow(path); points.length > 0; points = await mountsBelow(path)) {
    const top = points.pop()!;
    // Below a shared bind mount, an unmount would propagate to the source and take the node's own mounts.
    if (points.some((point) => point.startsWith(`${top}/`)))
      await run("mount", ["--no-canonicalize", "--make-rprivate", top]);
    await run("umount", ["--no-canonicalize", "--lazy", top]);
  }
}
