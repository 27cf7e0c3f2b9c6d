/** Reads the replication state through an API client, for nodes and commands. */
import * as v from "valibot";
import { validate } from "#lib/base/validate.ts";
import type { ApiClient, Client } from "#kube/client/types.ts";
import { datastoreIdPath, replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { ignoreNotFound } from "#node/volumes/objects.ts";

export function findReplicatedVolume(client: Client, id: string): Promise<ReplicatedVolume | undefined> {
  return client.get<ReplicatedVolume>(replicatedVolumeResource, undefined, id).catch(ignoreNotFound);
}

export async function readDatastoreId(client: ApiClient): Promise<string> {
  return validate(v.object({ id: v.string() }), await client.getPath(datastoreIdPath), datastoreIdPath).id;
}
