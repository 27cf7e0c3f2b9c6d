/** Publishes the CAs of pod certificates as a ClusterTrustBundle. */
import { unlessMissing } from "#addons/manager/custom/dynamic-client.ts";
import type { Client, WriteOptions } from "#kube/client/types.ts";
import { podBundleName, podSignerName } from "#kube/contracts/pod-certificates.ts";
import { clusterTrustBundles } from "#kube/kinds/resources.ts";
import type { ClusterTrustBundle } from "#kube/kinds/resources.ts";
import type { PodAuthorities } from "./authorities.ts";

export function findBundle(client: Client): Promise<ClusterTrustBundle | undefined> {
  return unlessMissing(client.get(clusterTrustBundles, undefined, podBundleName));
}

/** The CAs are read after `live`, so a write of outdated CAs fails with a conflict. */
export async function publishBundle(
  client: Client,
  authorities: PodAuthorities,
  live: ClusterTrustBundle | undefined,
  nowMs: number,
  options: WriteOptions = {},
): Promise<void> {
  const trustBundle = await authorities.bundle(live?.spec.trustBundle ?? "", nowMs);
  if (live?.spec.trustBundle === trustBundle) return;
  const spec = { signerName: podSignerName, trustBundle };
  const stored = await (live === undefined
    ? client.create<ClusterTrustBundle>(
        clusterTrustBundles,
        { metadata: { name: podBundleName }, spec },
        options,
      )
    : client.update(clusterTrustBundles, { ...live, spec }, options));
  if (stored.spec.trustBundle !== trustBundle)
    throw new Error(
      `failed to publish ClusterTrustBundle ${podBundleName}: admission changed it; remove the webhook or policy that does so`,
    );
}
