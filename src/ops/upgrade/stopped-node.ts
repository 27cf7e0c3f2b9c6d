/**
 * Switches a stopped node to the installed release, for a cluster that is too old for a rolling upgrade. There is no
 * trial, because the node cannot become Ready before the other nodes have been switched too.
 */
import { isTooOld } from "#lib/base/old-releases.ts";
import { version } from "#lib/base/version.ts";
import { isStarted } from "#ops/service/process-control.ts";
import { readLocalReleases } from "./local-node.ts";
import { acquireLock } from "./process-lock.ts";
import { finalizeRelease } from "./staging.ts";

/** It is also true for a pulled clone, which has switched already, so that the same commands work on every node. */
export function switchesWhileStopped(launcher: string, dataDir: string): boolean {
  if (isStarted(dataDir)) return false;
  const { releases, running } = readLocalReleases(launcher, dataDir);
  return (
    isTooOld(running.version) || (running.version === version && releases.read("previous") === undefined)
  );
}

export async function switchStoppedNode(launcher: string, dataDir: string): Promise<void> {
  const local = readLocalReleases(launcher, dataDir);
  await acquireLock(local.releases, "command");
  const tree = await local.releases.adopt(local.installed);
  await local.releases.setLink("current", tree);
  await finalizeRelease({ ...local, running: { tree, version } });
}
