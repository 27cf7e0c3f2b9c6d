/** Lists the ReplicatedVolumes, by default from the API server's cache. */
import { hasReason } from "#lib/base/errors.ts";
import { replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { listIfServed } from "./list-if-served.ts";
import type { Client } from "./types.ts";

/** Returns an empty list in a cluster that does not have the CRD. */
export function listReplicatedVolumes(
  client: Client,
  options: { resourceVersion?: string } = { resourceVersion: "0" },
): Promise<ReplicatedVolume[]> {
  return listIfServed<ReplicatedVolume>(client, replicatedVolumeResource, options);
}

/** Lists the volumes of which the node may store a copy. `client` may authenticate as that node. */
export async function listReplicatedVolumesOn(client: Client, node: string): Promise<ReplicatedVolume[]> {
  try {
    return (await listReplicatedVolumes(client, {})).filter(({ status }) => status?.nodes.includes(node));
  } catch (error) {
    // The nodes' permissions are created and deleted together with the CRD.
    if (hasReason(error, "Forbidden")) return [];
    throw error;
  }
}
