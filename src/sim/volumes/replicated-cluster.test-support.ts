/**
 * The real API server, controllers and scheduler under a simulated clock, with three fake nodes that store replicated
 * volumes. As with a real kubelet, a pod starts only once its node serves all its volumes that are not shared.
 */
import { isDeepStrictEqual } from "node:util";
import { ignoreReasons } from "#lib/base/errors.ts";
import { json } from "#addons/manager/route.ts";
import { updateEnabledAddons } from "#addons/manager/state.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { createClient } from "#kube/client/client.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { datastoreIdPath } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume, ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { claimKeysOfPod } from "#control-plane/controllers/pod.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { storageControllers } from "#storage/local/plan/controllers.ts";
import { isDeleted } from "#storage/local/plan/objects.ts";
import { FakeNode } from "#storage/replication/fake-node.test-support.ts";
import type { FakeRequest } from "#storage/replication/fake-node.test-support.ts";
import { leaderHooks } from "#storage/replication/plan/hooks.ts";
import { replicatedVolumes } from "#storage/replication/plan/resources.ts";
import { leases, nodes, pods } from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { SimulatedClock } from "../control-plane/simulated-clock.ts";
import { SeededRandom } from "../seeded-random.ts";

export const sharedClaim = "shared";
const datastoreId = "first";
const tickMs = 3000;
const user = { name: "admin", groups: ["system:masters"] };

export class ReplicatedCluster {
  readonly client: ApiClient;
  readonly nodes = ["n1", "n2", "n3"].map((name) => new FakeNode(name));
  /** What the controllers have logged as internal errors, which includes failed assertions. */
  readonly errors: string[] = [];
  /** Called when a secondary has taken over. */
  onTakeover: (claim: string, before: ReplicationStatus) => void = () => {};
  readonly #backend = new MemoryBackend();
  readonly #clock = new SimulatedClock();
  readonly #random: SeededRandom;
  readonly #server: ApiServer;
  #manager: { close(): Promise<void> } | undefined;
  #requests = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed, "cluster");
    this.#server = testServer({ backend: this.#backend, clock: this.#clock, random: this.#random });
    const client = createClient({
      transport: (request) => {
        this.#requests++;
        return this.#server.handler({ ...request, user });
      },
      userAgent: "kube-controller-manager",
    });
    const post: ApiClient["post"] = async (resource, namespace, name, subresource, body, options) =>
      resource.plural === nodes.plural
        ? (this.node(name).handle(subresource.split("/").at(-1)!, body as unknown as FakeRequest) as never)
        : client.post(resource, namespace, name, subresource, body, options);
    this.client = { ...client, post };
  }

  async start(): Promise<this> {
    const handler = async () => json(200, { id: datastoreId });
    this.#server.addRoute({ path: datastoreIdPath, methods: ["GET"], access: "rbac", handler });
    await this.#server.ready();
    // The nodes may act on any write of the leader before its next one.
    const update: ApiClient["update"] = async (resource, object, options) => {
      const updated = await this.client.update(resource, object, options);
      if (resource.plural === replicatedVolumes.plural && this.#random.chance(0.5)) await this.#runCopies();
      return updated;
    };
    this.#manager = startManager({
      client: { ...this.client, update },
      onLeadership: (callback) => this.#backend.onLeadership(callback),
      clock: this.#clock,
      random: this.#random,
      logger: { ...silentLogger, error: (...args) => void this.errors.push(JSON.stringify(args)) },
      nodeName: "leader",
      clusterCidr: "10.32.0.0/12",
      serviceCidr: "10.96.0.0/16",
      trust: { rootCa: () => "" },
      moreControllers: storageControllers(leaderHooks),
    });
    for (const [index, { name }] of this.nodes.entries()) {
      const status = {
        addresses: [{ type: "InternalIP", address: `192.0.2.${index + 1}` }],
        daemonEndpoints: { kubeletEndpoint: { Port: 10250 } },
        allocatable: { pods: "100", cpu: "1", memory: "1Gi" },
      };
      const labels = { "kubernetes.io/hostname": name };
      await this.client.create(nodes, { metadata: { name, labels }, status });
      await this.setPower(name, true);
    }
    await updateEnabledAddons(this.client, () => new Set(["storage", "replicated-storage"]));
    await this.tick();
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const each of [this.#manager, this.#server, this.#backend]) await each?.close();
  }

  node(name: string): FakeNode {
    return this.nodes.find((each) => each.name === name)!;
  }

  async list<T extends KubeObject>(resource: Resource<T>): Promise<T[]> {
    return (await this.client.list<T>(resource)).items;
  }

  async setPower(name: string, isUp: boolean): Promise<void> {
    this.node(name).isUp = isUp;
    const now = timestamp(this.#clock.nowMs());
    const times = { lastHeartbeatTime: now, lastTransitionTime: now };
    const status = { conditions: [{ type: "Ready", status: isUp ? "True" : "False", ...times }] };
    await this.client.patch(nodes, undefined, name, "strategic", { status }, { subresource: "status" });
  }

  /** Runs the controllers for a few seconds, and then the nodes. Resolves with whether a node changed anything. */
  async tick(): Promise<boolean> {
    const spec = { renewTime: new Date(this.#clock.nowMs()).toISOString().replace("Z", "000Z") };
    for (const { name } of this.nodes.filter(({ isUp }) => isUp)) {
      const lease = { apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata: { name }, spec };
      await this.client.patch(leases, "kube-node-lease", name, "apply", lease, { fieldManager: "test" });
    }
    await this.#clock.runUntil(this.#clock.monotonicMs() + tickMs, () => this.#requests);
    return [await this.#runKubelets(), await this.#runCopies()].includes(true);
  }

  /** The pods of a node that is down are deleted, as fencing would do. */
  async #runKubelets(): Promise<boolean> {
    const volumes = await this.list(replicatedVolumes);
    let hasChanged = false;
    for (const pod of (await this.list(pods)).filter(({ spec }) => spec.nodeName)) {
      const { namespace, name } = pod.metadata;
      const { nodeName = "" } = pod.spec;
      const canStart = volumes
        .filter((each) => uses(pod, each))
        .every((each) => (isShared(each) ? this.#isExported(each) : each.status?.primary === nodeName));
      if (isDeleted(pod) || !this.node(nodeName).isUp)
        await this.client
          .delete(pods, namespace, name, { gracePeriodSeconds: 0 })
          .catch(ignoreReasons("NotFound"));
      else if (canStart && pod.status.phase === "Pending") {
        const status = { phase: "Running", conditions: [{ type: "Ready", status: "True" }] };
        await this.client
          .patch(pods, namespace, name, "strategic", { status }, { subresource: "status" })
          .catch(ignoreReasons("NotFound"));
      } else continue;
      hasChanged = true;
    }
    return hasChanged;
  }

  /** Lets the nodes run the replication protocol until they rest. */
  async #runCopies(): Promise<boolean> {
    const running = (await this.list(pods)).filter(({ status }) => status.phase === "Running");
    let hasChanged = false;
    for (const volume of await this.list(replicatedVolumes)) {
      let { status } = volume;
      if (status === undefined) continue;
      for (const node of this.nodes.filter(({ isUp }) => isUp)) {
        const hasUsers = isShared(volume)
          ? this.#isExported(volume)
          : running.some((pod) => pod.spec.nodeName === node.name && uses(pod, volume));
        node.report = { inUse: status.primary === node.name && hasUsers };
        status = node.advance(keyOf(volume), status, datastoreId, (peer) => this.node(peer).isUp);
      }
      if (isDeepStrictEqual(status, volume.status)) continue;
      hasChanged = true;
      const updated = await this.client
        .update(replicatedVolumes, { ...volume, status }, { subresource: "status" })
        .catch(ignoreReasons("Conflict"));
      if (updated && status.primary !== volume.status!.primary)
        this.onTakeover(volume.spec.claim, volume.status!);
    }
    return hasChanged;
  }

  #isExported({ spec, status }: ReplicatedVolume): boolean {
    return spec.export !== undefined && spec.export.suspendedOn !== status?.primary;
  }
}

export function uses(pod: Pod, { spec }: ReplicatedVolume): boolean {
  return [...claimKeysOfPod(pod)].includes(spec.claim);
}

export function isShared({ spec }: ReplicatedVolume): boolean {
  return spec.claim.endsWith(`/${sharedClaim}`);
}
