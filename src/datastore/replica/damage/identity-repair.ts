/** Repairs a `replica.json` that is missing, corrupt, outdated or another member's, from the store's member list. */

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "#lib/base/ports.ts";
import { readStoredMeta } from "#datastore/store/meta-table.ts";
import type { ClusterState } from "../cluster-state.ts";
import { parseClusterState } from "../cluster-state.ts";
import type { ReplicaIdentity } from "../identity-file.ts";
import { readReplicaIdentity, writeReplicaIdentity } from "../identity-file.ts";
import type { KnownMembers } from "../types.ts";

type StoredCluster = KnownMembers & Pick<ClusterState, "clusterId" | "removed" | "formerIds">;

/** Rewrites a missing or corrupt `replica.json`, if the store's member list has this node. */
export function repairIdentity(dataDir: string, ownName: () => string, logger: Logger): void {
  try {
    if (readReplicaIdentity(dataDir) !== undefined) return;
  } catch (error) {
    if ((error as Error).cause === undefined) throw error;
  }
  const stored = membersInStore(dataDir);
  const identity = stored && identityIn(stored, ownName());
  // A store that has only its first entry is left over from a failed first start.
  if (identity === undefined || (identity.asOf <= 1 && !hasLogFiles(dataDir))) return;
  logger.warn("replica.json is missing or corrupt; restoring it from the datastore", {
    member: identity.memberId,
  });
  writeReplicaIdentity(dataDir, identity);
}

/**
 * Returns this node's identity if a valid `replica.json` provably has another. The log may come from the same source, so
 * the caller must not trust the data either. Pure.
 */
export function correctIdentity(
  found: ReplicaIdentity,
  inStore: StoredCluster | undefined,
  ownName: string,
): { identity: ReplicaIdentity; problem: string } | undefined {
  const { clusterId, memberId, peers, asOf = 0, replaces } = found;
  // A spare has no store.
  const known: StoredCluster = inStore ?? { clusterId, members: peers, asOf, removed: [] };
  const identity = identityIn(known, ownName);
  if (identity === undefined || (identity.memberId === memberId && identity.clusterId === clusterId))
    return undefined;
  const { name = ownName } = [...known.members, ...peers].find(({ id }) => id === memberId) ?? replaces ?? {};
  if (name !== ownName)
    return { identity, problem: `replica.json belongs to ${name}, but this node is ${ownName}` };
  // Otherwise the store may be the older of the two.
  const isOutdated = known.removed.includes(memberId) || known.formerIds?.includes(clusterId) === true;
  return isOutdated ? { identity, problem: "replica.json is older than the other files" } : undefined;
}

/** Returns undefined if the store is missing, empty or unreadable. */
export function membersInStore(directory: string): StoredCluster | undefined {
  try {
    const stored = readStoredMeta(join(directory, "state.db"));
    const cluster = stored?.meta.get("cluster");
    if (stored === undefined || cluster === undefined) return undefined;
    return { ...parseClusterState(cluster), asOf: stored.position.index };
  } catch {
    // This store is corrupt too. The caller tries its next source.
    return undefined;
  }
}

export function hasLogFiles(dataDir: string): boolean {
  const log = join(dataDir, "log");
  return statSync(log, { throwIfNoEntry: false }) !== undefined && readdirSync(log).length > 0;
}

function identityIn(
  { clusterId, members: peers, asOf }: StoredCluster,
  ownName: string,
): (ReplicaIdentity & { asOf: number }) | undefined {
  const own = peers.find(({ name }) => name === ownName);
  return own && { format: 1, clusterId, memberId: own.id, peers, asOf };
}
