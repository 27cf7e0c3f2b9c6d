/**
 * Compares the local volumes and snapshots on the nodes' disks with the API objects that refer to them, for `trivet
 * volumes` and `trivet status`. A `Handle` locates the data by node name and volume id.
 */
import { StatusError } from "#lib/base/errors.ts";
import { listIfServed } from "#kube/client/list-if-served.ts";
import { listReplicatedVolumes } from "#kube/client/replicated-volumes.ts";
import type { Client } from "#kube/client/types.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { localClasses } from "#kube/kinds/storage/provisioning.ts";
import { nodes, persistentVolumeClaims, persistentVolumes, storageClasses } from "#kube/kinds/resources.ts";
import type { Node, PersistentVolume, PersistentVolumeClaim, StorageClass } from "#kube/kinds/resources.ts";
import { callsPath, formatHandle, isVolumeId, validateCallResponse } from "./plan/calls.ts";
import type { CallName, ResultOf, Handle, Inventory, RequestOf, StoredVolume } from "./plan/calls.ts";
import { volumeNameOf } from "./plan/new-volume.ts";
import { handleOf, isDeleted, selectedNodeAnnotation } from "./plan/objects.ts";
import { snapshotContents } from "./plan/snapshot-api.ts";
import type { SnapshotContent } from "./plan/snapshot-api.ts";
import { snapshotHandleOf } from "./plan/snapshot-contents.ts";

export interface VolumeEntry extends Handle {
  /**
   * "orphaned": data without an object. "missing": an object without data. "moved": the object names another node, which
   * does not report the data. "unreadable": see `reason`. "unknown": the node did not respond. "trashed": the
   * data of a deleted volume, which the node keeps for `trivet undelete`.
   */
  state: "ok" | "trashed" | "orphaned" | "missing" | "moved" | "unreadable" | "unknown";
  stored?: StoredVolume | undefined;
  reference?: Reference | undefined;
  reason?: string;
  copy?: CopyRole;
  replication?: ReplicatedVolume | undefined;
}

/**
 * The role of a replicated volume's copy. The leader removes an "obsolete" copy, but has forgotten a "leftover" one,
 * whose node was out of the cluster. An "unverified" copy may be current or stale.
 */
type CopyRole = "primary" | "secondary" | "stale" | "obsolete" | "leftover" | "unverified";

/** An object that refers to data on a node. */
export interface Reference extends Handle {
  object: KubeObject;
  /** "namespace/name" of the PVC or VolumeSnapshot, or empty. */
  owner: string;
  /** False while the data is being created or deleted. */
  needsData: boolean;
}

export interface ClusterInventory {
  entries: VolumeEntry[];
  /** The nodes that could not be queried. `isExpected` is true if the node is not ready, or does not run Trivet's kubelet. */
  unchecked: { node: string; reason: string; isExpected: boolean }[];
}

type NodeResult = Inventory | { reason: string; isExpected: boolean };

const cached = { resourceVersion: "0" };

export async function usesLocalStorage(client: Client): Promise<boolean> {
  return (
    localClasses(await listIfServed<StorageClass>(client, storageClasses, cached)).length > 0 ||
    (await listIfServed<PersistentVolume>(client, persistentVolumes, cached)).some(handleOf)
  );
}

/** `nodeClient` queries the nodes, and may have a shorter deadline. */
export async function takeInventory(client: Client, nodeClient = client): Promise<ClusterInventory> {
  const before = await readReferences(client, cached);
  const queries = (await listIfServed<Node>(client, nodes, cached)).map(
    async (node) => [keyOf(node), await queryNode(nodeClient, node)] as const,
  );
  const results = new Map(await Promise.all(queries));
  const unchecked = [...results].flatMap(([node, result]) => ("reason" in result ? { node, ...result } : []));
  const hasCopies =
    before.values().some(({ object }) => isReplicated(object)) ||
    results.values().some((each) => "volumes" in each && each.volumes.some(({ isCopy }) => isCopy));
  const replicated = hasCopies ? await listReplicatedVolumes(client, {}) : [];
  const replications = new Map(replicated.map((each) => [keyOf(each), each]));
  const entries = compare(results, before, replications);
  if (entries.every(({ state }) => ["ok", "trashed", "unknown"].includes(state)))
    return { entries, unchecked };
  // A difference counts only if it existed both before and after the nodes were queried.
  const after = await readReferences(client, {});
  for (const [key, reference] of [...before, ...after])
    after.set(key, { ...reference, needsData: [before, after].every((each) => each.get(key)?.needsData) });
  return { entries: compare(results, after, replications), unchecked };
}

/**
 * Sends a storage RPC to the node's kubelet. Resolves with undefined while the node is still working. Rejects with a
 * StatusError if the call fails.
 */
export async function callNode<C extends CallName>(
  client: Client,
  node: string,
  call: C,
  request: RequestOf<C>,
): Promise<ResultOf<C> | undefined> {
  const path = `proxy/${callsPath}/${call}`;
  const response = validateCallResponse(
    call,
    await client.post(nodes, undefined, node, path, request as never),
  );
  if (response.state === "failed")
    throw new StatusError("ServiceUnavailable", `node "${node}": ${response.message}`);
  return response.state === "done" ? response.result : undefined;
}

/** Repeats the call while the node is working. The node holds each call for a few seconds, so this does not spin. */
export async function callNodeUntilDone<C extends CallName>(
  client: Client,
  node: string,
  call: C,
  request: RequestOf<C>,
): Promise<ResultOf<C>> {
  for (;;) {
    const result = await callNode(client, node, call, request);
    if (result !== undefined) return result;
  }
}

/** `name` is NODE/ID, or an ID that only one node has or serves. Throws unless exactly one entry matches. */
export function findEntry(entries: readonly VolumeEntry[], name: string): VolumeEntry {
  const matches = entries.filter((entry) => entry.id === name || formatHandle(entry) === name);
  const primary = matches.find(({ copy }) => copy === "primary");
  if (primary !== undefined && matches.every(({ copy }) => copy !== undefined)) return primary;
  const [entry] = matches;
  if (entry === undefined) throw new Error(`no reachable node has volume "${name}": see "trivet volumes"`);
  if (matches.length > 1)
    throw new Error(`"${name}" is ambiguous: use ${matches.map(formatHandle).join(" or ")}`);
  return entry;
}

async function queryNode(client: Client, node: Node): Promise<NodeResult> {
  if (!isNodeReady(node)) return { reason: "the node is not ready", isExpected: true };
  if (!node.status.daemonEndpoints?.kubeletEndpoint?.Port)
    return { reason: "the node has no kubelet", isExpected: true };
  try {
    const inventory = await callNode(client, keyOf(node), "inventory", {});
    if (inventory) return { ...inventory, volumes: inventory.volumes.filter(({ id }) => isVolumeId(id)) };
    return { reason: "the node did not list its volumes in time", isExpected: false };
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    return error.code === 404
      ? { reason: "the node's kubelet cannot list its volumes", isExpected: true }
      : { reason: error.message, isExpected: false };
  }
}

function compare(
  results: ReadonlyMap<string, NodeResult>,
  references: ReadonlyMap<string, Reference>,
  replications: ReadonlyMap<string, ReplicatedVolume>,
): VolumeEntry[] {
  const entries = new Map<string, VolumeEntry>();
  for (const [node, result] of results) {
    if ("reason" in result) continue;
    for (const stored of result.volumes)
      entries.set(formatHandle({ node, id: stored.id }), { node, id: stored.id, state: "orphaned", stored });
    for (const { id, message } of result.unreadable)
      entries.set(formatHandle({ node, id }), { node, id, state: "unreadable", reason: message });
  }
  const orphans = new Map<string, VolumeEntry>();
  for (const [key, entry] of entries) {
    entry.reference = references.get(key);
    if (entry.stored?.isCopy)
      Object.assign(entry, classifyCopy(entry, replications.get(entry.id), references, entries));
    if (entry.state !== "orphaned" || entry.stored?.isCopy) continue;
    if (entry.stored?.expiresInMs !== undefined) entry.state = "trashed";
    if (entry.reference === undefined) orphans.set(entry.id, entry);
    else entry.state = "ok";
  }
  for (const [key, reference] of references) {
    if (entries.has(key) || !reference.needsData) continue;
    const { id } = reference;
    const replication = replications.get(id);
    const current = replication?.status?.current ?? [];
    if (current.some((node) => entries.has(formatHandle({ node, id })))) continue;
    // The data is not missing while a node that is down may have a current copy.
    const node =
      current.find((each) => explainAbsence(results.get(each)).state === "unknown") ?? reference.node;
    const orphan = replication ? undefined : orphans.get(id);
    if (orphan !== undefined) Object.assign(orphan, { state: "moved", reference });
    else entries.set(key, { node, id, reference, replication, ...explainAbsence(results.get(node)) });
  }
  return [...entries.values()];
}

/** Only a copy that may be current gets the reference. A volume without one is a single orphan, on its primary. */
function classifyCopy(
  { node, id }: VolumeEntry,
  replication: ReplicatedVolume | undefined,
  references: ReadonlyMap<string, Reference>,
  entries: ReadonlyMap<string, VolumeEntry>,
): Partial<VolumeEntry> {
  const reference = references.values().find((each) => each.id === id);
  const copy = roleOf(node, replication, reference);
  if (copy === "leftover") return { copy, replication, state: "orphaned", reference: undefined };
  const primary = replication?.status?.primary ?? node;
  const isRepresented = primary !== node && entries.get(formatHandle({ node: primary, id }))?.stored?.isCopy;
  const state = reference || isRepresented ? "ok" : "orphaned";
  return {
    copy,
    replication,
    state,
    reference: copy === "stale" || copy === "obsolete" ? undefined : reference,
  };
}

function roleOf(
  node: string,
  replication: ReplicatedVolume | undefined,
  reference: Reference | undefined,
): CopyRole {
  const status = replication?.status;
  if (status === undefined || status.phase === "Verifying" || status.phase === "Creating") {
    const isLocalElsewhere =
      reference?.needsData && reference.node !== node && !isReplicated(reference.object);
    return isLocalElsewhere && status === undefined ? "leftover" : "unverified";
  }
  if (status.current.includes(node)) return node === status.primary ? "primary" : "secondary";
  if (node === status.secondary) return "stale";
  return status.nodes.includes(node) ? "obsolete" : "leftover";
}

function explainAbsence(result: NodeResult | undefined): Pick<VolumeEntry, "state" | "reason"> {
  if (result === undefined) return { state: "missing", reason: "the node is not in the cluster" };
  if ("reason" in result) return { state: "unknown", reason: result.reason };
  return { state: "missing", reason: "the node does not have the data" };
}

/** Keyed by handle. PVCs are read before volumes, so that a volume being provisioned is in at least one of the lists. */
async function readReferences(client: Client, options: object): Promise<Map<string, Reference>> {
  const provisioning = (
    await listIfServed<PersistentVolumeClaim>(client, persistentVolumeClaims, options)
  ).flatMap((claim) => {
    const node = claim.metadata.annotations?.[selectedNodeAnnotation];
    if (node === undefined || claim.spec.volumeName) return [];
    return { node, id: volumeNameOf(claim), object: claim, owner: keyOf(claim), needsData: false };
  });
  const volumes = (await listIfServed<PersistentVolume>(client, persistentVolumes, options)).flatMap(
    volumeReference,
  );
  const contents = (await listIfServed<SnapshotContent>(client, snapshotContents, options)).flatMap(
    contentReference,
  );
  return new Map([...provisioning, ...volumes, ...contents].map((each) => [formatHandle(each), each]));
}

function volumeReference(volume: PersistentVolume): Reference | [] {
  const handle = handleOf(volume);
  const { claimRef = {}, persistentVolumeReclaimPolicy: policy } = volume.spec;
  const needsData = volume.status.phase !== "Released" || policy !== "Delete";
  return handle ? { ...handle, object: volume, owner: keyOf({ metadata: claimRef }), needsData } : [];
}

function contentReference(content: SnapshotContent): Reference | [] {
  const handle = snapshotHandleOf(content);
  const { source, volumeSnapshotRef } = content.spec;
  const needsData =
    !isDeleted(content) && (content.status?.readyToUse === true || source.snapshotHandle !== undefined);
  return handle
    ? { ...handle, object: content, owner: keyOf({ metadata: volumeSnapshotRef }), needsData }
    : [];
}
