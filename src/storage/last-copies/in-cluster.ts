/** Finds what a cluster would lose with one of its nodes. The node may be down. */
import type { Client } from "#kube/client/types.ts";
import { registryObject } from "#kube/contracts/registry.ts";
import {
  catalogueFromConfigMap,
  catalogueName,
  catalogueNamespace,
  imageDistribution,
} from "#kube/contracts/shared-images.ts";
import type { ImageDistribution } from "#kube/contracts/shared-images.ts";
import { selectsNode } from "#kube/kinds/core/node-selector.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { configMaps, nodes, persistentVolumes } from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { isUserImageName } from "#ops/images/images.ts";
import { promote } from "#addons/registry/placement.ts";
import type { Placement } from "#addons/registry/placement.ts";
import { takeInventory, usesLocalStorage } from "#storage/local/inventory.ts";
import { handleOf } from "#storage/local/plan/objects.ts";
import { findLastReplicas } from "#storage/replication/admin/last-copies.ts";
import { imageCopy, registryCopy, replicaCopy, volumeCopy } from "./descriptions.ts";
import type { LastCopy } from "./policy.ts";

const cached = { resourceVersion: "0" };

/** `nodeClient` queries the nodes, and may have a shorter deadline. */
export async function findInCluster(client: Client, name: string, nodeClient = client): Promise<LastCopy[]> {
  const replicas = (await findLastReplicas(client, name)).map(replicaCopy);
  const { items: all } = await client.list(nodes, cached);
  const node = all.find((each) => keyOf(each) === name);
  if (node === undefined) return replicas;
  const others = all.filter((each) => each !== node);
  const shared = imageDistribution(
    catalogueFromConfigMap(
      await readConfigMap(client, { namespace: catalogueNamespace, name: catalogueName }),
    ),
    all,
  );
  const registry = await readRegistry(client);
  return [
    ...replicas,
    ...(await findLocalVolumes(client, nodeClient, name)),
    ...(await findPinnedVolumes(client, node, others)),
    ...[...onlySharedBy(shared, name), ...onlyImportedOn(node, others, shared)].map(imageCopy),
    ...(needsRegistryOf(registry, name) ? [registryCopy] : []),
  ];
}

export interface Registry {
  placement: Placement;
  readyNodes: string[];
}

export async function readRegistry(client: Client): Promise<Registry> {
  const placement = (await readConfigMap(client, registryObject))?.data ?? {};
  return { placement, readyNodes: (await client.list(nodes, cached)).items.filter(isReady).map(keyOf) };
}

export function needsRegistryOf({ placement, readyNodes }: Registry, node: string): boolean {
  const { primary = "", standby = "", lost } = placement;
  if (node === primary)
    return !readyNodes.includes(standby) || promote(placement, standby).lost !== undefined;
  return node === lost || (node === standby && !readyNodes.includes(primary));
}

export function onlySharedBy(shared: readonly ImageDistribution[], node: string): string[] {
  return shared.filter((each) => each.nodes.join() === node).map(({ image }) => image.name);
}

/** Only a pull gives an image a name with a digest. A Node lists only its largest images. */
function onlyImportedOn(node: Node, others: readonly Node[], shared: readonly ImageDistribution[]): string[] {
  const elsewhere = new Set([
    ...others.flatMap(({ status }) => status?.images ?? []).flatMap(({ names }) => names ?? []),
    ...shared.map(({ image }) => image.name),
  ]);
  return (node.status?.images ?? [])
    .map(({ names }) => names ?? [])
    .filter((names) => !names.some((name) => name.includes("@")))
    .flat()
    .filter((name) => isUserImageName(name) && !elsewhere.has(name));
}

async function findLocalVolumes(client: Client, nodeClient: Client, node: string): Promise<LastCopy[]> {
  if (!(await usesLocalStorage(client))) return [];
  return (await takeInventory(client, nodeClient)).entries.flatMap((entry) => {
    const { id, state, stored, reference, replication, copy } = entry;
    const isDisposable = state === "trashed" || state === "missing" || reference?.needsData === false;
    if (entry.node !== node || isDisposable || replication !== undefined || copy === "leftover") return [];
    const isSnapshot = stored?.isSnapshot ?? reference?.object.kind === "VolumeSnapshotContent";
    return volumeCopy({ id, isSnapshot, owner: reference?.owner || stored?.owner });
  });
}

/** Finds the PersistentVolumes of other provisioners, and hand-written ones, that no other node can mount. */
async function findPinnedVolumes(client: Client, node: Node, others: readonly Node[]): Promise<LastCopy[]> {
  return (await client.list(persistentVolumes, cached)).items.flatMap((volume) => {
    const { claimRef, nodeAffinity: { required } = {} } = volume.spec;
    if (claimRef === undefined || required === undefined || handleOf(volume) !== undefined) return [];
    if (!selectsNode(required, node) || others.some((each) => selectsNode(required, each))) return [];
    return volumeCopy({ id: keyOf(volume), isSnapshot: false, owner: keyOf({ metadata: claimRef }) });
  });
}

async function readConfigMap(client: Client, { namespace, name }: Record<"namespace" | "name", string>) {
  const options = { ...cached, namespace, fieldSelector: `metadata.name=${name}` };
  return (await client.list(configMaps, options)).items[0];
}
