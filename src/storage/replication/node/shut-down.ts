/** Removes the DRBD devices of a node that is being reset. The node and its pods must have stopped. */
import { nodePaths } from "#cluster/state/paths.ts";
import { storeOf } from "#storage/local/node/removal.ts";
import { shutDownSharing } from "../sharing/shut-down.ts";
import { findDrbdPrograms, unloadDrbdIfUnused } from "./drbd-setup.ts";
import { readDrbdStatus } from "./drbd-status.ts";
import { DrbdDevice } from "./drbd.ts";

export async function shutDownCopies(dataDir: string): Promise<void> {
  // Abandoning a copy must not complete the writes of NFS clients.
  await shutDownSharing(dataDir);
  const store = storeOf(dataDir);
  const programs = findDrbdPrograms(nodePaths(dataDir).replication);
  if (programs === undefined) return;
  for (const { id, drbdMinor } of await store.list()) {
    if (drbdMinor === undefined) continue;
    const drbd = new DrbdDevice(programs, drbdMinor);
    if (readDrbdStatus()?.devices.get(drbdMinor)?.isFrozen) await drbd.abandon();
    await store.close(id);
    await drbd.down();
  }
  await unloadDrbdIfUnused();
}
