/**
 * Accesses the trash, in which nodes keep the data of deleted volumes, for `trivet volumes purge` and the undo commands.
 * Runs with the user's credentials.
 */
import { hasReason, ignoreReasons, StatusError } from "#lib/base/errors.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import { nodes } from "#kube/kinds/resources.ts";
import type { Node, PersistentVolume } from "#kube/kinds/resources.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import type { DataState } from "#ops/undo/plan/volume-data.ts";
import type { VolumeTrash } from "#ops/undo/volume-trash.ts";
import { callNodeUntilDone, findEntry, takeInventory } from "./inventory.ts";
import type { ClusterInventory } from "./inventory.ts";
import { driverName, formatHandle } from "./plan/calls.ts";
import type { Handle } from "./plan/calls.ts";
import { handleOf, reclaimFinalizer } from "./plan/objects.ts";

export function localVolumeTrash(client: Client): VolumeTrash {
  return {
    driver: { name: driverName, finalizer: reclaimFinalizer },
    async inspect(volume) {
      const handle = handleOf(volume as PersistentVolume);
      return handle && inspect(client, handle);
    },
    takeOut: (volume) => takeOutOfTrash(client, handleOf(volume as PersistentVolume)!),
  };
}

/** Resolves with whether the node has the data. If so, the node will not purge it. */
export async function takeOutOfTrash(client: Client, { node, id }: Handle): Promise<boolean> {
  await callNodeUntilDone(client, node, "untrash", { id });
  return (await callNodeUntilDone(client, node, "inspect", { id })) !== null;
}

/** Returns the volume NODE/ID or ID, or without a name all volumes in the trash. Throws if it is not in the trash. */
export async function findTrashed(client: Client, name: string | undefined): Promise<ClusterInventory> {
  const { entries, unchecked } = await takeInventory(client);
  if (name === undefined) return { entries: entries.filter(({ state }) => state === "trashed"), unchecked };
  const entry = findEntry(entries, name);
  if (entry.state !== "trashed")
    throw new Error(`${name} is not in the trash: its state is "${entry.state}"`);
  return { entries: [entry], unchecked: [] };
}

/** Deletes the data. Throws if the volume has left the trash since it was listed. */
export async function purgeVolume(client: Client, { node, id }: Handle): Promise<void> {
  await callNodeUntilDone(client, node, "purge", { id });
  if ((await callNodeUntilDone(client, node, "inspect", { id })) !== null)
    throw new Error(
      `${formatHandle({ node, id })} was not purged, because it has been restored in the meantime`,
    );
}

async function inspect(client: Client, { node, id }: Handle): Promise<DataState> {
  try {
    const found = await client.get<Node>(nodes, undefined, node).catch(ignoreReasons("NotFound"));
    if (found === undefined)
      return { state: "abandoned", reason: `node ${node} is no longer in the cluster` };
    if (!isNodeReady(found)) return await withoutResponse(client, `node ${node} is not ready`);
    const info = await callNodeUntilDone(client, node, "inspect", { id });
    if (info === null) return { state: "gone", reason: `node ${node} no longer has it` };
    return { state: "present", node, expiresInMs: info.expiresInMs };
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    return withoutResponse(client, error.message);
  }
}

/** Waiting for the node is pointless in a cluster that keeps no deleted volumes. */
async function withoutResponse(client: Client, reason: string): Promise<DataState> {
  try {
    if ((await readSetting(client, clusterSettings.volumeTrash)) === "off")
      return { state: "abandoned", reason: "the volume trash is off" };
  } catch (error) {
    if (!hasReason(error, "Forbidden")) throw error;
  }
  return { state: "unknown", reason };
}
