/** Ends the replication of a volume that has no PersistentVolume, for `trivet volumes remove`. */
import { waitUntil } from "#lib/async/wait.ts";
import type { Client } from "#kube/client/types.ts";
import { replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import { findReplicatedVolume } from "../client.ts";

const wait = { timeoutMs: 120_000, intervalMs: 250 };

/** The leader removes the other copies, and leaves a local volume on the primary. Resolves with that node. */
export async function endReplication(client: Client, id: string): Promise<string | undefined> {
  let primary = (await findReplicatedVolume(client, id))?.status?.primary;
  async function isGone(): Promise<boolean> {
    const volume = await findReplicatedVolume(client, id);
    primary = volume?.status?.primary ?? primary;
    return volume === undefined;
  }
  await client.delete(replicatedVolumeResource, undefined, id);
  if (await waitUntil(isGone, wait)) return primary;
  throw new Error(
    `the copies of ${id} are still being removed: see "kubectl describe replicatedvolume ${id}", and run the command again`,
  );
}
