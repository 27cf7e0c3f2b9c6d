/**
 * Performs random volume operations and records which data they request to delete, independently of the data guard's
 * model. The code under test is the data guard, which keeps `trivet rollback`, `undelete` and `restore` from deleting
 * volume data.
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KeyValue } from "#lib/backend/backend.ts";
import { takeInventory } from "#storage/local/inventory.ts";
import { adoptOrphan, removeOrphan } from "#storage/local/orphans.ts";
import { formatHandle } from "#storage/local/plan/calls.ts";
import { handleOf, isDeleted } from "#storage/local/plan/objects.ts";
import { snapshotContents, snapshots } from "#storage/local/plan/snapshot-api.ts";
import { snapshotHandleOf } from "#storage/local/plan/snapshot-contents.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import {
  configMaps,
  deployments,
  namespaces,
  persistentVolumeClaims as claims,
  persistentVolumes,
  statefulSets,
} from "#kube/kinds/resources.ts";
import { SeededRandom } from "../seeded-random.ts";
import type { VolumeCluster } from "./cluster.test-support.ts";
import { claim, deployment, namespace, snapshot, statefulSet } from "./manifests.test-support.ts";

/** An undo command may find nothing to do, or time out while the node is down. */
const expectedUndoError = /^no (object|deleted object) |^found no change |is still being deleted/;

export class RandomUser {
  readonly trace: string[] = [];
  readonly #cluster: VolumeCluster;
  readonly #random: SeededRandom;
  /** The path of a marker file in each volume and snapshot, by ID. */
  readonly #files = new Map<string, string>();
  readonly #deletable = new Set<string>();
  readonly #retained = new Set<string>();
  readonly #backups: KeyValue[][] = [];
  #revisions: number[] = [];

  constructor(cluster: VolumeCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = new SeededRandom(seed, "user");
  }

  /** Performs one operation. Resolves with the ids of the data that has been deleted without a request. */
  async step(): Promise<string[]> {
    const cluster = this.#cluster;
    this.#revisions.push(await cluster.revision());
    if (this.#random.chance(0.5)) this.#backups.push(await cluster.backup());
    const weighted: [number, () => Promise<void>][] = [
      [this.#files.size < 3 ? 20 : 3, () => this.#create()],
      [3, () => this.#delete()],
      [2, () => this.#scale()],
      [4, () => this.#setPolicy()],
      [5, () => this.#undo()],
      [1, () => this.#restore()],
      [2, () => this.#injectNodeEvent()],
      [2, () => this.#resolveOrphan()],
      [this.#trashedIds().length > 0 ? 3 : 0, () => this.#expireTrash()],
    ];
    await this.#random.pick(
      weighted.flatMap(([weight, operation]) => Array.from({ length: weight }, () => operation)),
    )!();
    await cluster.settle();
    const gone = [...this.#files].filter(([, file]) => !existsSync(file)).map(([id]) => id);
    for (const id of gone) this.#files.delete(id);
    for (const { id, location } of await cluster.store.list())
      writeFileSync(this.#files.getOrInsert(id, join(location, "file")), id);
    return gone.filter((id) => !this.#deletable.has(id));
  }

  async #create(): Promise<void> {
    const { client } = this.#cluster;
    const existing = (await this.#cluster.list(namespaces)).find(
      ({ metadata }) => metadata.name === namespace,
    );
    if (existing === undefined) await client.create(namespaces, { metadata: { name: namespace } });
    else if (isDeleted(existing)) return;
    await this.#cluster.settle();
    const name = this.#newName();
    const source = this.#random.pick(await this.#cluster.list(claims))?.metadata.name;
    const creations = {
      claim: () => client.create(claims, claim(name)),
      ownedClaim: async () =>
        client.create(
          claims,
          claim(name, await client.create(configMaps, { metadata: { namespace, name } })),
        ),
      statefulSet: () => client.create(statefulSets, statefulSet(name)),
      deployment: () => client.create(deployments, deployment(name)),
      ...(source && { snapshot: () => client.create(snapshots, snapshot(name, source)) }),
    };
    const [kind, create] = this.#random.pick(Object.entries(creations))!;
    this.trace.push(`create ${kind} ${name}`);
    await create();
  }

  async #delete(): Promise<void> {
    const resource = this.#random.pick<Resource>([
      claims,
      claims,
      claims,
      snapshots,
      statefulSets,
      persistentVolumes,
      namespaces,
    ])!;
    const candidates = (await this.#cluster.list(resource)).filter(
      ({ metadata }) => resource !== namespaces || metadata.name === namespace,
    );
    const { name, namespace: objectNamespace } = this.#random.pick(candidates)?.metadata ?? {};
    if (name === undefined) return;
    this.trace.push(`delete ${resource.kind} ${name}`);
    await this.#requestDeletion(resource === namespaces ? "" : name);
    await this.#cluster.client.delete(resource, objectNamespace, name);
  }

  async #scale(): Promise<void> {
    const resource = this.#random.pick<Resource>([statefulSets, deployments])!;
    const workload = this.#random.pick(await this.#cluster.list(resource));
    if (workload === undefined) return;
    const [name, replicas] = [workload.metadata.name!, this.#random.integer(4)];
    this.trace.push(`scale ${name} to ${replicas}`);
    if (replicas < (workload["spec"] as { replicas: number }).replicas) await this.#requestDeletion(name);
    await this.#cluster.client.patch(resource, namespace, name, "merge", { spec: { replicas } });
  }

  async #setPolicy(): Promise<void> {
    const holder = this.#random.pick(await this.#holders());
    if (holder === undefined) return;
    const { resource, name, id, field, isInUse } = holder;
    const policy = this.#random.chance(0.8) ? "Retain" : "Delete";
    this.trace.push(`set ${id} of ${holder.owner} to ${policy}`);
    if (policy === "Retain") {
      this.#retained.add(id);
      this.#deletable.delete(id);
    } else {
      this.#retained.delete(id);
      if (!isInUse) this.#deletable.add(id);
    }
    await this.#cluster.client.patch<KubeObject>(resource, undefined, name, "merge", {
      spec: { [field]: policy },
    });
  }

  async #undo(): Promise<void> {
    const random = this.#random;
    const line = `${random.pick(["rollback", "rollback", "undelete"])} ${random.pick(["all", "all", "pv", "pvc", "sts,deploy"])}`;
    const backup = random.chance(0.2) ? random.pick(this.#backups) : undefined;
    const moment = random.chance(0.8) && {
      to: String(random.pick(this.#revisions)),
      prune: random.chance(0.5),
    };
    const flags = { ...moment, force: random.chance(0.5) };
    this.trace.push(`${line} ${JSON.stringify(flags)}${backup ? " from a backup" : ""}`);
    const trashed = this.#trashedIds();
    await this.#cluster.undo(line, flags, backup).catch((error: Error) => {
      if (!expectedUndoError.test(error.message)) throw error;
    });
    // Data that has a PersistentVolume again needs a new request.
    for (const { id } of await this.#holders()) if (trashed.includes(id)) this.#deletable.delete(id);
  }

  async #restore(): Promise<void> {
    const backup = this.#random.pick(this.#backups.slice(-5));
    if (backup === undefined) return;
    const isNewMachine = this.#random.chance(0.3);
    this.trace.push(
      `restore backup ${this.#backups.indexOf(backup)}${isNewMachine ? " on a new machine" : ""}`,
    );
    const trashed = new Set(this.#trashedIds()).intersection(this.#deletable);
    this.#deletable.clear();
    this.#revisions = [];
    await this.#cluster.restore(backup, isNewMachine);
    // A deletion stands, unless the restored datastore uses the volume on this node.
    const used = (await this.#cluster.list(persistentVolumes))
      .filter((each) => !isDeleted(each) && handleOf(each)!.node === this.#cluster.nodeName)
      .map((each) => handleOf(each)!.id);
    for (const id of trashed.difference(new Set(used))) this.#deletable.add(id);
  }

  async #expireTrash(): Promise<void> {
    this.trace.push("the trash expires");
    await this.#cluster.expireTrash();
  }

  #trashedIds(): string[] {
    return [...this.#files.keys()].filter((id) => this.#cluster.store.trash.has(id));
  }

  async #injectNodeEvent(): Promise<void> {
    const event = this.#random.pick(["fails", "fails", "recovers", "rejoins", "is renamed"]);
    this.trace.push(`node ${event}`);
    if (event === "fails" || event === "recovers") await this.#cluster.setReady(event === "recovers");
    else await this.#cluster.rejoin(event === "rejoins" ? this.#cluster.nodeName : this.#newName());
  }

  async #resolveOrphan(): Promise<void> {
    const { client } = this.#cluster;
    const { entries } = await takeInventory(client);
    const orphan = this.#random.pick(
      entries.filter(({ state }) => state === "orphaned" || state === "moved"),
    );
    if (orphan === undefined) return;
    const { id, state } = orphan;
    const isRemoved = state === "orphaned" && this.#random.chance(0.3);
    this.trace.push(`${isRemoved ? "remove" : "adopt"} ${state} ${id}`);
    if (isRemoved) {
      this.#deletable.add(id);
      return removeOrphan(client, formatHandle(orphan));
    }
    await adoptOrphan(
      client,
      formatHandle(orphan),
      state === "moved" ? undefined : `default/${this.#newName()}`,
    );
    this.#deletable.delete(id);
  }

  /** Marks the data of a workload as deletable. The name of every PVC and snapshot contains its workload's name. */
  async #requestDeletion(name: string): Promise<void> {
    for (const { id, owner } of await this.#holders())
      if (owner.includes(name) && !this.#retained.has(id)) this.#deletable.add(id);
  }

  async #holders() {
    const users = [...(await this.#cluster.list(claims)), ...(await this.#cluster.list(snapshots))];
    const describe = ({ name = "", uid }: { name?: string; uid?: string } = {}) => ({
      owner: name,
      isInUse: users.some((each) => each.metadata.uid === uid && !isDeleted(each)),
    });
    const volumes = (await this.#cluster.list(persistentVolumes)).map((each) => ({
      resource: persistentVolumes,
      name: each.metadata.name,
      id: handleOf(each)!.id,
      field: "persistentVolumeReclaimPolicy",
      ...describe(each.spec.claimRef),
    }));
    const contents = (await this.#cluster.list(snapshotContents)).map((each) => ({
      resource: snapshotContents,
      name: each.metadata.name!,
      id: snapshotHandleOf(each)!.id,
      field: "deletionPolicy",
      ...describe(each.spec.volumeSnapshotRef),
    }));
    return [...volumes, ...contents];
  }

  #newName(): string {
    return `o${this.trace.length}o`;
  }
}
