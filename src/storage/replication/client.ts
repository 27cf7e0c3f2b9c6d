/** Reads the replication state through an API client, for nodes and commands. */
import * as v from "valibot";
import { hasReason } from "#lib/base/errors.ts";
import { validate } from "#lib/base/validate.ts";
import type { ApiClient, Client } from "#kube/client/types.ts";
import { datastoreIdPath, replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";

export async function findReplicatedVolume(
  client: Client,
  id: string,
): Promise<ReplicatedVolume | undefined> {
  try {
    return await client.get<ReplicatedVolume>(replicatedVolumeResource, undefined, id);
  } catch (error) {
    if (hasReason(error, "NotFound")) return undefined;
    throw error;
  }
}

export async function readDatastoreId(client: ApiClient): Promise<string> {
  return validate(v.object({ id: v.string() }), await client.getPath(datastoreIdPath), datastoreIdPath).id;
}
