/** Lists what a key rotation replaces besides the CAs and the ServiceAccount key. Only a rotation loads this file. */
import type { RotatedSecret } from "#cluster/rotation/secret.ts";
import type { NodeApi } from "./api-server.ts";
import type { ClusterServices, ControlPlaneContext } from "./context.ts";

/** Each control-plane node replaces these keys of its own. */
export function nodeSecrets(node: ControlPlaneContext, _api: NodeApi): RotatedSecret[] {
  return [{ name: "WireGuard key", replace: async () => node.mesh?.rotate() }];
}

/** The leader replaces these secrets in this order, after the nodes have replaced theirs. */
export function clusterSecrets(
  _node: ControlPlaneContext,
  _api: NodeApi,
  services: ClusterServices,
): RotatedSecret[] {
  return [
    // This step is last, so that its backup contains all the new secrets.
    { name: "backup settings", replace: async () => services.backups?.useNewKeys() },
  ];
}
