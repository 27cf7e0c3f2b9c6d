/** Observes the replicated volume of a PVC in a cluster of guests. */
import assert from "node:assert/strict";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { localClassFields } from "#storage/local/plan/setup.ts";
import type { GuestCluster } from "../../guests/cluster.ts";
import type { Guest } from "../../guests/guest.ts";
import { pollingFor } from "../../guests/ledger.ts";
import { waitFor } from "../../harness/harness.ts";

export const volumesPath = "/apis/storage.trivet.dev/v1/replicatedvolumes";

export interface Pair {
  primary: Guest;
  secondary: Guest;
}

export async function enableReplication(cluster: GuestCluster): Promise<void> {
  await cluster.guest("n1").must("trivet enable replicated-storage");
  await waitFor("the StorageClass", () => cluster.get("/apis/storage.k8s.io/v1/storageclasses/replicated"));
}

/** All PVCs of replicated classes must have been deleted. */
export async function disableReplication(cluster: GuestCluster): Promise<void> {
  for (const guest of cluster.guests)
    await waitFor(`${guest.name} to remove its copies`, () => guest.must("! grep cs: /proc/drbd"));
  await waitFor("the PVs to be deleted", async () => {
    const { items } = await cluster.get<{ items: { spec: { storageClassName?: string } }[] }>(
      "/api/v1/persistentvolumes",
    );
    return items.every(({ spec }) => !spec.storageClassName?.startsWith("replicated"));
  });
  await cluster.guest("n1").must("trivet disable replicated-storage");
}

/** Creates a replicated StorageClass with further parameters, and returns its name. */
export async function replicatedClass(
  cluster: GuestCluster,
  parameters: Record<string, string> = {},
): Promise<string> {
  const name = ["replicated", ...Object.entries(parameters).flat()].join("-").toLowerCase();
  if (name === "replicated") return name;
  await cluster.apply({
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: { name },
    ...localClassFields,
    parameters: { replicas: "2", ...parameters },
  });
  return name;
}

/** One volume, or several volumes of one pod, which share their nodes. */
export class ObservedVolume {
  /** The path of a copy of the first volume, on each node that has one. */
  readonly image: string;
  readonly #cluster: GuestCluster;
  readonly #names: readonly string[];

  private constructor(cluster: GuestCluster, names: readonly string[]) {
    this.image = imageOf(names[0]!);
    this.#cluster = cluster;
    this.#names = names;
  }

  static async of(cluster: GuestCluster, ...claims: string[]): Promise<ObservedVolume> {
    const names: string[] = [];
    for (const claim of claims) {
      const path = `/api/v1/namespaces/default/persistentvolumeclaims/${claim}`;
      const volumeName = async () =>
        (await cluster.get<{ spec: { volumeName?: string } }>(path)).spec.volumeName;
      names.push(await until(volumeName, `PVC ${claim} to be bound`, pollingFor(claims.length)));
    }
    return new ObservedVolume(cluster, names);
  }

  /** Waits until the volumes are Healthy and in use. Both kernels must agree, because a status can predate a fault. */
  waitUntilHealthy(): Promise<Pair> {
    const healthyPair = async (): Promise<Pair> => {
      const { items } = await this.#cluster.get<{ items: ReplicatedVolume[] }>(volumesPath);
      const pairs = this.#names.map((name) =>
        this.#healthyPair(items.find(({ metadata }) => metadata.name === name)),
      );
      const pair = pairs[0]!;
      for (const other of pairs) assert.deepEqual(other, pair);
      await Promise.all([
        this.#assertConnected(pair.primary, "Primary/Secondary"),
        this.#assertConnected(pair.secondary, "Secondary/Primary"),
      ]);
      return pair;
    };
    return until(healthyPair, "the volume to be Healthy", pollingFor(this.#names.length));
  }

  /** The volumes' pods must have been deleted. */
  async assertCopiesEqual({ primary, secondary }: Pair): Promise<void> {
    await waitFor("the volume to be unmounted", () =>
      primary.must(`! grep -E '${this.#names.join("|")}' /proc/mounts`),
    );
    const checksums = `set -o pipefail
      for image in ${this.#names.map(imageOf).join(" ")}; do echo $image; dd if=$image iflag=direct bs=4M | sha256sum; done`;
    const [first, second] = await Promise.all([primary.must(checksums), secondary.must(checksums)]);
    assert.equal(first, second);
  }

  #healthyPair(volume: ReplicatedVolume | undefined): Pair {
    assert.ok(volume?.status, "the volume has no status");
    const { phase, primary, current, copies } = volume.status;
    assert.ok(
      phase === "Healthy" && current.length === 2 && copies.length === 2,
      JSON.stringify(volume.status),
    );
    assert.equal(volume.spec.moveFrom, undefined, "a copy is still being moved");
    return {
      primary: this.#cluster.guest(primary),
      secondary: this.#cluster.guest(current.find((name) => name !== primary)),
    };
  }

  async #assertConnected(guest: Guest, roles: string): Promise<void> {
    const devices = await guest.must("cat /proc/drbd");
    const connected = devices.split(`Connected ro:${roles} ds:UpToDate/UpToDate`).length - 1;
    assert.ok(connected >= this.#names.length, `${guest.name}: ${devices}`);
  }
}

function imageOf(name: string): string {
  return `/var/lib/trivet/storage/${name}/image`;
}
