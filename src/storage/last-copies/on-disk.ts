/**
 * Finds the last copies in this host's data directory. The node and its cluster may be down: whatever the cluster does
 * not confirm to exist elsewhere is listed.
 */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { listCopyIds } from "#cluster/state/volume-copies.ts";
import { LocalImages } from "#node/kubelet/image-sharing/local-images.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { listUnsharedImports } from "#ops/images/kept-images.ts";
import { imageOverview } from "#ops/images/shared-images.ts";
import { repositoriesPath } from "#addons/registry/layout.ts";
import { isInDataDir, storeOf } from "#storage/local/node/removal.ts";
import { VolumeRecords } from "#storage/local/node/volume-records.ts";
import { readOwnLastReplicas } from "#storage/replication/admin/last-copies.ts";
import { imageCopy, registryCopy, replicaCopy, volumeCopy } from "./descriptions.ts";
import { needsRegistryOf, onlySharedBy, readRegistry } from "./in-cluster.ts";
import type { LastCopy } from "./policy.ts";

const registryEntry = "registry";

/** With `deletesFiles`, it finds what the command deletes, and otherwise what the cluster loses. */
export async function findOnDisk(
  dataDir: string,
  identity: NodeIdentity | undefined,
  deletesFiles: boolean,
  warn: (text: string) => void,
): Promise<LastCopy[]> {
  const unshared = await listUnsharedImports(dataDir).catch((error: unknown) => {
    warn(`warning: failed to check for images that were imported only on this node: ${errorMessage(error)}`);
    return [];
  });
  const formerClusters = (deletesFiles ? listFormerClusters(dataDir) : []).map((id): LastCopy => ({
    kind: "former-cluster",
    id,
    description: `the former cluster's objects in ${join(dataDir, id)}`,
  }));
  return [
    ...(await readOwnLastReplicas(dataDir, warn)).map(replicaCopy),
    ...(await findVolumes(dataDir, deletesFiles)),
    ...[...(await findSharedImages(dataDir, identity)), ...unshared].map(imageCopy),
    ...((await hasLastRegistry(dataDir, identity)) ? [registryCopy] : []),
    ...formerClusters,
  ];
}

/** Returns the entries of the data directory that `--keep-volumes` keeps besides volumes and backups. */
export function listKeptEntries(dataDir: string): string[] {
  return [
    ...(listSharedImages(dataDir).length > 0 ? ["shared-images"] : []),
    ...(storesRegistry(dataDir) ? [registryEntry] : []),
    ...listFormerClusters(dataDir),
  ];
}

async function findVolumes(dataDir: string, deletesFiles: boolean): Promise<LastCopy[]> {
  const { trash } = storeOf(dataDir);
  await trash.load();
  const { volumes, unreadable } = await new VolumeRecords(nodePaths(dataDir).storage).scan();
  const affected = volumes.filter(
    (volume) => volume.state === "ready" && (!deletesFiles || isInDataDir(dataDir, volume)),
  );
  const replicas = listCopyIds(dataDir);
  return [...affected, ...unreadable.map(({ id }) => ({ id, isSnapshot: false, owner: undefined }))]
    .filter(({ id }) => !trash.has(id) && !replicas.includes(id))
    .map(volumeCopy);
}

/** Without the cluster, an image that came from another node is known to have existed there. A preserved one names no node. */
async function findSharedImages(dataDir: string, identity: NodeIdentity | undefined): Promise<string[]> {
  const records = listSharedImages(dataDir);
  if (records.length === 0) return [];
  const overview = await imageOverview(dataDir).catch(() => undefined);
  const own = records.filter(({ node }) => identity === undefined || [identity.name, ""].includes(node));
  if (overview === undefined || identity === undefined) return own.map(({ name }) => name);
  const unlisted = own.filter(({ id }) => !overview.images.some(({ image }) => image.id === id));
  return [...onlySharedBy(overview.images, identity.name), ...unlisted.map(({ name }) => name)];
}

/** A running primary can hand over without losing a push, so its standby does not count. */
async function hasLastRegistry(dataDir: string, identity: NodeIdentity | undefined): Promise<boolean> {
  if (!storesRegistry(dataDir)) return false;
  if (identity?.role !== "control-plane") return true;
  const registry = await withAdminClient(dataDir, readRegistry).catch(() => undefined);
  const { primary = identity.name } = registry?.placement ?? {};
  return registry === undefined || primary === identity.name || needsRegistryOf(registry, identity.name);
}

function listSharedImages(dataDir: string) {
  const records = new LocalImages(nodePaths(dataDir).sharedImages).all();
  return records.filter(({ stage }) => stage !== "retired").map(({ image }) => image);
}

function storesRegistry(dataDir: string): boolean {
  return existsSync(join(dataDir, registryEntry, repositoriesPath));
}

function listFormerClusters(dataDir: string): string[] {
  return existsSync(dataDir) ? readdirSync(dataDir).filter((name) => /^before-join-\d/.test(name)) : [];
}
