/**
 * `trivet serve`: the long-running process that contains all Kubernetes components of one node. It reads the node's
 * identity (name, role, addresses and cluster settings) from the data directory, starts the components of that role,
 * and runs until a stop signal. The roles are control plane, worker, and witness (a datastore member without pods).
 */
import { NodeFencing } from "#node/kubelet/fencing/node-fencing.ts";
import { FatalError } from "#lib/base/errors.ts";
import type { ServeOptions } from "#cli/shared/context.ts";
import { saveEtcdApiPort } from "#ops/setup/datastore.ts";
import {
  findNode,
  removePidFile,
  renewalSignal,
  shutdownSignal,
  stopTimeoutMs,
  withdrawalSignal,
  writePidFile,
} from "#ops/service/process-control.ts";
import { isPaused } from "#ops/service/pause-mark.ts";
import { requireNotSuperseded } from "#ops/service/superseded.ts";
import { defaultAddresses } from "#ops/service/host-addresses.ts";
import { needsHost, recordOwner, requireFreeHost } from "#ops/service/host-owner.ts";
import { isShuttingDown } from "#lib/host/processes.ts";
import { createCluster } from "#cluster/membership/join.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { protectDataDirectory } from "#ops/reset/data-directory.ts";
import { hostname } from "node:os";
import { inPrimaryFamily } from "#cluster/state/ranges.ts";
import { Lifecycle } from "#lib/async/lifecycle.ts";
import type { Logger } from "#lib/base/ports.ts";
import { collectWhenIdle } from "#lib/host/idle-collection.ts";
import { bypassProxyForCluster } from "#lib/http/proxy-rules.ts";
import { createLogger } from "#lib/host/logger.ts";
import { defaultPorts } from "#cluster/state/defaults.ts";
import type { NodeContext } from "./components/context.ts";
import { requireUsableDataDirectory } from "./components/data-directory-checks.ts";
import { DiskReserve } from "./components/disk-reserve.ts";
import { startLogRotation } from "./components/log-rotation.ts";
import { migrateNode, openNodeMigrations } from "./data-migrations/migrate-node.ts";
import { AddressWatcher } from "#ops/setup/address-watcher.ts";
import { resolveStartupAddress, withSecondAddress } from "#ops/setup/node-address.ts";

export async function serve(options: ServeOptions): Promise<void> {
  const components = options.components.join(",");
  if (components !== "all" && components !== "api")
    throw new Error(`--components takes "all" or "api", not "${components}"`);
  if (components === "api" && options.settings["pod-failover"] !== undefined)
    throw new Error("--pod-failover needs the controllers, which --components api does not run");
  requireNotSuperseded(options.dataDir);
  const storedIdentity = readIdentity(options.dataDir);
  if (storedIdentity === undefined && options.create === false)
    throw new FatalError(
      "badDataDir",
      `there is no node in ${options.dataDir}: run "trivet up" or "trivet join" first`,
    );
  if (storedIdentity !== undefined) requireUsableDataDirectory(options.dataDir, storedIdentity);
  const usesHost = components === "all" && (storedIdentity === undefined || needsHost(storedIdentity));
  if (usesHost) requireFreeHost(options.dataDir);
  protectDataDirectory(options.dataDir);
  if (findNode(options.dataDir) !== undefined)
    throw new Error(`a node is already running in ${options.dataDir}: stop it with "trivet stop"`);
  if (isPaused(options.dataDir))
    await (await import("#ops/service/paused-node.ts")).endPause(options.dataDir);
  const logger = createLogger("node");
  const reserve = new DiskReserve(options.dataDir, logger);
  try {
    if (usesHost) recordOwner(options.dataDir);
  } catch (error) {
    // A node must start on a full disk too. While it runs, its containerd keeps other nodes out.
    logger.warn("failed to record this node as the host's owner", { error: String(error) });
  }
  if (storedIdentity === undefined) await createFirstNode(options, components === "api");
  const migrations = openNodeMigrations(options.dataDir, logger);
  let found = readIdentity(options.dataDir)!;
  if (storedIdentity !== undefined) found = await resolveStartupAddress(options.dataDir, found, logger);
  const identity = saveEtcdApiPort(
    options.dataDir,
    withSecondAddress(options.dataDir, found),
    options.settings["etcd-api"],
  );
  // This signal requests certificate renewal. It must not terminate the process before its handlers are installed.
  process.on(renewalSignal, () => undefined);
  writePidFile(options.dataDir);
  const stopSignal = waitForStopSignal();
  // With fencing, a watchdog resets this host if it fails to stop its pods after losing contact with the cluster. The
  // previous process may have left the watchdog armed, so resume fencing before any step that may block.
  const fencing = await NodeFencing.resume(options.dataDir, logger);
  process.on(withdrawalSignal, () => void fencing.detach());
  bypassProxyForCluster(identity.settings);
  collectWhenIdle();
  startLogRotation(options.dataDir, logger);
  const lifecycle = new Lifecycle(logger);
  const hostAddress = lifecycle.add("address watcher", new AddressWatcher(options.dataDir, identity, logger));
  const node = { dataDir: options.dataDir, identity, hostAddress, fencing, migrations, lifecycle, logger };
  try {
    // Startup may wait a long time for a leader. A stop signal abandons it, which is as safe as a crash.
    const running = await Promise.race([lifecycle.start(() => startNode(node, options)), stopSignal]);
    if (typeof running !== "string" && components === "all") reserve.maintain();
    const reason = await stopSignal;
    logger.info("stopping", { reason });
    if (typeof running !== "string") {
      if (reason === shutdownSignal || (await isShuttingDown())) await shutDown(running, logger);
      await running.close();
    }
    await fencing.close();
    logger.info("stopped");
  } catch (error) {
    // Threads and listeners from a partial start would keep the process alive. Exit after the error has been printed.
    setImmediate(() => process.exit());
    throw error;
  } finally {
    removePidFile(options.dataDir);
  }
  // Handles that a library left open must not keep the process alive.
  process.exit(0);
}

async function shutDown(lifecycle: Lifecycle, logger: Logger): Promise<void> {
  await lifecycle.shutDown();
  // Use SIGKILL, because `process.exit` would wait for a thread that is blocked on a mount.
  setTimeout(() => {
    logger.error("timed out stopping the node during host shutdown");
    process.kill(process.pid, "SIGKILL");
  }, stopTimeoutMs).unref();
}

/** Each role is loaded lazily, so that a node keeps only the code that it runs in memory. */
async function startNode(stored: NodeContext, { components, port }: ServeOptions): Promise<void> {
  const node = { ...stored, identity: await migrateNode(stored) };
  const { dataDir, identity, lifecycle, logger } = node;
  const apiOnly = components.includes("api");
  const mesh =
    identity.settings.wireguard && !apiOnly
      ? await (await import("./components/mesh.ts")).startNodeMesh(node)
      : undefined;
  if (mesh) process.on(renewalSignal, () => mesh.startRotation());
  if (identity.role === "worker") {
    const { startWorker } = await import("./roles/worker.ts");
    return startWorker({ ...node, lifecycle: lifecycle.group("worker") }, mesh);
  }
  if (identity.role === "witness") return (await import("./roles/witness.ts")).startWitness(node, mesh);
  const dnsFrontend = apiOnly
    ? undefined
    : (await import("./components/dns-frontend.ts")).startDnsFrontend(node);
  const { openDatastore } = await import("./components/datastore.ts");
  const { handleFailedStart } = await import("./components/failed-datastore.ts");
  const { currentPki, opening } = await openDatastore(dataDir, identity, logger, apiOnly);
  if (mesh) currentPki.onChange(() => mesh.reloadCredentials());
  const [{ startControlPlane }, replica] = await Promise.all([import("./roles/control-plane.ts"), opening]);
  lifecycle.add("datastore", { close: () => replica.stop() });
  await startControlPlane({
    ...node,
    apiOnly,
    apiPort: port ?? identity.ports.api,
    mesh,
    dnsFrontend,
    replica,
    currentPki,
  }).catch(async (error: unknown) => {
    throw await handleFailedStart(node, replica, error);
  });
}

/** Creates the first node of a new cluster in a data directory that has no node. */
async function createFirstNode(
  { dataDir, port, settings }: ServeOptions,
  apiOnly: boolean,
): Promise<NodeIdentity> {
  const { name = hostname().toLowerCase(), address, "failure-domain": failureDomain = "" } = settings;
  const found = apiOnly ? { address: "127.0.0.1" } : defaultAddresses();
  const addresses = address === undefined ? found : { address, addressGiven: true };
  const node = { dataDir, name, failureDomain, ports: defaultPorts, ...addresses };
  const { newClusterSettings } = await import("#ops/setup/new-cluster.ts");
  const { readHostNetwork } = await import("#network/overlay/host-networks.ts");
  const cluster = apiOnly
    ? newClusterSettings({ ...settings, wireguard: false }, node.address)
    : newClusterSettings(settings, node.address, readHostNetwork());
  return apiOnly
    ? createCluster({ ...node, ports: { api: port ?? defaultPorts.api, peer: 0, agent: 0 } }, cluster)
    : createCluster(inPrimaryFamily(node, cluster), cluster, { podFailover: settings["pod-failover"] });
}

function waitForStopSignal(): Promise<string> {
  return new Promise((resolve) => {
    for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const)
      process.once(signal, () => resolve(signal));
    process.on(shutdownSignal, () => resolve(shutdownSignal));
  });
}
