/**
 * Reads and writes `members.json`, the datastore's member list as this node last knew it. The file is outside the
 * replica's directory, so that a node that loses the whole directory still finds its cluster.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { JoinGrant, MemberRecord, ReplicaOptions, ReplicaStatus } from "#datastore/replica/types.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import type { Logger } from "#lib/base/ports.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import * as v from "valibot";
import { readApiServers } from "./api-servers.ts";
import type { NodeIdentity } from "./identity.ts";

const memberSchema = v.object({
  ...v.entriesFromList(["id", "name", "address", "apiAddress", "failureDomain"], v.string()),
  witness: v.boolean(),
});
const membershipSchema = v.object({
  clusterId: v.string(),
  member: memberSchema,
  peers: v.array(memberSchema),
});

/** A corrupt file is ignored, because the node rewrites it from its replica. */
export function readLastMembership(dataDir: string): JoinGrant | undefined {
  return tryParseJson(membershipSchema, readIfExists(pathOf(dataDir)) ?? "");
}

/** The disk may have lost the list of members, and a cluster with an external etcd has none. */
export function isOnlyMember(dataDir: string, identity: NodeIdentity): boolean {
  const names =
    readLastMembership(dataDir)?.peers.map(({ name }) => name) ?? Object.keys(readApiServers(dataDir).nodes);
  return identity.role === "control-plane" && names.every((name) => name === identity.name);
}

/** Returns a callback for the replica's status. It writes the file only when the members change. */
export function createMembershipRecorder(dataDir: string, logger: Logger): (status: ReplicaStatus) => void {
  let saved = readLastMembership(dataDir);
  return ({ clusterId, memberId, members }) => {
    const peers = members.map(recordOf);
    const member = peers.find(({ id }) => id === memberId);
    // A replica that the cluster has not added yet may need its former record again.
    if (member === undefined || equalJson({ clusterId, member, peers }, saved)) return;
    try {
      writeFileAtomicSync(pathOf(dataDir), `${JSON.stringify({ clusterId, member, peers })}\n`);
      saved = { clusterId, member, peers };
    } catch (error) {
      logger.warn("failed to update members.json", { error: errorMessage(error) });
    }
  };
}

export function forgetLastMembership(dataDir: string): void {
  rmSync(pathOf(dataDir), { force: true });
}

/**
 * Returns how to open the replica of a node that has run before, or undefined for a new node. Such a node neither
 * bootstraps a cluster nor uses its join grant again, because it may have voted.
 */
export function restartMode(
  dataDir: string,
  { name, state }: NodeIdentity,
): ReplicaOptions["mode"] | undefined {
  const former = readLastMembership(dataDir);
  // The file may be a copy of another member's, and this node must never replace that member.
  const member = former?.peers.find((each) => each.name === name);
  if (member !== undefined && former!.peers.length > 1)
    return { type: "restart", former: { ...former!, member } };
  return state === "ready" ? { type: "restart" } : undefined;
}

function recordOf({ id, name, address, apiAddress, failureDomain, witness }: MemberRecord): MemberRecord {
  return { id, name, address, apiAddress, failureDomain, witness };
}

function pathOf(dataDir: string): string {
  return join(dataDir, "members.json");
}
