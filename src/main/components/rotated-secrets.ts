/** Lists what a key rotation replaces besides the CAs and the ServiceAccount key. Only a rotation loads this file. */
import { replaceDataKey, rewriteSecrets } from "#apiserver/encryption/rotation.ts";
import { deleteBootstrapTokens, retireJoinTokens } from "#cluster/membership/retired-tokens.ts";
import { podCertificateSecrets } from "#addons/pod-certificates/key-rotation.ts";
import { replaceRegistryPasswords } from "#addons/registry/records.ts";
import { replaceVolumeSecrets } from "#storage/replication/key-rotation.ts";
import { failPendingCertificates } from "#control-plane/manager/pending-certificates.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { RotatedSecret } from "#cluster/rotation/secret.ts";
import type { NodeApi } from "./api-server.ts";
import type { ClusterServices, ControlPlaneContext } from "./context.ts";

/** Each control-plane node replaces these keys of its own. */
export function nodeSecrets(node: ControlPlaneContext, api: NodeApi): RotatedSecret[] {
  return [
    // A refresh replaces a node key that is older than the node's position.
    { name: "encryption node key", replace: () => api.encryption.keys.refresh() },
    { name: "WireGuard key", replace: async () => node.mesh?.rotate() },
  ];
}

/** The leader replaces these secrets in this order, after the nodes have replaced theirs. */
export function clusterSecrets(
  node: ControlPlaneContext,
  api: NodeApi,
  services: ClusterServices,
): RotatedSecret[] {
  return [
    // This step is first, because later steps write Secrets.
    { name: "encryption key", replace: () => replaceDataKey(api.encryption) },
    { name: "encryption of stored Secrets", replace: () => rewriteSecrets(api.encryption) },
    { name: "join tokens", replace: () => retireJoinTokens(node.replica.backend) },
    { name: "bootstrap tokens", replace: () => deleteBootstrapTokens(services.client) },
    { name: "registry passwords", replace: () => replaceRegistryPasswords(services.client) },
    {
      name: "replication secrets",
      replace: () => replaceVolumeSecrets(services.client, node.currentPki.pki.trust.position.generation),
    },
    {
      name: "pending certificate requests",
      async replace({ isImmediate }) {
        if (isImmediate) await failPendingCertificates(services.client, systemClock.nowMs());
      },
    },
    ...podCertificateSecrets(
      services.client,
      node.replica.backend,
      () => node.currentPki.pki.trust,
      systemClock,
    ),
    // This step is last, so that its backup contains all the new secrets.
    { name: "backup settings", replace: async () => services.backups?.reseal() },
  ];
}
