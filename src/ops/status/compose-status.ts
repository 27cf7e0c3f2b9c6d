/** Builds the status that `trivet status` shows, from the node's replica of the Raft datastore and its Node object. */
import { once } from "node:events";
import { rmSync } from "node:fs";
import { explainTooOld } from "#lib/base/old-releases.ts";
import { version } from "#lib/base/version.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";
import { quotaWarnings } from "#datastore/replica/quota/limits.ts";
import { memberWarnings } from "#datastore/replica/roles/member-warnings.ts";
import { slowDiskWarnings } from "#ops/diagnostics/slow-disk.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import { createHttpServer } from "#lib/http/builtin.ts";
import { kubeletProblem, notReadyReasons } from "./node-status.ts";
import type { Kubelet, NodeStatus } from "./node-status.ts";
import { witnessSocket } from "./witness-status.ts";

/** A witness, which only votes in the datastore, has no kubelet. The caller fills in the add-ons. */
export function composeStatus(name: string, replica: ReplicaStatus, kubelet?: Kubelet): NodeStatus {
  const reason = replicaProblem(replica) ?? (kubelet && kubeletProblem(kubelet));
  return {
    ready: reason === undefined,
    node: name,
    version,
    reason: reason ?? "",
    ...(replica.corruption !== undefined && { corruption: replica.corruption }),
    ...(replica.quota !== undefined && { datastoreQuota: replica.quota }),
    highAvailability: {
      enabled: replica.highlyAvailable,
      leader: replica.members.find((each) => each.isLeader)?.name ?? "",
      term: replica.term,
      revision: replica.revision,
      failuresToQuorumLoss: replica.failuresToQuorumLoss,
      ...(replica.external === undefined ? {} : { external: replica.external }),
      members: replica.members.map((member) => ({
        name: member.name,
        id: member.id,
        address: member.address,
        apiAddress: member.apiAddress,
        role: member.role,
        online: member.online,
        ...(member.replicating !== undefined && { replicating: member.replicating }),
        ...(member.mayFail !== undefined && { mayFail: member.mayFail }),
        lagEntries: member.lagEntries,
        failureDomain: member.failureDomain,
        witness: member.witness,
      })),
      voterTarget: replica.voterTarget,
      decisions: replica.decisions.map(({ timeMs, reason, text }) => ({
        time: new Date(timeMs).toISOString(),
        ...(reason === undefined ? {} : { reason }),
        text,
      })),
    },
    addons: { enabled: [], disabled: [] },
  };
}

/** Each warning has the form "cause; next step". */
export function replicaWarnings(replica: ReplicaStatus): string[] {
  const { corruption, members } = replica;
  const warnings = [
    ...quotaWarnings(replica.quota),
    ...memberWarnings(members),
    ...slowDiskWarnings(members),
  ];
  // The upgraded members have a quorum and may have migrated their data, so they must not be told to go back.
  for (const name of replica.ready ? (replica.tooOld ?? []) : [])
    warnings.unshift(
      `${name} is refused because its release is too old; install ${version} there, and run "trivet stop && trivet upgrade && trivet start"`,
    );
  if (corruption === undefined || isAlone(replica)) return warnings;
  const remedy =
    "the node fetches a new copy automatically once the other members have a quorum, but check its disk";
  return [`this node's copy of the datastore is corrupt (${corruption}); ${remedy}`, ...warnings];
}

function replicaProblem(replica: ReplicaStatus): string | undefined {
  if (replica.corruption !== undefined && isAlone(replica))
    return `the only copy of the datastore is corrupt (${replica.corruption})`;
  if (replica.writeProblem !== undefined) return replica.writeProblem;
  if (replica.ready) return undefined;
  const [tooOld] = replica.tooOld ?? [];
  return tooOld === undefined ? notReadyReasons.noLeader : explainTooOld(tooOld);
}

function isAlone({ members, memberId }: ReplicaStatus): boolean {
  return members.every(({ id }) => id === memberId);
}

/** A witness has no API server, so it serves its status on a Unix socket. */
export async function serveWitnessStatus(dataDir: string, status: () => NodeStatus): Promise<Component> {
  const socket = witnessSocket(dataDir);
  // An earlier process may have left its socket behind.
  rmSync(socket, { force: true });
  const server = createHttpServer((_request, response) => {
    try {
      response.end(JSON.stringify(status()));
    } catch (error) {
      // The replica is reopening as a member of a recovered cluster.
      response.statusCode = 503;
      response.end(String(error));
    }
  });
  await once(server.listen(socket), "listening");
  return { close: () => server.close().closeAllConnections() };
}
