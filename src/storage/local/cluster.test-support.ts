/**
 * A test cluster with the real API server, controllers and scheduler. Each node is a real volume store in a temporary
 * directory, with fake quotas.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { updateEnabledAddons } from "#addons/manager/state.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { checkLastCopies } from "#storage/replication/eviction.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpUser } from "#lib/base/http.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { Controller } from "#control-plane/controllers/controller.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { events, leases, nodes, persistentVolumeClaims, pods } from "#kube/kinds/resources.ts";
import type { Event, PersistentVolumeClaim } from "#kube/kinds/resources.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import { StorageCallHandler } from "./node/call-handler.ts";
import { FakeQuotas } from "./node/fakes.test-support.ts";
import { VolumeStore } from "./node/store.ts";
import { storageControllers } from "./plan/controllers.ts";
import { leaderHooks } from "#storage/replication/plan/hooks.ts";

export class StorageTestCluster {
  readonly client: ApiClient;
  readonly stores = new Map<string, VolumeStore>();
  /** Nodes that execute a "create" or "grow" call, but whose response is lost. */
  readonly droppingResponses = new Set<string>();
  readonly loggedErrors: unknown[] = [];
  readonly #directory = mkdtempSync(join(tmpdir(), "trivet-storage-"));
  readonly #backend = new MemoryBackend();
  protected readonly server = testServer({ backend: this.#backend, checkEviction: checkLastCopies });
  /** Without heartbeats, the nodes would become NotReady during the tests on a slow host. */
  readonly #heartbeats = setInterval(() => void this.#renewLeases(), 2000);
  #manager: { close(): Promise<void> } | undefined;

  constructor() {
    this.client = this.clientOf({ name: "admin", groups: ["system:masters"] });
  }

  clientOf(user: HttpUser): ApiClient {
    const transport: HttpHandler = (request) => this.server.handler({ ...request, user });
    return createClient({ transport, userAgent: "test" });
  }

  /** A client that also delivers storage calls to the nodes. */
  get clientWithNodes(): ApiClient {
    const post: ApiClient["post"] = async (resource, namespace, name, subresource, body, options) => {
      if (resource.plural !== "nodes")
        return this.client.post(resource, namespace, name, subresource, body, options);
      const call = subresource.split("/").at(-1)!;
      const response = await this.handleCall(name, call, body);
      if (this.droppingResponses.has(name) && ["create", "grow"].includes(call))
        throw new StatusError("Timeout", "no response");
      return response as never;
    };
    return { ...this.client, post };
  }

  async start(...moreControllers: Controller[]): Promise<void> {
    await this.server.ready();
    // The tests observe deletions on the disk. sim/volumes covers the trash.
    await writeSetting(this.client, clusterSettings.volumeTrash, "off");
    this.#manager = startManager({
      client: this.clientWithNodes,
      onLeadership: (callback) => this.#backend.onLeadership(callback),
      clock: systemClock,
      random: systemRandom,
      logger: { ...silentLogger, error: (...args) => void this.loggedErrors.push(args) },
      nodeName: "leader",
      clusterCidr: "10.32.0.0/12",
      serviceCidr: "10.96.0.0/16",
      trust: { rootCa: () => "" },
      moreControllers: [...storageControllers(leaderHooks), ...moreControllers],
    });
  }

  protected handleCall(node: string, call: string, request: unknown): Promise<unknown> {
    return new StorageCallHandler(this.stores.get(node)!, systemClock).handle(call, request);
  }

  async #renewLeases(): Promise<void> {
    const spec = { renewTime: new Date().toISOString().replace("Z", "000Z") };
    const renewals = [...this.stores.keys()].map((name) => {
      const lease = { apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata: { name }, spec };
      return this.client.patch(leases, "kube-node-lease", name, "apply", lease, { fieldManager: "test" });
    });
    await Promise.allSettled(renewals);
  }

  async close(): Promise<void> {
    clearInterval(this.#heartbeats);
    await this.#manager?.close();
    await this.server.close();
    await this.#backend.close();
    rmSync(this.#directory, { recursive: true });
  }

  async setEnabled(isEnabled: boolean): Promise<void> {
    await updateEnabledAddons(this.client, () => new Set(isEnabled ? ["storage"] : []));
  }

  /** Adds a node with an empty disk. */
  async addNode(name: string): Promise<void> {
    const directory = mkdtempSync(join(this.#directory, name));
    const store = new VolumeStore({
      directory,
      clock: systemClock,
      logger: silentLogger,
      quotas: new FakeQuotas(),
    });
    this.stores.set(name, store);
    await this.client.create(nodes, {
      metadata: { name, labels: { "kubernetes.io/hostname": name } },
      status: {
        daemonEndpoints: { kubeletEndpoint: { Port: 10250 } },
        allocatable: { pods: "100", cpu: "1", memory: "1Gi" },
        conditions: [{ type: "Ready", status: "True", lastHeartbeatTime: new Date().toISOString() }],
      },
    });
  }

  async createClaim(name: string, storage: string, spec: object = {}): Promise<void> {
    await this.client.create(persistentVolumeClaims, {
      metadata: { name, namespace: "default" },
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage } }, ...spec },
    });
  }

  /** Creates a pod that mounts the PVC of the same name. */
  async createPod(name: string, spec: object = {}): Promise<void> {
    const volumes = [{ name: "data", persistentVolumeClaim: { claimName: name } }];
    const containers = [{ name: "main", image: "main" }];
    await this.client.create(pods, {
      metadata: { name, namespace: "default" },
      spec: { volumes, containers, ...spec },
    });
  }

  waitUntilBound(name: string): Promise<PersistentVolumeClaim> {
    return this.waitFor(persistentVolumeClaims, name, (claim) => claim.status.phase === "Bound");
  }

  async find<T extends KubeObject>(resource: Resource<T>, name: string): Promise<T | undefined> {
    return this.client.get<T>(resource, namespaceOf(resource), name).catch(() => undefined);
  }

  async waitFor<T extends KubeObject>(
    resource: Resource<T>,
    name: string,
    predicate: (object: T) => unknown = () => true,
  ): Promise<T> {
    return until(async () => {
      const found = await this.find(resource, name);
      return found !== undefined && Boolean(predicate(found)) && found;
    }, `${resource.kind} ${name}`);
  }

  async waitUntilDeleted(resource: Resource, name: string): Promise<void> {
    await until(
      async () => (await this.find(resource, name)) === undefined,
      `the deletion of ${resource.kind} ${name}`,
    );
  }

  async patch(resource: Resource, name: string, patch: object): Promise<void> {
    await this.client.patch(resource, namespaceOf(resource), name, "merge", patch);
  }

  async delete(resource: Resource, name: string): Promise<void> {
    await this.client.delete(resource, namespaceOf(resource), name, { gracePeriodSeconds: 0 });
  }

  /** Waits for an event and returns its message. */
  async waitForEvent(name: string, reason: string): Promise<string> {
    const fieldSelector = `involvedObject.name=${name},reason=${reason}`;
    const findMessage = async () =>
      (await this.client.list<Event>(events, { fieldSelector })).items[0]?.message;
    return until(findMessage, `${reason} of ${name}`);
  }

  /** Returns the owners of the volumes and snapshots on a node. */
  async owners(node: string): Promise<string[]> {
    return (await this.stores.get(node)!.list()).map(({ owner }) => owner).sort();
  }
}

function namespaceOf({ namespaced }: Resource): string | undefined {
  return namespaced ? "default" : undefined;
}
