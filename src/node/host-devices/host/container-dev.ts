/** Adds and removes device nodes in the /dev of a running container, which the container can change at any time. */
import { chmod, readFile, rename, stat, statfs, unlink } from "node:fs/promises";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { pathComponents, PinnedFile } from "#lib/host/pinned.ts";
import { run } from "#lib/host/subprocess.ts";
import type { ContainerNode } from "../plan/grants.ts";
import { hasNumber } from "./scan.ts";

/** Every user of the container may open a node, because many images switch to another user after they start. */
export const nodeMode = 0o666;
const tmpfsMagic = 0x01021994;

/**
 * Creates the `wanted` nodes, and removes those at the `stale` paths. `processList` is the cgroup.procs of the
 * container whose main process is `pid`.
 */
export async function syncNodes(
  { pid, processList }: { pid: number; processList: string },
  wanted: readonly ContainerNode[],
  stale: readonly string[],
): Promise<void> {
  await using root = await PinnedFile.trusted(`/proc/${pid}/root`);
  if (!(await readFile(processList, "utf8")).split("\n").includes(String(pid)))
    throw new Error("the container's main process has exited");
  await using dev = await root.directory("dev");
  // A container that mounts a volume at /dev, such as the host's /dev, has chosen its nodes itself.
  if ((await statfs(dev.path)).type !== tmpfsMagic || dev.stats.dev === (await stat("/dev")).dev) return;
  for (const path of stale) await setNode(dev, path, undefined);
  for (const node of wanted) await setNode(dev, node.path, node);
}

async function setNode(dev: PinnedFile, path: string, node: ContainerNode | undefined): Promise<void> {
  const parents = pathComponents(path).slice(1);
  const name = parents.pop()!;
  const isOwn = ({ stats }: PinnedFile): boolean => stats.dev === dev.stats.dev;
  await using directory = await dev.descend(parents.join("/"), (from, each) =>
    isOwn(from) ? from.ensureDirectory(each, 0o755) : PinnedFile.trusted(from.path),
  );
  if (!isOwn(directory)) return;
  await using existing = await directory.entry(name).catch(ignoreErrorCodes("ENOENT"));
  if (node && existing && hasNumber(existing.stats, node)) return;
  if (existing) await unlink(directory.entryPath(name));
  if (!node) return;
  // The node gets its name last, so that the container never sees it with another mode.
  const draft = `.${name}.new`;
  await unlink(directory.entryPath(draft)).catch(ignoreErrorCodes("ENOENT"));
  const { type, major, minor } = node;
  await run("mknod", [`/proc/${process.pid}/fd/${directory.fd}/${draft}`, type, `${major}`, `${minor}`]);
  await using created = await directory.entry(draft);
  if (!hasNumber(created.stats, node)) throw new Error(`the container has replaced ${path}`);
  await chmod(created.path, nodeMode);
  await rename(directory.entryPath(draft), directory.entryPath(name));
}
