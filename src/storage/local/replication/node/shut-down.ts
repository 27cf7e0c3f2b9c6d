/** Removes the DRBD devices of a node that is being reset. The node and its pods must have stopped. */
import type { VolumeStore } from "../../node/store.ts";
import { findDrbdPrograms, unloadDrbdIfUnused } from "./drbd-setup.ts";
import { readDrbdStatus } from "./drbd-status.ts";
import { DrbdDevice } from "./drbd.ts";

export async function shutDownCopies(store: VolumeStore, packageDir: string): Promise<void> {
  const programs = findDrbdPrograms(packageDir);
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
