/**
 * The startup sequence of a worker node, which `trivet serve` runs. It starts the kubelet ("agent" in identifiers), pod
 * network and DNS, connected to the API servers over HTTPS, and keeps the kubelet's certificate renewed.
 */
import { createClient } from "#kube/client/client.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { renewalSignal } from "#ops/service/process-control.ts";
import { writeIdentity } from "#cluster/state/identity.ts";
import { KeyFollower } from "#cluster/rotation/check-in/key-follower.ts";
import type { Mesh } from "#network/wireguard/mesh.ts";
import { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import { watchApiEndpoints } from "#cluster/api-access/api-endpoints.ts";
import { rejectDuplicateWorker } from "#ops/setup/node-address.ts";
import { startFolders } from "../components/folders.ts";
import { startNodeComponents } from "../components/node.ts";
import { nodeTransport, detectRejection } from "#cluster/api-access/node-transport.ts";
import { rotationAnnotation } from "#cluster/rotation/records.ts";
import { version } from "#lib/base/version.ts";
import type { NodeContext } from "../components/context.ts";

/** The worker stops its pods and components if the node is removed from the cluster. */
export async function startWorker(node: NodeContext, mesh: Mesh | undefined): Promise<void> {
  const { dataDir, identity, lifecycle, logger } = node;
  let { endpoints } = identity;
  const follower = new KeyFollower({ ...node, role: "worker", clock: systemClock });
  const reachability = new ReachabilityTracker(systemClock, logger);
  // With WireGuard, try the join address last: it may be a public address that bypasses the tunnel.
  const orderedEndpoints = () =>
    identity.settings.wireguard ? [...endpoints.slice(1), ...endpoints.slice(0, 1)] : endpoints;
  const transport = nodeTransport(
    { endpoints: orderedEndpoints, machines: reachability },
    () => follower.keys.tls,
  );
  lifecycle.add("API connection", transport);
  const client = createClient({ transport: transport.handler, userAgent: `kubelet/${version}` });
  // This precedes the first check-in, at which a clone would replace the original's key.
  await rejectDuplicateWorker(dataDir, identity, client, logger);
  let announcedPosition: string | undefined;
  const components = await startNodeComponents({
    ...node,
    agentTransport: detectRejection(transport.handler, () => follower.checkSoon()),
    system: { transport: transport.handler, program: "kubelet" },
    systemApi: transport.handler,
    keys: follower.keys,
    reconnect: () => transport.reconnect(),
    onAnnotations({ [rotationAnnotation]: position }) {
      if (position !== announcedPosition) follower.checkNow();
      announcedPosition = position;
    },
    labels: {},
    isMonitoredByPeers: false,
    machines: reachability,
  });
  lifecycle.add("certificate renewal", follower).start({
    endpoints: () => [...orderedEndpoints(), ...(mesh?.relayEndpoints() ?? [])],
    install: components.installKeys,
    replaceNodeKeys: () => mesh?.rotate(),
    onRenewalFailure: components.renewalFailed,
    onRevoked: () => void stopRemovedNode(node, follower),
  });
  process.on(renewalSignal, () => follower.renewNow());
  if (identity.state === "creating") writeIdentity(dataDir, { ...identity, state: "ready" });
  const stopWatching = watchApiEndpoints({ client, dataDir, logger }, endpoints, (updated) => {
    endpoints = updated;
  });
  lifecycle.add("API endpoint watch", { close: stopWatching });
  await startFolders(node);
  if (node.migrations.isFinished) return;
  const { finishMigrations, findServerBlocker } = await import("../data-migrations/finish.ts");
  finishMigrations(node, [node.migrations], () => findServerBlocker(client));
}

/** The cluster replaces the pods of a removed node, so they must not continue here. */
async function stopRemovedNode({ lifecycle, logger }: NodeContext, follower: KeyFollower): Promise<void> {
  logger.error(
    'this node was removed from the cluster and is stopping its pods: run "trivet reset --keep-volumes --yes"',
  );
  // Stay alive until the stop signal, or the supervisor would restart the node again and again.
  setInterval(() => undefined, 60_000);
  try {
    await follower.close();
    await lifecycle.shutDown();
    await lifecycle.close();
  } catch (error) {
    logger.error("failed to stop the removed node", { error: String(error) });
  }
}
