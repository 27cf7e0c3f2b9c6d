/** Removes the NFS mounts, NFS servers and DRBD devices that outlive a node's process. The node and its pods must have stopped. */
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
import { updateCopyFile } from "./copy-files.ts";
import { findDrbdPrograms, unloadDrbdIfUnused } from "./drbd-setup.ts";
import { readDrbdStatus } from "./drbd-status.ts";
import { DrbdDevice } from "./drbd.ts";
import { NfsMounts } from "../sharing/nfs-mounts.ts";
import { NfsServer } from "../sharing/nfs-server.ts";
import { sharedPluginName } from "../sharing/plugin.ts";
import { routeTable } from "../sharing/routes.ts";
import { listRecords, runDirectoryOf } from "../sharing/run-directory.ts";

const frozenPollMs = 250;

export async function shutDownCopies(dataDir: string): Promise<void> {
  // Abandoning a copy must not complete the writes of NFS clients.
  await shutDownSharing(dataDir);
  const [store, paths] = [storeOf(dataDir), nodePaths(dataDir)];
  const programs = findDrbdPrograms(paths.replication);
  if (programs === undefined) return;
  for (const { id, drbdMinor } of await store.list()) {
    if (drbdMinor === undefined) continue;
    await abandonIfFrozen(paths, id, drbdMinor);
    await store.close(id);
    await new DrbdDevice(programs, drbdMinor).down();
  }
  await unloadDrbdIfUnused();
}

export async function shutDownSharing(dataDir: string): Promise<void> {
  const paths = nodePaths(dataDir);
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
          stopServer(paths, id, minor),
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

async function stopServer(paths: NodePaths, id: string, minor: number): Promise<void> {
  const server = new NfsServer(storeOf(paths.dataDir), runDirectoryOf(paths.replication), id, minor);
  await server.disconnect();
  const stopping = server.stop();
  // The secondary takes over from a stopped node, which can freeze the device at any moment.
  while (!(await resolvesWithin(stopping, frozenPollMs))) await abandonIfFrozen(paths, id, minor);
}

async function abandonIfFrozen(paths: NodePaths, id: string, minor: number): Promise<void> {
  const programs = findDrbdPrograms(paths.replication);
  if (programs === undefined || !readDrbdStatus()?.devices.get(minor)?.isFrozen) return;
  const volume = await storeOf(paths.dataDir).get(id);
  // As in a running node, a disk that cannot record this must not keep the device frozen.
  await Promise.allSettled([updateCopyFile(volume, { isAbandoned: true })]);
  await new DrbdDevice(programs, minor).abandon();
}
