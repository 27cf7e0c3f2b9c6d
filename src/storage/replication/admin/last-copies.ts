/** Keeps `leave`, `remove-node` and `reset` from taking away a volume's last current copy. */
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { listReplicatedVolumes } from "#kube/client/replicated-volumes.ts";
import { hasLastCopy } from "../protocol/last-copy.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { describeReplication } from "#kube/kinds/storage/replicated-volume.ts";
import type { Client } from "#kube/client/types.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { withAdminClient, withClient } from "#ops/admin-client/node-access.ts";
import { listCopyIds } from "#cluster/state/volume-copies.ts";
import { VolumeRecords } from "#storage/local/node/volume-records.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { readCopyFile } from "../node/copy-files.ts";
import { listReadyNodes } from "./claims.ts";

interface LastCopyPolicy {
  /** Set by --discard-last-copy. */
  mayDiscard: boolean;
  /** Receives what is discarded. */
  warn: (text: string) => void;
}

/** With `node`, it runs on a control-plane node, and rejects if the volumes cannot be read. */
export async function guardLastCopies(
  dataDir: string,
  node: string | undefined,
  { mayDiscard, warn }: LastCopyPolicy,
): Promise<void> {
  const volumes =
    node === undefined
      ? await readOwnLastCopies(dataDir, warn)
      : await withAdminClient(dataDir, (client) => findLastCopies(client, node)).catch((cause: unknown) => {
          const failure = `failed to check the replicated volumes of node "${node}"`;
          throw new Error(`${failure}: ${errorMessage(cause)}`, { cause });
        });
  if (volumes.length === 0) return;
  const list = volumes.map((line) => `\n  ${line}`).join("");
  if (!mayDiscard)
    throw new Error(
      `the node may have the last current copy of these replicated volumes: wait until they are Healthy, or add --discard-last-copy to lose all data that only this node has${list}`,
    );
  warn(`warning: these replicated volumes lose all data that only this node has:${list}`);
}

/** Describes each volume that depends on the node. */
export async function findLastCopies(client: Client, node: string): Promise<string[]> {
  const volumes = await listReplicatedVolumes(client, {});
  if (volumes.length === 0) return [];
  const ready = (await listReadyNodes(client)).map(keyOf);
  const isNodeReady = (name: string): boolean => ready.includes(name);
  return volumes.filter((each) => hasLastCopy(each, node, isNodeReady)).map(describeReplication);
}

async function readOwnLastCopies(dataDir: string, warn: LastCopyPolicy["warn"]): Promise<string[]> {
  if (listCopyIds(dataDir).length === 0) return [];
  const identity = await Promise.try(readIdentity, dataDir).catch(() => undefined);
  const listing =
    identity &&
    withClient(dataDir, identity, (client) => listReplicatedVolumes(client, {}), { deadlineMs: 10_000 });
  const volumes = await listing?.catch((error: unknown) => {
    warn(`failed to read the replicated volumes from the cluster: ${errorMessage(error)}`);
    return undefined;
  });
  return findOwnLastCopies(dataDir, identity?.name, volumes);
}

/** Describes each volume that may depend on this node. `node` and `volumes` are undefined if they are unreadable. */
export async function findOwnLastCopies(
  dataDir: string,
  node: string | undefined,
  volumes: readonly ReplicatedVolume[] | undefined,
): Promise<string[]> {
  const records = new VolumeRecords(join(dataDir, "storage"));
  async function describe(id: string): Promise<string | []> {
    const volume = volumes?.find(({ metadata }) => metadata.name === id);
    if (node === undefined || volume?.status === undefined) return describeFromDisk(records, id, node);
    // A worker cannot read other Nodes, but the phase implies that both are ready.
    return hasLastCopy(volume, node, () => volume.status?.phase === "Healthy")
      ? describeReplication(volume)
      : [];
  }
  return (await Promise.all(listCopyIds(dataDir).map(describe))).flat();
}

/** The saved state can prove that this copy is stale, but not that its peer is still current. */
async function describeFromDisk(
  records: VolumeRecords,
  id: string,
  node: string | undefined,
): Promise<string | []> {
  try {
    const volume = await records.read(id);
    if (volume === undefined) return `volume ${id} (its record is missing)`;
    const { known, sync } = await readCopyFile(volume);
    if (node !== undefined && !known?.current.includes(node) && sync !== "complete") return [];
    return `PVC ${volume.owner} (not confirmed by the cluster; last known to be current on ${known?.current.join(" and ") ?? "this node"})`;
  } catch (error) {
    return `volume ${id} (${errorMessage(error)})`;
  }
}
