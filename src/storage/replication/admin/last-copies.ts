/** Finds the replicated volumes whose last current copy a node's removal would take away. */
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { listReplicatedVolumes } from "#kube/client/replicated-volumes.ts";
import { hasLastCopy } from "../protocol/last-copy.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { describeReplication } from "#kube/kinds/storage/replicated-volume.ts";
import type { Client } from "#kube/client/types.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { withClient } from "#ops/admin-client/node-access.ts";
import { listCopyIds } from "#cluster/state/volume-copies.ts";
import { VolumeRecords } from "#storage/local/node/volume-records.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { readCopyFile } from "../node/copy-files.ts";
import { listReadyNodes } from "./claims.ts";

/** Describes each volume that depends on the node. */
export async function findLastReplicas(client: Client, node: string): Promise<string[]> {
  const volumes = await listReplicatedVolumes(client, {});
  if (volumes.length === 0) return [];
  const ready = (await listReadyNodes(client)).map(keyOf);
  const isNodeReady = (name: string): boolean => ready.includes(name);
  return volumes.filter((each) => hasLastCopy(each, node, isNodeReady)).map(describeReplication);
}

/** Needs no cluster. */
export async function readOwnLastReplicas(dataDir: string, warn: (text: string) => void): Promise<string[]> {
  if (listCopyIds(dataDir).length === 0) return [];
  const identity = await Promise.try(readIdentity, dataDir).catch(() => undefined);
  const listing =
    identity &&
    withClient(dataDir, identity, (client) => listReplicatedVolumes(client, {}), { deadlineMs: 10_000 });
  const volumes = await listing?.catch((error: unknown) => {
    warn(`failed to read the replicated volumes from the cluster: ${errorMessage(error)}`);
    return undefined;
  });
  return findOwnLastReplicas(dataDir, identity?.name, volumes);
}

/** Describes each volume that may depend on this node. `node` and `volumes` are undefined if they are unreadable. */
export async function findOwnLastReplicas(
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
