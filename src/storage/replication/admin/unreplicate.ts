/**
 * Implements `trivet volumes unreplicate`, which turns a replicated volume into a local volume on its primary. No node
 * needs DRBD for that. The other copies are removed last, and an interrupted command can be repeated.
 */
import { retry, waitUntil } from "#lib/async/wait.ts";
import { errorMessage, ignoreReasons } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import {
  differenceOf,
  isReplicated,
  primaryAnnotation,
  reportOf,
} from "#kube/kinds/storage/replicated-volume.ts";
import { nodes, persistentVolumes } from "#kube/kinds/resources.ts";
import type { Node, PersistentVolume } from "#kube/kinds/resources.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { callNodeUntilDone } from "#storage/local/inventory.ts";
import { recreate } from "#storage/local/orphans.ts";
import type { VolumeInfo } from "#storage/local/plan/calls.ts";
import { volumeSourceOf } from "#storage/local/plan/new-volume.ts";
import { replicatedVolumes } from "../plan/resources.ts";
import {
  claimTitle,
  findBoundVolume,
  listPods,
  listReadyNodes,
  pollIntervalMs,
  readReplicatedVolume,
} from "./claims.ts";
import type { ClaimedVolume } from "./claims.ts";

/** A node needs some seconds to unmount the volume, or after a restart to wait for its peer. */
const wait = { timeoutMs: 60_000, intervalMs: pollIntervalMs };

/** Resolves with the node that has the volume, and the nodes whose copies remain. `confirm` rejects to cancel. */
export async function convertToLocalVolume(
  client: Client,
  volume: ClaimedVolume,
  confirm: (node: string) => Promise<void>,
): Promise<{ node: string; leftovers: string[] }> {
  const { id, claim } = volume;
  const node = await chooseNode(client, volume);
  await confirm(node);
  try {
    await retry(() => callNodeUntilDone(client, node, "unreplicate", { id, dropPeer: true }), wait);
    const info = await callNodeUntilDone(client, node, "inspect", { id });
    if (info === null || info.isCopy) throw new Error(`node "${node}" has no local volume`);
    await rebind(client, volume, node, info);
    const leftovers = await removeOtherCopies(client, volume, node);
    await deleteKeepingCopies(client, id);
    return { node, leftovers };
  } catch (cause) {
    const advice = `Run the command again, after "trivet volumes adopt ${node}/${id}" if the PVC is Lost`;
    throw new Error(`failed to unreplicate ${claimTitle(claim)}: ${errorMessage(cause)}. ${advice}`, {
      cause,
    });
  }
}

export async function deleteKeepingCopies(client: Client, id: string): Promise<void> {
  await client
    .patch(replicatedVolumes, undefined, id, "merge", { metadata: { finalizers: null } })
    .then(() => client.delete(replicatedVolumes, undefined, id))
    .catch(ignoreReasons("NotFound"));
}

async function chooseNode(client: Client, volume: ClaimedVolume): Promise<string> {
  const { id, claim } = volume;
  const failure = `failed to unreplicate ${claimTitle(claim)}`;
  const { status } = await readReplicatedVolume(client, volume);
  const users = await listPods(client, claim);
  if (users.length > 0) throw new Error(`${failure}: stop its pods first: ${users.map(keyOf).join(", ")}`);
  const ready = (await listReadyNodes(client)).map(keyOf);
  // A datastore from before an earlier conversion may not know where the volume has become local.
  const isVerifying = status.phase === "Verifying";
  for (const node of (isVerifying ? status.nodes : [status.primary]).filter((each) => ready.includes(each))) {
    const info = await callNodeUntilDone(client, node, "inspect", { id });
    if (info !== null && !(info.isCopy && isVerifying)) return node;
  }
  throw new Error(`${failure}: ${status.message ?? `the copy on node "${status.primary}" is not available`}`);
}

/** Replaces the PersistentVolume, because its immutable handle names the node of the first copy. */
async function rebind(client: Client, volume: ClaimedVolume, node: string, info: VolumeInfo): Promise<void> {
  // Until then, the leader would mark the new PersistentVolume as replicated.
  const hasReported = async () =>
    reportOf((await readReplicatedVolume(client, volume)).status, node)?.state === "Missing";
  if (!(await waitUntil(hasReported, wait))) throw new Error(`node "${node}" has not reported the change`);
  const old = await client.get<PersistentVolume>(
    persistentVolumes,
    undefined,
    keyOf(volume.persistentVolume),
  );
  if (isReplicated(old)) {
    const { persistentVolumeReclaimPolicy } = old.spec;
    const source = volumeSourceOf(await client.get<Node>(nodes, undefined, node), volume.id, info);
    delete old.metadata.annotations![primaryAnnotation];
    const retain = { persistentVolumeReclaimPolicy: "Retain" };
    await recreate(client, persistentVolumes, old, retain, { ...source, persistentVolumeReclaimPolicy });
  }
  // A leader that still has the old one in its cache would start the replication again.
  async function isBound(): Promise<boolean> {
    const bound = await findBoundVolume(client, volume.claim);
    return bound?.status.phase === "Bound" && !isReplicated(bound);
  }
  if (!(await waitUntil(isBound, wait)))
    throw new Error('the leader has not bound the local volume: see "trivet status"');
}

/** Resolves with the nodes that keep their copies, which `trivet status` reports as leftovers. */
async function removeOtherCopies(client: Client, volume: ClaimedVolume, keptNode: string): Promise<string[]> {
  const { status } = await readReplicatedVolume(client, volume);
  const ready = (await listReadyNodes(client)).map(keyOf);
  const leftovers: string[] = [];
  for (const node of status.nodes.filter((each) => each !== keptNode)) {
    // Of two copies that differ, either may be the right one.
    if (ready.includes(node) && differenceOf(status) === undefined)
      await callNodeUntilDone(client, node, "removeCopy", { id: volume.id }).catch(() =>
        leftovers.push(node),
      );
    else leftovers.push(node);
  }
  return leftovers;
}
