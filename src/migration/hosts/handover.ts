/**
 * Hands this machine from the old distribution to Trivet, and back. Files are only renamed. Network state is deleted,
 * because the distribution recreates it as it does after a reboot.
 */
import { lstatSync, readFileSync, readlinkSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { isMountedDirectory, mountTable, visibleMountsBelow } from "#lib/host/host-mounts.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import { hostKubeletDir } from "#node/kubelet/paths.ts";
import { unmountInside } from "#node/volumes/mounts.ts";
import { findUnmountingLine, killContainers } from "./containers.ts";
import type { Installation } from "./distributions.ts";
import { executeOn, findProgram, HostError, runOn } from "./host.ts";
import type { Host } from "./host.ts";
import { removeLeftovers } from "./leftovers.ts";

export const thisMachine: Host = { name: "localhost" };
const serviceTimeout = { timeoutMs: 600_000 };

/** Rejects if `releaseMachine` would fail, or would touch the distribution's data. */
export async function requireReleasable({ title, probe, stop, killer }: Installation): Promise<void> {
  const locate = async (program: string): Promise<string> => {
    const path = await findProgram(thisMachine, program);
    if (path === undefined)
      throw new HostError(`${program} was not found, so ${title} cannot be stopped: add it to PATH`);
    return path;
  };
  await locate(stop[0]!);
  if (probe && (await executeOn(thisMachine, probe)).exitCode !== 0)
    throw new HostError(
      `"${probe.join(" ")}" failed, so ${title} cannot be stopped: run ${title} as that service, or migrate to another machine`,
    );
  if (killer === undefined) return;
  const script = await locate(killer.program);
  const line = findUnmountingLine(
    readFileSync(script, "utf8"),
    mountTable().map(({ point }) => point),
  );
  if (line !== undefined)
    throw new HostError(
      `${script} would unmount a disk with the data of ${title}, and delete its mount point: remove the line "${line}" from the script`,
    );
}

/** Trivet must not have started yet: k3s-killall.sh would destroy its pods too. */
export async function releaseMachine({
  stop,
  killer,
  links,
  linkTarget,
  cniDirectory,
}: Installation): Promise<void> {
  await runOn(thisMachine, stop, serviceTimeout);
  // A volume that stayed mounted here could be erased by the killer, by the uninstaller, or with the renamed directory.
  for (const name of ["pods", "plugins"]) await unmountInside(join(hostKubeletDir, name));
  if (killer) await killContainers(killer);
  await removeLeftovers(cniDirectory);
  const paths = links.filter((path) => isLink(path) && linkTarget.test(readlinkSync(path)));
  // A mount point cannot be renamed. Sharing it is safe, because each kubelet has its own pod UIDs.
  if (isLink(hostKubeletDir) || (exists(hostKubeletDir) && !isMountedDirectory(hostKubeletDir)))
    paths.push(hostKubeletDir);
  for (const path of paths) if (!exists(asideOf(path))) renameSync(path, asideOf(path));
}

/** Trivet must have stopped, and unmounted its volumes. */
export async function returnMachine({ links, start }: Installation): Promise<void> {
  for (const path of [...links, hostKubeletDir].filter((each) => exists(asideOf(each)))) {
    if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory()) {
      const [mount] = visibleMountsBelow(path);
      if (mount !== undefined) throw new HostError(`failed to restore ${path}: unmount ${mount.point}`);
      await removeTree(path);
    } else rmSync(path, { force: true });
    renameSync(asideOf(path), path);
  }
  await runOn(thisMachine, start, serviceTimeout);
}

function asideOf(path: string): string {
  return `${path}.before-trivet`;
}

function exists(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

function isLink(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true;
}
