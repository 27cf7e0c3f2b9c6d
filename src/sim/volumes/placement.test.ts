/**
 * Checks which copy serves a replicated volume, while pods restart, nodes fail and copies become corrupt at random.
 * Pods, NFS servers, snapshots and backups all read the primary's copy, so the checks are on each change of the primary.
 * `VOLUME_SEEDS=200` runs more seeds.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ignoreReasons } from "#lib/base/errors.ts";
import { differenceOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume, ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import {
  deployments,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  statefulSets,
} from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { keyOf, splitKey } from "#control-plane/controllers/controller.ts";
import { isReachable } from "#control-plane/scheduler/volume-demand.ts";
import { handleOf } from "#storage/local/plan/objects.ts";
import { isComparable, newComparison } from "#storage/replication/comparison/state.ts";
import { replicatedVolumes } from "#storage/replication/plan/resources.ts";
import { SeededRandom } from "../seeded-random.ts";
import { isShared, ReplicatedCluster, sharedClaim, uses } from "./replicated-cluster.test-support.ts";

const seeds = Number(process.env["VOLUME_SEEDS"] ?? 3);
const operations = 60;
const maxTicks = 100;
const namespace = "default";
/** Each has one replica, so spreading is no reason to move. */
const workloads = [
  { name: "db", resource: statefulSets, claims: ["db-data", "db-log"] },
  { name: "web", resource: deployments, claims: ["web"] },
  { name: "files", resource: deployments, claims: [sharedClaim] },
];

type Volume = ReplicatedVolume & { status: ReplicationStatus };

for (let seed = 1; seed <= seeds; seed++)
  test(`seed ${seed}: a volume changes sides only for a reason, and never to a differing copy by choice`, async () => {
    await using cluster = await new ReplicatedCluster(seed).start();
    const scenario = new Scenario(cluster, seed);
    await scenario.deploy();
    for (let count = 0; count < operations; count++) {
      await scenario.step();
      const problems = [...scenario.violations, ...cluster.errors];
      assert.ok(problems.length === 0, [...problems, "after:", ...scenario.trace].join("\n"));
    }
  });

class Scenario {
  readonly trace: string[] = [];
  readonly violations: string[] = [];
  readonly #cluster: ReplicatedCluster;
  readonly #random: SeededRandom;
  readonly #cordoned = new Set<string>();
  /** The nodes that have been down or cordoned since the cluster was last at rest. */
  #unusable = new Set<string>();
  /** Those of them that have been down. */
  #failed = new Set<string>();
  /** The PVCs that have had a reason to move since then, such as a user's request. */
  #requested = new Set<string>();

  constructor(cluster: ReplicatedCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = new SeededRandom(seed, "scenario");
    cluster.onTakeover = (claim, status) => this.#checkTakeover(claim, status);
  }

  async deploy(): Promise<void> {
    const { client } = this.#cluster;
    for (const { name, resource, claims } of workloads) {
      for (const claim of claims) {
        const accessModes = [claim === sharedClaim ? "ReadWriteMany" : "ReadWriteOnce"];
        const spec = {
          accessModes,
          storageClassName: "replicated",
          resources: { requests: { storage: "8Mi" } },
        };
        await client.create(persistentVolumeClaims, { metadata: { namespace, name: claim }, spec });
      }
      const labels = { app: name };
      const template = { metadata: { labels }, spec: podSpec(claims, "10m") };
      await client.create(resource, {
        metadata: { namespace, name },
        spec: { selector: { matchLabels: labels }, template },
      });
    }
    while ((await this.#cluster.list(pods)).filter(isRunning).length < workloads.length) await this.#rest();
  }

  /** Runs one operation. The next one may follow before the cluster has reacted. */
  async step(): Promise<void> {
    const random = this.#random;
    const volumes = await this.#volumes();
    const differing = volumes.filter(({ status }) => differenceOf(status) !== undefined);
    const volume = random.pick([...volumes, ...differing])!;
    const node = random.pick([...volume.status.current, random.pick(this.#cluster.nodes)!.name])!;
    const all = this.#operationsOn(volume, node);
    const [name, run] = random.pick(Object.entries(all))!;
    this.trace.push(`${name} ${volume.spec.claim} [${volume.status.current.join()}] ${node}`);
    await run();
    if (random.chance(0.6)) await this.#rest();
    else if (random.chance(0.5)) await this.#cluster.tick();
  }

  #operationsOn(volume: Volume, node: string): Record<string, () => Promise<unknown>> {
    const [cluster, random] = [this.#cluster, this.#random];
    const { client } = cluster;
    const [id, claim] = [keyOf(volume), splitKey(volume.spec.claim).name];
    const workload = workloads.find(({ claims }) => claims.includes(claim))!;
    const patchStatus = (status: object) =>
      client.patch(replicatedVolumes, undefined, id, "merge", { status }, { subresource: "status" });
    const damage = (change: object) => {
      Object.assign(cluster.node(node).volumes.get(id) ?? {}, change);
      return patchStatus({ comparison: newComparison(volume.status, 0) });
    };
    const createPod = (name: string, nodeName: string, spec: object) =>
      client
        .create(pods, { metadata: { namespace, name }, spec: { ...spec, nodeName } })
        .catch(ignoreReasons("AlreadyExists"));
    const cordon = (name: string, unschedulable: boolean) => {
      if (unschedulable) for (const set of [this.#cordoned, this.#unusable]) set.add(name);
      else this.#cordoned.delete(name);
      return client.patch(nodes, undefined, name, "merge", { spec: { unschedulable } });
    };
    const repair = async () => {
      for (const { name } of cluster.nodes)
        await cluster.setPower(name, true).then(() => cordon(name, false));
    };
    const scale = (replicas: number) =>
      client.patch(workload.resource, namespace, workload.name, "merge", { spec: { replicas } });
    const restart = () => this.#deletePods((pod) => uses(pod, volume));
    return {
      restart,
      scale: () => scale(random.integer(2)),
      restartUnderLoad: async () => {
        await this.#deletePods((pod) => keyOf(pod).includes("load"));
        await createPod(`load-${node}`, node, podSpec([], "800m"));
        await restart();
      },
      mountOnSecondary: async () => {
        const [, secondary] = volume.status.current;
        if (secondary === undefined) return;
        for (const each of workload.claims) this.#requested.add(`${namespace}/${each}`);
        await scale(0);
        await cluster.tick();
        await createPod(`visitor-${claim}`, secondary, podSpec([claim], "10m"));
        await cluster.tick();
        await scale(1);
      },
      move: () => {
        this.#requested.add(volume.spec.claim);
        return client.patch(replicatedVolumes, undefined, id, "merge", { spec: { moveFrom: node } });
      },
      corrupt: () => damage({ corruptBlock: 7 }),
      breakSector: () => damage(random.chance(0.5) ? { readError: "EIO" } : { corruptBlock: 7 }),
      resolve: async () => {
        if (differenceOf(volume.status) === undefined || !isComparable(volume.status)) return;
        await patchStatus({
          secondary: null,
          desiredPrimary: null,
          comparison: newComparison(volume.status, 0),
        });
      },
      promote: async () => {
        if (differenceOf(volume.status) === undefined || !isComparable(volume.status)) return;
        this.#requested.add(volume.spec.claim);
        await patchStatus({ switchEpoch: volume.status.epoch });
      },
      drain: async () => {
        await repair();
        await cordon(node, true);
        await this.#deletePods((pod) => pod.spec.nodeName === node);
      },
      powerOff: async () => {
        await repair();
        for (const set of [this.#failed, this.#unusable]) set.add(node);
        await cluster.setPower(node, false);
      },
      repair,
    };
  }

  #checkTakeover(claim: string, status: ReplicationStatus): void {
    this.trace.push(`  ${claim} leaves ${status.primary}`);
    // The volumes of one pod follow each other.
    for (const sibling of siblingsOf(claim)) this.#requested.add(sibling);
    // A cordon is no reason to serve a copy that differs.
    if (isPrimaryTrusted(status) && !this.#failed.has(status.primary))
      return void this.violations.push(
        `${claim} left the working node ${status.primary} for a copy that differs`,
      );
    // A pod may have been scheduled to the node just as it returned, and takes the volume back.
    if (this.#unusable.has(status.primary)) return void this.#requested.add(claim);
    if (!this.#requested.has(claim))
      this.violations.push(`${claim} left the usable node ${status.primary} without a reason`);
  }

  /** Waits until nothing changes. Pods that bypass the scheduler stay until then. */
  async #rest(): Promise<void> {
    const cluster = this.#cluster;
    for (let ticks = 0, quiet = 0; quiet < 2; ticks++) {
      assert.ok(ticks < maxTicks, ["the cluster does not come to rest:", ...this.trace].join("\n"));
      const hasChanged = await cluster.tick();
      const isComparing = (await this.#volumes()).some(
        ({ status }) => status?.comparison && status.phase === "Healthy",
      );
      const isBusy =
        hasChanged || isComparing || (await this.#deletePods((pod) => keyOf(pod).includes("visitor")));
      quiet = isBusy ? 0 : quiet + 1;
    }
    const volumes = await this.#volumes();
    const down = cluster.nodes.filter(({ isUp }) => !isUp).map(({ name }) => name);
    this.#unusable = new Set([...this.#cordoned, ...down]);
    this.#failed = new Set(down);
    const isSplit = ({ spec, status }: Volume): boolean =>
      volumes.some(
        (each) => siblingsOf(spec.claim).includes(each.spec.claim) && each.status.primary !== status.primary,
      );
    const moving = volumes.filter(
      (each) => each.spec.moveFrom !== undefined || isChosen(each.status) || isSplit(each),
    );
    this.#requested = new Set(moving.map(({ spec }) => spec.claim));
    await this.#checkAtRest(volumes);
  }

  async #checkAtRest(volumes: Volume[]): Promise<void> {
    const cluster = this.#cluster;
    const allNodes = await cluster.list(nodes);
    for (const persistentVolume of await cluster.list(persistentVolumes)) {
      const volume = volumes.find((each) => keyOf(each) === keyOf(persistentVolume))!;
      const { claim } = volume.spec;
      if (handleOf(persistentVolume)?.node !== volume.status.primary)
        this.violations.push(`a backup would not read ${claim} on its primary`);
      for (const node of allNodes)
        if (isReachable(persistentVolume, { node }) !== this.#mayUse(volume, keyOf(node)))
          this.violations.push(`the node affinity of ${claim} is wrong about ${keyOf(node)}`);
    }
    for (const pod of (await cluster.list(pods)).filter((each) => !isRunning(each))) {
      const needed = volumes.filter((each) => uses(pod, each));
      // A copy that the administrator has discarded does not take over.
      if (needed.some(({ status }) => status.secondary === undefined)) continue;
      const node = cluster.nodes.find(
        ({ name }) => !this.#unusable.has(name) && needed.every((each) => this.#mayUse(each, name)),
      );
      if (node !== undefined) this.violations.push(`pod ${keyOf(pod)} waits, but could run on ${node.name}`);
    }
  }

  #mayUse(volume: Volume, node: string): boolean {
    const { primary, current } = volume.status;
    const isPinned = isPrimaryTrusted(volume.status) && !this.#failed.has(primary);
    return isShared(volume) || (isPinned ? node === primary : current.includes(node));
  }

  async #volumes(): Promise<Volume[]> {
    return (await this.#cluster.list(replicatedVolumes)) as Volume[];
  }

  /** Resolves with whether there were any. */
  async #deletePods(isSelected: (pod: Pod) => boolean): Promise<boolean> {
    const selected = (await this.#cluster.list(pods)).filter(isSelected);
    for (const { metadata } of selected)
      await this.#cluster.client.delete(pods, namespace, metadata.name).catch(ignoreReasons("NotFound"));
    return selected.length > 0;
  }
}

/** A comparison has found a fault, and nothing says that it is in the primary's copy. */
function isPrimaryTrusted(status: ReplicationStatus): boolean {
  return differenceOf(status) !== undefined && status.unreadableOn !== status.primary && !isChosen(status);
}

function isChosen({ switchEpoch, epoch }: ReplicationStatus): boolean {
  return switchEpoch === epoch;
}

/** Returns the other PVCs of the same workload. */
function siblingsOf(claim: string): string[] {
  const groups = workloads.map(({ claims }) => claims.map((name) => `${namespace}/${name}`));
  return groups.find((group) => group.includes(claim))!.filter((each) => each !== claim);
}

function isRunning({ status }: Pod): boolean {
  return status.phase === "Running";
}

function podSpec(claims: readonly string[], cpu: string): object {
  return {
    containers: [{ name: "main", image: "main", resources: { requests: { cpu } } }],
    volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
  };
}
