/** Implements `trivet volumes move`, which asks the leader to rebuild one copy of a volume on another node. */
import type { Client } from "#kube/client/types.ts";
import { isShared, replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { nodes } from "#control-plane/controllers/kubernetes.ts";
import { claimTitle, listPods, readReplicatedVolume } from "./claims.ts";
import type { ClaimedVolume } from "./claims.ts";

export async function requestMove(client: Client, volume: ClaimedVolume, from: string): Promise<void> {
  const { claim, id } = volume;
  const { primary, secondary } = (await readReplicatedVolume(client, volume)).status;
  const holders = [primary, secondary ?? []].flat();
  if (!holders.includes(from))
    throw new Error(`${claimTitle(claim)} has no copy on node "${from}", only on ${holders.join(" and ")}`);
  const users = isShared(volume.persistentVolume) ? [] : await listPods(client, claim, from);
  if (users.length > 0)
    throw new Error(
      `${claimTitle(claim)} is in use on node "${from}" by ${users.map(keyOf).join(", ")}: move or stop these pods first, for example with "kubectl drain ${from}"`,
    );
  if ((await client.list(nodes)).items.every((node) => holders.includes(keyOf(node))))
    throw new Error(`the cluster has no other node for the copy of ${claimTitle(claim)}: add a node first`);
  await client.patch(replicatedVolumeResource, undefined, id, "merge", { spec: { moveFrom: from } });
}
