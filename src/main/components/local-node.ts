/**
 * Starts the kubelet ("agent" in identifiers), pod network and DNS of a control-plane node. They call the API server in
 * the same process, and fail over to another node's API server if the local datastore member (`replica`) is
 * cut off from the leader.
 */
import type { Logger } from "#lib/base/ports.ts";
import type { ReplicaHandle } from "#datastore/replica/types.ts";
import { ApiFallback } from "#cluster/api-access/api-fallback.ts";
import { controlPlaneNodeUser } from "#kube/contracts/node-identity.ts";
import { servedCrossCertificates } from "#cluster/pki/authorities.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { clusterTls } from "#cluster/pki/renewal.ts";
import type { KubeletKeys, NodeComponents } from "./node.ts";
import { nodeTransport } from "#cluster/api-access/node-transport.ts";
import { asUser } from "./api-server.ts";
import type { NodeApi } from "./api-server.ts";
import type { ControlPlaneContext } from "./context.ts";

export async function startLocalNode(node: ControlPlaneContext, api: NodeApi): Promise<NodeComponents> {
  const { identity, machines: reachability, logger, currentPki: certificates, replica } = node;
  const failover = new ApiFallback({
    onStatus: (callback) => replica.onStatus(callback),
    connect: (endpoints) =>
      nodeTransport({ endpoints, machines: reachability }, () => clusterTls(certificates.pki, "agent")),
    machines: reachability,
    logger,
  });
  node.lifecycle.add("API failover", failover);
  const { startNodeComponents } = await import("./node.ts");
  const components = await startNodeComponents({
    ...node,
    agentTransport: failover.wrap(asUser(controlPlaneNodeUser(identity.name), api.server.handler)),
    system: { transport: failover.wrap(api.adminHandler), program: "trivet" },
    systemApi: api.adminHandler,
    keys: kubeletKeys(certificates.pki),
    reconnect: () => failover.reconnect(),
    labels: { "node-role.kubernetes.io/control-plane": "" },
    isMonitoredByPeers: identity.settings.datastore === undefined,
    beforeShutdown: () => resignLeadership(replica, logger),
  });
  certificates.onChange((pki) => components.installKeys(kubeletKeys(pki)));
  return components;
}

function kubeletKeys(pki: NodePki): KubeletKeys {
  const { position, signer } = pki.trust;
  return { position, tls: clusterTls(pki, "agent"), crossCertificates: servedCrossCertificates(signer) };
}

/**
 * Transfers Raft leadership if this node is the leader. A sole voting member hands over only when its replica stops.
 */
export async function resignLeadership(replica: ReplicaHandle, logger: Logger): Promise<void> {
  try {
    const { leaderId, memberId } = await replica.status();
    if (leaderId !== memberId) return;
    await replica.transferLeadership();
    logger.info("transferred leadership");
  } catch (error) {
    logger.info("leadership was not transferred; this node remains leader until it stops", {
      reason: String(error),
    });
  }
}
