/** Unmounts and stops serving all shared volumes, for a shutdown or a reset. The node and its pods must have stopped. */
import { existsSync } from "node:fs";
import { rmdir } from "node:fs/promises";
import { resolvesWithin } from "#lib/async/wait.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import { attemptAll, hostRunner } from "#network/kernel/tools.ts";
import { removeTable } from "#network/nftables/ruleset-applier.ts";
import { hostKubeletDir } from "#node/kubelet/paths.ts";
import { VolumeLayout } from "#node/volumes/layout.ts";
import { unmountBelow, unmountInside } from "#node/volumes/mounts.ts";
import { readRecords } from "#node/volumes/records.ts";
import { storeOf } from "#storage/local/node/removal.ts";
import type { VolumeStore } from "#storage/local/node/store.ts";
import { readCopyFile, writeCopyFile } from "../node/copy-files.ts";
import { findDrbdPrograms } from "../node/drbd-setup.ts";
import { readDrbdStatus } from "../node/drbd-status.ts";
import { DrbdDevice } from "../node/drbd.ts";
import { NfsMounts } from "./nfs-mounts.ts";
import { NfsServer } from "./nfs-server.ts";
import { sharedPluginName } from "./plugin.ts";
import { routeTable } from "./routes.ts";
import { listRecords, runDirectoryOf } from "./run-directory.ts";

const frozenPollMs = 250;

export async function shutDownSharing(dataDir: string): Promise<void> {
  const [store, paths] = [storeOf(dataDir), nodePaths(dataDir)];
  const runDir = runDirectoryOf(paths.replication);
  if (!existsSync(runDir)) return;
  const mounts = new NfsMounts(runDir);
  // The mounts go first, because they may need this node's servers.
  await attemptAll([
    () => unmountFromPods(paths),
    ...mounts
      .ports()
      .keys()
      .map((id) => () => mounts.release(id, { force: true })),
    ...[...listRecords(runDir, "server")].map(
      ([id, minor]) =>
        () =>
          stopServer(store, paths, id, minor),
    ),
    () => removeTable(hostRunner, routeTable),
  ]);
  await rmdir(runDir);
}

async function unmountFromPods({ agent }: NodePaths): Promise<void> {
  await unmountInside(agent);
  for (const { plugin, users } of await readRecords(new VolumeLayout(hostKubeletDir, agent).records))
    if (plugin === sharedPluginName) for (const { path } of Object.values(users)) await unmountBelow(path);
}

async function stopServer(store: VolumeStore, paths: NodePaths, id: string, minor: number): Promise<void> {
  const server = new NfsServer(store, runDirectoryOf(paths.replication), id, minor);
  const programs = findDrbdPrograms(paths.replication);
  await server.disconnect();
  const stopping = server.stop();
  // The secondary takes over from a stopped node, which can freeze the device at any moment.
  while (!(await resolvesWithin(stopping, frozenPollMs))) {
    if (programs === undefined || !readDrbdStatus()?.devices.get(minor)?.isFrozen) continue;
    const volume = await store.get(id);
    await writeCopyFile(volume, { ...(await readCopyFile(volume)), isAbandoned: true });
    await new DrbdDevice(programs, minor).abandon();
  }
}
