/**
 * Deletes the kube-dns EndpointSlices that each node once published under another CNI. `shared-slice.ts` then refreshes
 * the shared slice, because the deletions make Cilium drop its address.
 */
import type { Client } from "#kube/client/types.ts";
import { ignoreReasons } from "#lib/base/errors.ts";
import { isDnsSlice, namespace, slices } from "./kube-dns.ts";
import { sharedName } from "./shared-slice.ts";

export async function deleteNodeSlices(client: Client): Promise<void> {
  for (const { metadata } of (await client.list(slices, { namespace })).items.filter(isDnsSlice))
    if (metadata.name !== sharedName)
      await client.delete(slices, namespace, metadata.name).catch(ignoreReasons("NotFound"));
}
