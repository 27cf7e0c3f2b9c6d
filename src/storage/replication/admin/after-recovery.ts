/** Tells the user which replicated volumes wait for their nodes after `restore` or `recover`. */
import { errorMessage } from "#lib/base/errors.ts";
import { listReplicatedVolumes } from "#kube/client/replicated-volumes.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { findNode } from "#ops/service/process-control.ts";

/** Never rejects, because the recovery has succeeded. Returns no lines if the node was not started. */
export async function describeVolumeVerification(dataDir: string): Promise<string[]> {
  if (findNode(dataDir) === undefined) return [];
  try {
    const volumes = await withAdminClient(dataDir, (client) => listReplicatedVolumes(client));
    if (volumes.length === 0) return [];
    return [
      "",
      "These replicated volumes wait until their nodes have confirmed which copy is current:",
      ...volumes.map(
        ({ spec, status }) => `  PVC ${spec.claim}: ${status?.current.join(", ") ?? spec.origin}`,
      ),
      'Follow them with "kubectl get replicatedvolumes". If a node is lost for good, see "trivet volumes promote --help".',
    ];
  } catch (error) {
    return [
      `failed to check for replicated volumes, which would wait for their nodes: ${errorMessage(error)}`,
    ];
  }
}
