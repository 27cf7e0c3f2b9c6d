/**
 * Establishes a volume's copy set when the datastore cannot be trusted to have the newest one: for a new
 * ReplicatedVolume, and after a restore or a recovery. The copy sets that the nodes have saved decide instead.
 */
import type { CopySet, ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";

/** A forced promotion skips this many epochs, so that it outranks whatever an unreachable copy has saved. */
const forcedEpochGap = 1_000_000;

export function initialStatus(origin: string): ReplicationStatus {
  const copySet = { epoch: 0, primary: origin, current: [origin] };
  return { ...copySet, datastoreId: "", nodes: [origin], copies: [], phase: "Creating" };
}

/**
 * Returns the status with the newest copy set, or the nodes whose reports are still needed. Only a current node can
 * replace a copy set, and it saves the replacement before acting on it. A saved copy set is therefore the last one if
 * all its current nodes have reported nothing newer.
 */
export function verifyCopySet(
  status: ReplicationStatus,
  datastoreId: string,
): { verified: ReplicationStatus } | { waitingFor: string[] } {
  const saved = new Map<string, CopySet>();
  for (const { node, lastKnown } of status.copies)
    if (lastKnown?.datastoreId === datastoreId) saved.set(node, lastKnown);
  // This copy set only tells whom to ask. It may be a commit that nobody acted on, or one that a restore let through.
  const newest = newestOf([status, ...saved.values()]);
  const asked = new Set(newest.current);
  for (const node of asked) for (const peer of saved.get(node)?.current ?? []) asked.add(peer);
  const waitingFor = [...asked.difference(saved)];
  if (waitingFor.length > 0) return { waitingFor };
  const { primary, current } = newestOf([...asked].flatMap((node) => saved.get(node) ?? []));
  return { verified: withCopySet(status, { epoch: newest.epoch + 1, primary, current }, datastoreId) };
}

/** Makes a stale copy the only current one. Writes that only other copies have are lost. */
export function forcePrimary(
  status: ReplicationStatus,
  node: string,
  datastoreId: string,
): ReplicationStatus {
  const newest = newestOf([status, ...status.copies.flatMap(({ lastKnown }) => lastKnown ?? [])]);
  const epoch = newest.epoch + forcedEpochGap;
  return {
    ...withCopySet(status, { epoch, primary: node, current: [node] }, datastoreId),
    forcedEpoch: epoch,
  };
}

function newestOf(copySets: readonly CopySet[]): CopySet {
  return copySets.reduce((newest, each) => (each.epoch > newest.epoch ? each : newest));
}

function withCopySet(status: ReplicationStatus, copySet: CopySet, datastoreId: string): ReplicationStatus {
  const candidates = [...copySet.current, status.secondary, status.primary];
  return {
    ...status,
    ...copySet,
    datastoreId,
    secondary: candidates.find((node) => node !== undefined && node !== copySet.primary),
    desiredPrimary: undefined,
    nodes: [...new Set([...status.nodes, ...status.copies.map(({ node }) => node)])],
    copies: status.copies.map((report) => ({ ...report, lastKnown: undefined })),
  };
}
