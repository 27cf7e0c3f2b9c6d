/** Prevents the removal of an add-on's object from deleting PVCs through the garbage collector. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { persistentVolumeClaims, statefulSets } from "#kube/kinds/resources.ts";
import { listAllPages, PendingError } from "./dynamic-client.ts";
import type { DynamicClient } from "./dynamic-client.ts";
import { titleOf } from "./manifest.ts";

export const maxOwnerDepth = 8;

/** Returns the PVCs that the object owns, directly or not. A pod's ephemeral volumes do not count. */
export async function claimsOwnedBy(api: DynamicClient, { metadata }: KubeObject): Promise<KubeObject[]> {
  async function isOwned({ metadata: dependent }: KubeObject, depth: number): Promise<boolean> {
    for (const reference of dependent.ownerReferences ?? []) {
      if (reference.kind === "Pod" || depth > maxOwnerDepth) continue;
      if (reference.uid === metadata.uid) return true;
      const owner = await api.get({ ...reference, namespace: dependent.namespace });
      if (owner?.metadata.uid === reference.uid && (await isOwned(owner, depth + 1))) return true;
    }
    return false;
  }
  const owned: KubeObject[] = [];
  for await (const claim of listAllPages(api.client, persistentVolumeClaims, metadata.namespace))
    if (claim.metadata.deletionTimestamp === undefined && (await isOwned(claim, 0))) owned.push(claim);
  return owned;
}

/** Makes a StatefulSet give up the PVCs that it owns because of `whenDeleted: Delete`. Ignores other objects. */
export async function releaseClaims(api: DynamicClient, live: KubeObject): Promise<void> {
  if (live.apiVersion !== "apps/v1" || live.kind !== statefulSets.kind) return;
  const claims = await claimsOwnedBy(api, live);
  if (claims.length === 0) return;
  const spec = { persistentVolumeClaimRetentionPolicy: { whenDeleted: "Retain" } };
  const { metadata, status } = await api.mergePatch(live, { spec });
  // Until its controller has seen the new policy, it would take the PVCs back.
  if ((status as { observedGeneration?: number }).observedGeneration !== metadata.generation)
    throw new PendingError(`${titleOf(live)} to release its PVCs`);
  // The controller does not release the PVCs of replicas that were scaled down.
  for (const claim of claims) {
    const ownerReferences = claim.metadata.ownerReferences?.filter(({ uid }) => uid !== metadata.uid);
    await api.mergePatch(claim, { metadata: { ownerReferences } });
  }
}
