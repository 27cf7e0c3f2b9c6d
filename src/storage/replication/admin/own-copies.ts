/** Keeps a command that works without the cluster, such as `reset`, from taking away a volume's last current copy. */
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { listReplicatedVolumes } from "#kube/client/replicated-volumes.ts";
import { describeReplication, hasLastCopy } from "#kube/kinds/storage/last-copy.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { withClient } from "#ops/admin-client/node-access.ts";
import { enforceLastCopyPolicy } from "#ops/setup/last-copies.ts";
import type { LastCopyPolicy } from "#ops/setup/last-copies.ts";
import { listCopyIds } from "#cluster/state/volume-copies.ts";
import { VolumeRecords } from "#storage/local/node/volume-records.ts";
import { readCopyFile } from "../node/copy-files.ts";

export async function guardOwnCopies(dataDir: string, policy: LastCopyPolicy): Promise<void> {
  if (listCopyIds(dataDir).length === 0) return;
  const identity = await Promise.try(readIdentity, dataDir).catch(() => undefined);
  const listing =
    identity &&
    withClient(dataDir, identity, (client) => listReplicatedVolumes(client, {}), { deadlineMs: 10_000 });
  const volumes = await listing?.catch((error: unknown) => {
    policy.warn(`failed to read the replicated volumes from the cluster: ${errorMessage(error)}`);
    return undefined;
  });
  enforceLastCopyPolicy(await findOwnLastCopies(dataDir, identity?.name, volumes), policy);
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
