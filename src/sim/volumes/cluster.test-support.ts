/**
 * The real API server, controllers, undo journal and volume stores under a simulated clock. Pods never run. The code
 * under test is the data guard, which keeps `trivet rollback`, `undelete` and `restore` from deleting volume data.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { updateEnabledAddons } from "#addons/manager/state.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import type { KeyValue } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { Clock } from "#lib/base/ports.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { removeDataDirectory, withDataDirectory } from "#ops/reset/data-directory.ts";
import { buildUndoPlan } from "#ops/undo/request.ts";
import type { UndoFlags, Verb } from "#ops/undo/request.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import { StorageCallHandler } from "#storage/local/node/call-handler.ts";
import { FakeQuotas } from "#storage/local/node/fakes.test-support.ts";
import { VolumeStore } from "#storage/local/node/store.ts";
import { driverName } from "#storage/local/plan/calls.ts";
import { storageControllers } from "#storage/local/plan/controllers.ts";
import { executePlan } from "#ops/undo/execute.ts";
import { readJournal } from "#ops/undo/journal/read.ts";
import { Recorder } from "#ops/undo/journal/recorder.ts";
import { parseObject } from "#ops/undo/journal/record.ts";
import { policyKeyOf } from "#ops/undo/plan/data-graph.ts";
import { isTracked } from "#ops/undo/plan/tracked.ts";
import { dryRunPlan } from "#ops/undo/dry-run.ts";
import { retainRestoredData } from "#ops/undo/restored-data.ts";
import { gatherPlanInputs } from "#ops/undo/plan-inputs.ts";
import { withVolumeData } from "#ops/undo/volume-trash.ts";
import { localVolumeTrash } from "#storage/local/trash.ts";
import { leaderHooks } from "#storage/replication/plan/hooks.ts";
import { leases, nodes, storageClasses } from "#kube/kinds/resources.ts";
import { SimulatedClock } from "../control-plane/simulated-clock.ts";
import { SeededRandom } from "../seeded-random.ts";

/** A deliberate fault: undo or restore bypasses the data guard, or the node never takes a volume out of the trash. */
export type Unguarded = "undo" | "restore" | "trash";

export const className = "immediate";
const user = { name: "admin", groups: ["system:masters"] };
const settleMs = 2000;
/** Flushing and copying are skipped, so snapshots start empty. */
const tools = { has: () => true, run: async () => "" };

interface ControlPlane {
  backend: MemoryBackend;
  server: ApiServer;
  recorder: Recorder;
  /** The directory of the undo journal. */
  directory: string;
  manager?: { close(): Promise<void> };
}

export class VolumeCluster {
  readonly client: ApiClient;
  readonly store: VolumeStore;
  /** What the controllers have logged as internal errors, which includes failed assertions. */
  readonly errors: string[] = [];
  nodeName = "a";
  /** Runs once, between the next undo command's plan and its execution. */
  beforeExecution: (() => Promise<unknown>) | undefined;
  readonly #directory = mkdtempSync(join(tmpdir(), "trivet-volumes-"));
  readonly #dataDir = join(this.#directory, "node");
  readonly #clock = new SimulatedClock();
  readonly #random: SeededRandom;
  readonly #unguarded: Unguarded | undefined;
  #plane!: ControlPlane;
  #requests = 0;
  #nodeAheadMs = 0;
  /** Pending calls to the node. `settle` runs them one by one, so that disk speed cannot change their order. */
  readonly #calls: (() => Promise<void>)[] = [];

  constructor(seed: number, unguarded?: Unguarded) {
    this.#random = new SeededRandom(seed, "cluster");
    this.#unguarded = unguarded;
    const directory = join(this.#dataDir, "storage");
    const clock: Clock = {
      nowMs: () => this.#clock.nowMs(),
      monotonicMs: () => this.#clock.monotonicMs() + this.#nodeAheadMs,
      setTimer: (delayMs, callback) => this.#clock.setTimer(delayMs, callback),
    };
    this.store = new VolumeStore({ directory, clock, logger: silentLogger, tools, quotas: new FakeQuotas() });
    this.client = this.#clientWith((call) => call());
  }

  async start(): Promise<this> {
    await this.#boot(new MemoryBackend());
    // The trash would hide a deletion that should not have happened.
    await writeSetting(this.client, clusterSettings.volumeTrash, "off");
    await updateEnabledAddons(this.client, () => new Set(["storage"]));
    await this.client.create(storageClasses, { metadata: { name: className }, provisioner: driverName });
    await this.#join();
    await this.settle();
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stop();
    rmSync(this.#directory, { recursive: true });
  }

  /** Lets the controllers work for a fixed span of simulated time. */
  async settle(): Promise<void> {
    const spec = { renewTime: new Date(this.#clock.nowMs()).toISOString().replace("Z", "000Z") };
    const lease = {
      apiVersion: "coordination.k8s.io/v1",
      kind: "Lease",
      metadata: { name: this.nodeName },
      spec,
    };
    await this.client.patch(leases, "kube-node-lease", this.nodeName, "apply", lease, {
      fieldManager: "test",
    });
    do {
      for (const call of this.#calls.splice(0)) await call();
      await this.#clock.runUntil(this.#clock.monotonicMs() + settleMs, () => this.#requests);
    } while (this.#calls.length > 0);
  }

  async list<T extends KubeObject>(resource: Resource<T>): Promise<T[]> {
    return (await this.client.list<T>(resource)).items;
  }

  revision(): Promise<number> {
    return this.#plane.backend.readRevision();
  }

  async setReady(isReady: boolean): Promise<void> {
    const condition = {
      type: "Ready",
      status: isReady ? "True" : "False",
      lastHeartbeatTime: timestamp(this.#clock.nowMs()),
    };
    const status = { daemonEndpoints: { kubeletEndpoint: { Port: 10250 } }, conditions: [condition] };
    await this.client.patch(nodes, undefined, this.nodeName, "merge", { status }, { subresource: "status" });
  }

  async enableTrash(): Promise<void> {
    await writeSetting(this.client, clusterSettings.volumeTrash, "24h");
    await this.settle();
  }

  /** Lets a day pass on the node. */
  async expireTrash(): Promise<void> {
    this.#nodeAheadMs += 86_400_000;
    await this.store.trash.sweep();
  }

  /** Simulates `reset --keep-volumes`, `remove-node` and `join`. */
  async rejoin(name: string): Promise<void> {
    await removeDataDirectory(this.#dataDir, { keepVolumes: true });
    await this.client.deleteCollection(nodes);
    await this.settle();
    this.nodeName = name;
    await this.#join();
  }

  async backup(): Promise<KeyValue[]> {
    return (await this.#plane.backend.range({ key: "/", end: "\0" })).kvs;
  }

  /** On a new host, the reclaim policies of the replaced cluster are unknown. */
  async restore(backup: readonly KeyValue[], isNewMachine: boolean): Promise<void> {
    const currentPolicies = isNewMachine ? [] : objectsOf(await this.backup()).map(policyKeyOf);
    await this.#stop();
    const backend = new MemoryBackend();
    for (const { key, value } of backup)
      await backend.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] });
    if (this.#unguarded !== "restore") await retainRestoredData(backend, currentPolicies);
    await this.#boot(backend);
    if ((await this.list(nodes))[0]?.metadata.name === this.nodeName) await this.setReady(true);
    else await this.rejoin(this.nodeName);
  }

  /** Runs an undo command and returns the notes of its plan. */
  async undo(
    line: string,
    overrides: Partial<UndoFlags> = {},
    backup?: readonly KeyValue[],
  ): Promise<string> {
    const [verb, ...words] = line.split(" ");
    const flags: UndoFlags = { dataDir: "", timeout: 0, format: "pretty", allNamespaces: true, ...overrides };
    await this.#plane.recorder.catchUp();
    const journal = (await readJournal(this.#plane.directory))!;
    const objects = backup && objectsOf(backup).filter(isTracked);
    const past = objects ? { backup: objects, timeMs: 0 } : { journal, readNewChanges: async () => [] };
    const found = await gatherPlanInputs(this.client, past, words, flags);
    const trash = localVolumeTrash(this.client);
    const plan = buildUndoPlan(verb as Verb, flags, past, found, journal.end);
    const planned = await withVolumeData(trash, found.timeline, plan.steps);
    const steps =
      this.#unguarded === "undo"
        ? planned.map((step) => ({ ...step, retain: [] }))
        : await dryRunPlan(found, planned, flags.force === true);
    const clock: Clock = {
      nowMs: () => this.#clock.nowMs(),
      monotonicMs: () => this.#clock.monotonicMs(),
      setTimer: (_, resume) => {
        void this.settle().then(resume);
        return { cancel() {} };
      },
    };
    await this.beforeExecution?.();
    this.beforeExecution = undefined;
    await executePlan({ ...found, trash, clock, timeoutMs: 2 * settleMs, note() {}, onWait() {} }, steps);
    await this.settle();
    return steps.flatMap(({ notes }) => notes).join("\n");
  }

  async #join(): Promise<void> {
    await withDataDirectory(this.#dataDir, async () => mkdirSync(join(this.#dataDir, "agent")));
    await this.store.start();
    await this.client.create(nodes, { metadata: { name: this.nodeName } });
    await this.setReady(true);
  }

  async #boot(backend: MemoryBackend): Promise<void> {
    const [clock, random] = [this.#clock, this.#random];
    const server = testServer({ backend, clock, random });
    await server.ready();
    const directory = mkdtempSync(join(this.#directory, "undo"));
    const recorder = new Recorder({ backend, directory, clock: systemClock, logger: silentLogger });
    await recorder.catchUp();
    this.#plane = { backend, server, recorder, directory };
    this.#plane.manager = startManager({
      client: this.#clientWith(
        (call) => new Promise((resolve, reject) => this.#calls.push(() => call().then(resolve, reject))),
      ),
      onLeadership: (callback) => backend.onLeadership(callback),
      clock,
      random,
      logger: { ...silentLogger, error: (...args) => void this.errors.push(JSON.stringify(args)) },
      nodeName: "leader",
      clusterCidr: "10.32.0.0/12",
      serviceCidr: "10.96.0.0/16",
      trust: { rootCa: () => "" },
      moreControllers: storageControllers(leaderHooks),
    });
  }

  async #stop(): Promise<void> {
    const { manager, recorder, server, backend } = this.#plane;
    for (const each of [manager, recorder, server, backend]) await each?.close();
    this.#calls.length = 0;
  }

  #clientWith(schedule: (call: () => Promise<unknown>) => Promise<unknown>): ApiClient {
    const client = createClient({
      transport: (request) => {
        this.#requests++;
        return this.#plane.server.handler({ ...request, user });
      },
      userAgent: "kube-controller-manager",
    });
    const post: ApiClient["post"] = async (resource, namespace, name, subresource, body, options) => {
      if (resource.plural !== "nodes")
        return client.post(resource, namespace, name, subresource, body, options);
      if (name !== this.nodeName) throw new StatusError("ServiceUnavailable", `no route to ${name}`);
      const call = subresource.split("/").at(-1)!;
      // The real free space differs between runs.
      if (call === "room") return { state: "done", result: 2 ** 30 } as never;
      if (call === "untrash" && this.#unguarded === "trash") return { state: "done", result: null } as never;
      return (await schedule(() =>
        new StorageCallHandler(this.store, this.#clock).handle(call, body),
      )) as never;
    };
    return { ...client, post };
  }
}

function objectsOf(backup: readonly KeyValue[]): KubeObject[] {
  return backup.flatMap(({ value }) => parseObject(value) ?? []);
}
