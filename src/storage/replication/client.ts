/** Reads the replication state through an API client, for nodes and commands. */
import * as v from "valibot";
import { validate } from "#lib/base/validate.ts";
import type { ApiClient, Client } from "#kube/client/types.ts";
import {
  datastoreIdPath,
  keyGenerationAnnotation,
  replicatedVolumeResource,
  volumeSecretPath,
} from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { ignoreNotFound } from "#node/volumes/objects.ts";

export function findReplicatedVolume(client: Client, id: string): Promise<ReplicatedVolume | undefined> {
  return client.get<ReplicatedVolume>(replicatedVolumeResource, undefined, id).catch(ignoreNotFound);
}

export async function readDatastoreId(client: ApiClient): Promise<string> {
  return validate(v.object({ id: v.string() }), await client.getPath(datastoreIdPath), datastoreIdPath).id;
}

/** A volume's DRBD secret from a generation of the cluster's keys. */
export interface DerivedSecret {
  generation: string;
  secret: string;
}

export function keyGenerationOf(volume: ReplicatedVolume | undefined): string | undefined {
  return volume?.metadata.annotations?.[keyGenerationAnnotation];
}

/** Returns undefined while the secret that the volume was created with is valid. */
export async function readDerivedSecret(
  client: ApiClient,
  volume: ReplicatedVolume,
): Promise<DerivedSecret | undefined> {
  const generation = keyGenerationOf(volume);
  if (generation === undefined) return undefined;
  const response = await client.getPath(volumeSecretPath, { query: `id=${volume.metadata.name}` });
  return {
    generation,
    secret: validate(v.object({ secret: v.string() }), response, volumeSecretPath).secret,
  };
}
