/** Keeps a node's NFS servers and routes in step with the shared volumes. It is loaded once the node serves or mounts one. */
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { WorkQueue } from "#lib/async/work-queue.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import type { Clock } from "#lib/base/ports.ts";
import { createEventRecorder, targetOf } from "#kube/client/event-recorder.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { replicatedVolumeResource, reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { deleteFlows } from "#network/kernel/flows.ts";
import { hostRunner } from "#network/kernel/tools.ts";
import { removeTable, RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import { isMounted } from "#node/volumes/mounts.ts";
import { driverName } from "#storage/local/plan/calls.ts";
import type { Exporter, ExporterContext } from "./exporter.ts";
import { NfsMounts } from "./nfs-mounts.ts";
import { ensureNfsdcld } from "./nfs-setup.ts";
import { compileRoutes, mountRoutes, routeTable } from "./routes.ts";
import type { Route } from "./routes.ts";
import { hasRecords, listRecords, runDirectoryOf } from "./run-directory.ts";

interface SharingOptions extends ExporterContext {
  client: Client;
  clock: Clock;
  copies: ReadonlyMap<string, { exporter: Exporter }>;
  /** Called after a volume may have been mounted or unmounted for its server. */
  onServerChange(id: string): void;
}

/** The interval at which a dead server, a resumed device or a removed table is noticed. The checks start no process. */
const recheckMs = 3000;
/** The kubelet retries a longer wait, with an event. */
const exportWait = { timeoutMs: 30_000, intervalMs: 100 };

export class NodeSharing {
  readonly #options: SharingOptions;
  readonly #mounts: NfsMounts;
  readonly #servers: WorkQueue;
  readonly #routeLoop: Reconciler;
  readonly #recorder: EventRecorder;
  readonly #setupLock = new KeyedMutex();
  /** Undefined while the node neither serves nor mounts a shared volume. */
  #active: { volumes: Informer<ReplicatedVolume>; applier: RulesetApplier; routes?: Route[] } | undefined;

  constructor(options: SharingOptions) {
    const { client, clock, logger, nodeName, packageDir } = options;
    this.#options = options;
    this.#mounts = new NfsMounts(runDirectoryOf(packageDir));
    this.#recorder = createEventRecorder({ client, clock, logger, component: driverName, host: nodeName });
    this.#servers = new WorkQueue({ clock, backoffFirstMs: 500 });
    void this.#servers.serve((id) => this.#reconcileServer(id));
    this.#routeLoop = new Reconciler(
      { name: "routing shared volumes", clock, logger, coalesceMs: 0, resyncMs: recheckMs },
      () => this.#syncRoutes(),
    );
  }

  /** Watches the volumes until this node has no part in sharing any of them. */
  activate(): Informer<ReplicatedVolume> {
    const { client, clock, logger } = this.#options;
    this.#routeLoop.trigger();
    if (this.#active !== undefined) return this.#active.volumes;
    const volumes = createInformer<ReplicatedVolume>({
      client,
      resource: replicatedVolumeResource,
      clock,
      logger,
    });
    volumes.onChange((volume, old) => {
      this.#servers.add((volume ?? old)?.metadata.name ?? "");
      this.#routeLoop.trigger();
    });
    this.#active = { volumes, applier: new RulesetApplier(hostRunner, logger) };
    return volumes;
  }

  /** The servers, routes and mounts keep working. */
  async close(): Promise<void> {
    this.#active?.volumes.stop();
    this.#servers.close();
    await this.#routeLoop.close();
  }

  hasMount(id: string): boolean {
    return this.#mounts.ports().has(id);
  }

  /** Returns the directory to expose to pods. */
  async mount(id: string): Promise<string> {
    const path = this.#mounts.reserve(id);
    const volumes = this.activate();
    if (await isMounted(path)) return path;
    try {
      if (!(await waitUntil(() => isExportedTo(this.#options.nodeName, volumes.get(id)), exportWait)))
        throw new Error(volumes.get(id)?.status?.message ?? "its primary has not exported it yet");
      await this.#mounts.mount(id, this.#options);
      return path;
    } catch (cause) {
      const advice = `see "kubectl describe replicatedvolume ${id}"`;
      throw new Error(`failed to mount shared volume: ${errorMessage(cause)}; ${advice}`, { cause });
    }
  }

  async unmount(id: string): Promise<void> {
    await this.#mounts.release(id);
    this.#routeLoop.trigger();
  }

  async #reconcileServer(id: string): Promise<void> {
    const { copies, packageDir, nodeName, logger } = this.#options;
    const volume = this.#active?.volumes.get(id);
    if (!copies.has(id)) return;
    try {
      // The secondary obtains the program too, so that a takeover does not depend on a download.
      const nfsdcld =
        volume?.spec.export && (await this.#setupLock.runExclusive("", () => ensureNfsdcld(packageDir)));
      if (await copies.get(id)?.exporter.reconcile(volume?.spec.export, nfsdcld)) {
        this.#routeLoop.trigger();
        this.#options.onServerChange(id);
      }
      if (
        volume?.status?.primary === nodeName &&
        (volume.spec.export || listRecords(runDirectoryOf(packageDir), "server").has(id))
      )
        this.#servers.addAfter(id, recheckMs);
    } catch (error) {
      logger.warn("failed to export shared volume; will retry", { id, error: errorMessage(error) });
      if (volume)
        this.#recorder.event(
          targetOf(volume),
          "Warning",
          "ExportFailed",
          `node "${nodeName}": ${errorMessage(error)}`,
        );
      throw error;
    }
  }

  async #syncRoutes(): Promise<void> {
    const { copies, nodeAddress } = this.#options;
    const active = this.#active;
    if (!active?.volumes.synced) return;
    const { volumes, applier } = active;
    if (this.#isIdle(volumes)) {
      volumes.stop();
      this.#active = undefined;
      return removeTable(hostRunner, routeTable);
    }
    const routes = [
      ...[...this.#mounts.ports()].flatMap(([id, port]) => mountRoutes(nodeAddress, port, volumes.get(id))),
      ...[...copies].flatMap(([id, { exporter }]) => exporter.routes(volumes.get(id)?.spec.export)),
    ];
    const outcome = await applier.apply(compileRoutes(nodeAddress, routes));
    if (outcome === "changed" && equalJson(active.routes, routes)) return;
    // A connection to a former primary then reaches the new one, whose reset makes the client reconnect.
    await deleteFlows(
      { family: familyOf(nodeAddress), protocol: "tcp", onlyUnanswered: false },
      ({ destination, target }) =>
        destination.ip === nodeAddress &&
        routes.some((route) => route.port === destination.port && !equalJson(route.target, target)),
    );
    active.routes = routes;
  }

  #isIdle(volumes: Informer<ReplicatedVolume>): boolean {
    const { copies, packageDir } = this.#options;
    return (
      !hasRecords(runDirectoryOf(packageDir)) && !copies.keys().some((id) => volumes.get(id)?.spec.export)
    );
  }
}

function isExportedTo(nodeName: string, volume: ReplicatedVolume | undefined): boolean {
  const { spec, status } = volume ?? {};
  const isClient = spec?.export?.clients.some(({ node }) => node === nodeName) === true;
  return isClient && status !== undefined && reportOf(status, status.primary)?.inUse === true;
}
