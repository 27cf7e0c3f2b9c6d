/**
 * The startup sequence of a control-plane node, which `trivet serve` runs once the node's datastore member (`replica`)
 * is open. It starts, in one process: the API server, backups and add-ons, the controllers and scheduler, the kubelet,
 * certificate renewal, and the API server's virtual IP ("API address").
 */
import { existsSync } from "node:fs";
import { recordOwnMachine } from "#cluster/pki/machine-records.ts";
import { readRestoreMark, restoredMachinesPath, revocationMarkPath } from "#cluster/recovery/restore-mark.ts";
import { startedNode, startKeyRotation } from "../components/key-rotation.ts";
import { writeKubeconfig } from "#cluster/api-access/kubeconfig.ts";
import { startPeerAddressCleanup } from "#cluster/backend/peer-address-cleanup.ts";
import { scheduleRenewal } from "#cluster/pki/renewal-schedule.ts";
import type { Renew } from "#cluster/pki/renewal-schedule.ts";
import { createNodeRenewer } from "#cluster/pki/renewal.ts";
import { writeIdentity } from "#cluster/state/identity.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { withTimeout } from "#lib/async/wait.ts";
import { retryOnFullDisk } from "#lib/host/disk-space.ts";
import { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import { watchApiAddresses } from "#network/load-balancer/api-addresses.ts";
import { volumeProcess } from "#storage/backup/on-demand.ts";
import { startBackups } from "#ops/backup/on-demand.ts";
import { cancelRestoredReboot } from "#ops/reboot/service.ts";
import { finishRestore } from "#ops/undo/after-restore.ts";
import { Recorder } from "#ops/undo/journal/recorder.ts";
import { catchUpRoute } from "#ops/undo/journal/route.ts";
import { journalDirectory } from "#ops/undo/journal/segments.ts";
import { createDatastoreIdRoute } from "#cluster/recovery/recovery.ts";
import { datastoreIdPath, volumeSecretPath } from "#kube/kinds/storage/replicated-volume.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { startAddons } from "../components/addons.ts";
import { startApiServer } from "../components/api-server.ts";
import type { NodeApi } from "../components/api-server.ts";
import type { ClusterServices, ControlPlaneContext, StartupPhase } from "../components/context.ts";
import { startControllers } from "../components/controllers.ts";
import { startNodeEtcdApi } from "../components/etcd-api.ts";
import { startFolders } from "../components/folders.ts";
import { watchClusterName } from "../components/cluster-name.ts";
import { maintainKubeconfigs } from "../components/kubeconfigs.ts";
import { resignLeadership, startLocalNode } from "../components/local-node.ts";
import { createComponentClient } from "../components/metrics.ts";
import { applyNewClusterDefaults } from "../components/new-cluster.ts";
import { startReboots } from "../components/reboots.ts";
import { migrateCluster } from "../data-migrations/migrate-cluster.ts";

/** An add-on that hangs during startup must not block discovery. */
const addonsTimeoutMs = 3000;
/** Allows for a leader election and the API server's startup. */
const quorumTimeoutMs = 5000;

export async function startControlPlane(options: Omit<ControlPlaneContext, "machines">): Promise<NodeApi> {
  const { dataDir, identity, apiOnly, logger } = options;
  const node = { ...options, machines: new ReachabilityTracker(systemClock, logger) };

  const self = { ...identity, certificate: node.currentPki.pki.agent.certificate };
  if (existsSync(restoredMachinesPath(dataDir))) {
    const { storeStagedMachineRecords } = await import("#cluster/recovery/restored-machines.ts");
    await storeStagedMachineRecords(dataDir, node.replica.backend, self, systemClock.nowMs());
  }
  if (existsSync(revocationMarkPath(dataDir))) {
    const { revokeRestoredAccess } = await import("#cluster/recovery/revoke-restored.ts");
    await revokeRestoredAccess(dataDir, node.replica.backend, self, systemClock.nowMs());
  }

  let phase: StartupPhase = { name: "waiting-for-api" };
  const addonsStarted = Promise.withResolvers<void>();
  const api = await startApiServer(node, () => phase, addonsStarted.promise);
  await retryOnFullDisk("write the kubeconfig", node, async () =>
    writeKubeconfig(dataDir, api.url, node.currentPki.pki),
  );
  const updateKubeconfigs = maintainKubeconfigs(node, api.url);
  void updateKubeconfigs();
  const renew = createNodeRenewer(node);
  const rotation = startKeyRotation(node, api, renew);
  let components = (await needsEarlyKubelet(node, api)) ? await startLocalNode(node, api) : undefined;
  await api.server.ready();
  node.lifecycle.add(
    "cluster name",
    await watchClusterName(api.server.registry, logger, (name) => void updateKubeconfigs(name)),
  );
  if (!apiOnly) await node.hostAddress.roamWhile(() => isOnlyNode(node, api));
  const services = await startServices(node, api);

  phase = { name: "starting-components", services };
  void withTimeout(services.addons.whenStarted(), addonsTimeoutMs).then(addonsStarted.resolve);
  if (!apiOnly) {
    await startControllers(node, api);
    startReboots(node, api);
    components ??= await startLocalNode(node, api);
    await startFolders(node);
  }
  const onFailure = components?.renewalFailed;
  node.lifecycle.add(
    "certificate renewal",
    scheduleRenewal({ clock: systemClock, logger, renew, onFailure }),
  );
  // A join or a restore records every other machine.
  if (identity.state === "creating" && identity.grant === undefined)
    await recordOwnMachine(node.replica.backend, identity, systemClock.nowMs());
  rotation.started(startedNode(node, api, services));
  const apiAddress = apiOnly ? undefined : startApiAddress(node, api, renew);
  const renewCertificates = () => {
    node.mesh?.startRotation();
    return renew(systemClock.nowMs(), true);
  };
  if (identity.state === "creating") writeIdentity(dataDir, { ...identity, state: "ready" });

  // Only now may the node report Ready, because commands then rely on all of its routes.
  phase = { name: "running", services, apiAddress, rotation, renewCertificates };
  logger.info("node is serving", { node: identity.name, api: api.listener.address.port });
  await finishMigrations(node, services);
  return api;
}

async function finishMigrations(node: ControlPlaneContext, services: ClusterServices): Promise<void> {
  // With `apiOnly`, containerd has not run, so the node's migrations may be incomplete.
  const lists = node.apiOnly ? [services.migrations] : [services.migrations, node.migrations];
  if (lists.every(({ isFinished }) => isFinished)) return;
  const finish = await import("../data-migrations/finish.ts");
  finish.finishMigrations(node, lists, () =>
    finish.findNodeBlocker(node.identity.name, services.client, node.replica),
  );
}

/**
 * Whether the kubelet should start before the API server is ready. Static pods need no quorum, so a node that may have
 * some waits only briefly. A datastore with a full disk waits for the space that the kubelet frees.
 */
async function needsEarlyKubelet(
  { dataDir, identity, apiOnly, replica }: ControlPlaneContext,
  api: NodeApi,
): Promise<boolean> {
  if (apiOnly || identity.state !== "ready") return false;
  const isFull = Promise.withResolvers<true>();
  const stopWatching = replica.onStatus(
    ({ writeProblem }) => writeProblem !== undefined && isFull.resolve(true),
  );
  const outcome = Promise.race([api.server.ready().then(() => false), isFull.promise]).finally(stopWatching);
  if (readNodeSettings(dataDir)["kubelet-config"] === undefined) return outcome;
  return (await withTimeout(outcome, quorumTimeoutMs)) ?? true;
}

/** A witness has no Node, and a worker is not a datastore member. An external datastore counts as a peer. */
async function isOnlyNode({ identity, replica }: ControlPlaneContext, api: NodeApi): Promise<boolean> {
  if (identity.settings.datastore !== undefined || (await replica.status()).members.length > 1) return false;
  const { items } = await createComponentClient(api.adminHandler).list(nodes, { limit: 2 });
  return items.every(({ metadata }) => metadata.name === identity.name);
}

async function startServices(node: ControlPlaneContext, api: NodeApi): Promise<ClusterServices> {
  const { dataDir, identity, replica, lifecycle, logger } = node;
  const { backend } = api.encryption;
  const client = createComponentClient(api.adminHandler);
  api.server.addRoute({
    path: datastoreIdPath,
    methods: ["GET"],
    access: "rbac",
    handler: createDatastoreIdRoute(replica),
  });
  api.server.addRoute({
    path: volumeSecretPath,
    methods: ["GET"],
    access: "nodes",
    async handler(request) {
      const { settled } = node.currentPki.pki.trust;
      return (await import("#storage/replication/key-rotation.ts")).volumeSecretHandler(
        client,
        settled,
      )(request);
    },
  });
  if (readRestoreMark(dataDir) !== undefined) {
    await (await import("#cluster/rotation/follow.ts")).discardForeignRotation(dataDir, backend);
    await cancelRestoredReboot(replica.backend);
    const { pauseRestoredPolicy } = await import("#ops/backup/restored-policy.ts");
    await retryOnFullDisk("pause the restored backup schedule", node, () =>
      pauseRestoredPolicy(dataDir, backend, node.currentPki.pki.trust),
    );
  }
  await retryOnFullDisk("finish the restore", node, () => finishRestore(dataDir, backend, logger));
  const migrations = await migrateCluster({ ...node, client, backend });
  if (!node.apiOnly) await applyNewClusterDefaults(client, identity);
  // The undo journal records object changes for `trivet undelete` and `trivet rollback`.
  const recorder = new Recorder({
    backend,
    directory: journalDirectory(dataDir),
    clock: systemClock,
    logger,
  });
  api.server.addRoute(catchUpRoute(lifecycle.add("undo journal", recorder)));
  lifecycle.add("peer address clean-up", startPeerAddressCleanup(dataDir, replica, systemClock));
  const hasExternalKey = api.encryption.options.files.isExternal;
  const backupOptions = { ...node, node: identity.name, hasExternalKey, volumeProcess, client };
  const backups = identity.settings.datastore
    ? undefined
    : lifecycle.add("scheduled backups", startBackups(api.server, backupOptions));
  lifecycle.add("etcd API", await startNodeEtcdApi({ ...node, secrets: api.secrets, clock: systemClock }));
  // Earlier in startup, only administrators can read the status. This route lets RBAC grant it to dashboard users.
  api.server.addRoute({ ...api.statusRoute, access: "rbac" });
  const addons = lifecycle.add("add-ons", await startAddons(node, api, client));
  // Close the port before stopping the add-ons, or their resources would briefly return NotFound.
  lifecycle.add("API port", { close: api.drain });
  return { client, addons, migrations, backups, undoJournal: recorder };
}

function startApiAddress(node: ControlPlaneContext, api: NodeApi, renew: Renew): { notes(): string[] } {
  const addressWatcher = watchApiAddresses({
    ...node,
    client: createComponentClient(api.adminHandler),
    async renew() {
      await renew(systemClock.nowMs(), false);
      writeKubeconfig(node.dataDir, api.url, node.currentPki.pki);
    },
    drain: api.drain,
    resignLeadership: () => resignLeadership(node.replica, node.logger),
  });
  return node.lifecycle.add("API address", addressWatcher);
}
