/** The steps of a key rotation that end the trust in the old CA of pod certificates, even if the add-on is disabled. */
import { unlessMissing } from "#addons/manager/custom/dynamic-client.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import type { RotatedSecret } from "#cluster/rotation/secret.ts";
import type { Client } from "#kube/client/types.ts";
import { podSignerName } from "#kube/contracts/pod-certificates.ts";
import { podCertificateRequests } from "#kube/kinds/resources.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { Clock } from "#lib/base/ports.ts";
import { pendingRequestsStep, PodAuthorities } from "./authorities.ts";
import { findBundle, publishBundle } from "./bundle.ts";
import { isPending } from "./review.ts";

export function podCertificateSecrets(
  client: Client,
  backend: Backend,
  trust: () => Trust,
  clock: Clock,
): RotatedSecret[] {
  return [
    {
      name: pendingRequestsStep,
      async replace({ isImmediate }) {
        if (isImmediate) await deletePendingRequests(client);
      },
    },
    {
      name: "pod certificate CA",
      async replace() {
        const live = await findBundle(client);
        if (live) await publishBundle(client, new PodAuthorities(backend, trust), live, clock.nowMs());
      },
    },
  ];
}

/** A kubelet repeats a request that was deleted, but not one that has failed. */
async function deletePendingRequests(client: Client): Promise<void> {
  const fieldSelector = `spec.signerName=${podSignerName}`;
  // The kind is not served while a node is too old for it.
  const list = await unlessMissing(client.list(podCertificateRequests, { fieldSelector }));
  for (const { metadata } of list?.items.filter(isPending) ?? [])
    await unlessMissing(client.delete(podCertificateRequests, metadata.namespace, metadata.name));
}
