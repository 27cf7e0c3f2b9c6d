/**
 * Starts a witness: a tie-breaker node that runs only a member of the Raft datastore (`replica`), on the main thread.
 * It counts toward quorum and stores the data, but has no API server or kubelet, and serves only its own status.
 */
import { expiryWarnings } from "#cluster/pki/certificates.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { retryOnFullDisk } from "#lib/host/disk-space.ts";
import { renewalSignal } from "#ops/service/process-control.ts";
import { writeIdentity } from "#cluster/state/identity.ts";
import { KeyFollower } from "#cluster/rotation/check-in/key-follower.ts";
import type { Mesh } from "#network/wireguard/mesh.ts";
import { wildcardAddress } from "#kube/kinds/ip-families.ts";
import type { ReplicaSettings } from "#datastore/replica/real-host.ts";
import { openInterruptible } from "#datastore/replica/open-interruptible.ts";
import { createMembershipRecorder, restartMode } from "#cluster/state/last-membership.ts";
import { upgradeProtocol, acceptUpgrade } from "#ops/upgrade/endpoint.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { watchRotation } from "#cluster/rotation/check-in/watch-rotation.ts";
import type { NodeContext } from "../components/context.ts";
import { exitAfterFailure, explainFailedOpen } from "../components/failed-datastore.ts";
import { createReserveReleaser } from "../components/disk-reserve.ts";
import { composeStatus, replicaWarnings, serveWitnessStatus } from "#ops/status/compose-status.ts";

export async function startWitness(
  { dataDir, identity, migrations, lifecycle, logger }: NodeContext,
  mesh: Mesh | undefined,
): Promise<void> {
  const follower = new KeyFollower({ dataDir, identity, role: "witness", clock: systemClock, logger });
  const { address, ports, grant, settings } = identity;
  const replicaSettings = {
    dataDir: nodePaths(dataDir).replica,
    listen: { host: wildcardAddress(identity.settings.serviceCidr), port: ports.peer },
    advertise: joinHostPort(address, ports.peer),
    tls: follower.keys.tls,
    // The storage format is not upgraded while this link to the rollback release exists.
    formatHold: nodePaths(dataDir).previousRelease,
    // The Raft peer port also accepts the protocol with which `trivet upgrade` on another node upgrades this one. The
    // TLS server name already selects that protocol, so the request itself is discarded.
    guest: {
      serverName: upgradeProtocol,
      accept: (socket) => socket.once("data", () => acceptUpgrade(dataDir, socket)),
    },
    // `grant` is the leader's response to this node's join request. The cluster's first node has none.
    mode:
      restartMode(dataDir, identity) ?? (grant === undefined ? { type: "restart" } : { type: "join", grant }),
    ...(settings.voters === undefined ? {} : { targets: { voters: settings.voters } }),
  } satisfies ReplicaSettings;
  const node = { dataDir, identity, logger };
  const releaseReserve = createReserveReleaser(dataDir, logger);
  const recordMembership = createMembershipRecorder(dataDir, logger);
  const replica = await retryOnFullDisk("open the datastore", node, () =>
    openInterruptible(replicaSettings, logger, {
      onStatus(status) {
        recordMembership(status);
        releaseReserve(status);
        if (!status.ready) follower.checkSoon();
      },
      onReopened: () => follower.checkNow(),
      onFatal: (error) => void exitAfterFailure(node, error),
    }),
  ).catch(async (error: unknown) => {
    throw await explainFailedOpen(node, error);
  });
  lifecycle.add("datastore", { close: () => replica.stop() });
  const statusServer = await serveWitnessStatus(dataDir, () => {
    const datastore = replica.opened.node.status();
    const warnings = [
      ...expiryWarnings({ "the datastore CA": follower.keys.newestCa }, systemClock.nowMs()),
      ...replicaWarnings(datastore),
    ];
    return { ...composeStatus(identity.name, datastore), ...(warnings.length > 0 && { warnings }) };
  });
  lifecycle.add("status socket", statusServer);
  lifecycle.add("certificate renewal", follower).start({
    endpoints: () => [
      ...replica.opened.node.status().members.flatMap(({ apiAddress }) => apiAddress || []),
      ...identity.endpoints,
      ...(mesh?.relayEndpoints() ?? []),
    ],
    install: ({ tls }) => replica.setTls(tls),
    replaceNodeKeys: () => mesh?.rotate(),
    isCutOff: () => !replica.opened.node.status().ready,
    onRevoked: () =>
      logger.error('this node was removed from the cluster: run "trivet reset --yes --keep-volumes"'),
  });
  const rotations = watchRotation(replica.backend, { clock: systemClock, logger }, () => follower.checkNow());
  lifecycle.add("key rotation watch", rotations);
  process.on(renewalSignal, () => follower.renewNow());
  if (identity.state === "creating") writeIdentity(dataDir, { ...identity, state: "ready" });
  logger.info("the witness is running", { node: identity.name });
  if (migrations.isFinished) return;
  const { finishMigrations } = await import("../data-migrations/finish.ts");
  finishMigrations({ dataDir, lifecycle, logger }, [migrations], async () =>
    replica.opened.node.status().ready ? undefined : "the witness has no leader",
  );
}
