/** The status that a node reports about itself and its cluster. The field names are a released interface. */
import * as v from "valibot";
import { queryManagement } from "#ops/admin-client/management-client.ts";
import type { Node } from "#kube/kinds/resources.ts";

/** The reasons that a node reports during a normal start. */
export const notReadyReasons = {
  noLeader: "the datastore has no leader: a quorum of voters must be online",
  notRegistered: "the node has not registered yet",
  /** The Node object stays Ready while its process restarts. */
  kubeletStarting: "the kubelet has not started yet",
};

export interface Kubelet {
  node: Node | undefined;
  /** Whether the kubelet has started in the node's current process. The Node's status may be left over from an earlier one. */
  hasStarted: boolean;
}

export function kubeletProblem({ node, hasStarted }: Kubelet): string | undefined {
  const ready = node?.status?.conditions?.find((each) => each.type === "Ready");
  if (ready === undefined) return notReadyReasons.notRegistered;
  if (ready.status !== "True") return ready.message ?? ready.reason ?? "the node is not Ready";
  return hasStarted ? undefined : notReadyReasons.kubeletStarting;
}

const strings = v.array(v.string());

const member = v.object({
  name: v.string(),
  id: v.string(),
  address: v.string(),
  /** The host:port of the member's API server. Empty for a witness, which only votes. */
  apiAddress: v.string(),
  role: v.string(),
  online: v.boolean(),
  /**
   * `replicating` means that the member stores what the leader sends, and `mayFail` that writes would continue without
   * it. Both are absent if there is no leader.
   */
  replicating: v.exactOptional(v.boolean()),
  mayFail: v.exactOptional(v.boolean()),
  lagEntries: v.number(),
  failureDomain: v.string(),
  witness: v.boolean(),
});

export const backupStatusSchema = v.object({
  schedule: v.string(),
  destination: v.string(),
  keep: v.string(),
  volumes: v.exactOptional(v.boolean()),
  next: v.exactOptional(v.string()),
  last: v.exactOptional(
    v.object({ name: v.string(), time: v.string(), sizeBytes: v.number(), nodes: v.exactOptional(strings) }),
  ),
  /** Whether the last backup is in a bucket or on a network file system. */
  remote: v.exactOptional(v.boolean()),
  problems: strings,
});

const quotaLimit = v.object({
  usedBytes: v.number(),
  maxBytes: v.number(),
  member: v.string(),
  resource: v.string(),
});
const thinned = v.object({ until: v.string(), object: v.string() });

export const nodeStatusSchema = v.object({
  ready: v.boolean(),
  node: v.string(),
  version: v.string(),
  /** Why the node is not ready; empty if `ready` is true. */
  reason: v.string(),
  /** Names the damage while this node's copy of the datastore is corrupt. */
  corruption: v.exactOptional(v.string()),
  /** See `QuotaStatus`. */
  datastoreQuota: v.exactOptional(
    v.object({ data: quotaLimit, memory: v.exactOptional(quotaLimit), lacksSpace: v.boolean() }),
  ),
  highAvailability: v.object({
    enabled: v.boolean(),
    leader: v.string(),
    term: v.number(),
    revision: v.number(),
    /** -1 means that quorum is lost. */
    failuresToQuorumLoss: v.number(),
    members: v.array(member),
    /** The health of an external etcd, as seen from this node. `led` is true if it has a leader. */
    external: v.exactOptional(
      v.object({
        endpoints: strings,
        members: v.number(),
        alive: v.number(),
        led: v.boolean(),
        failures: strings,
      }),
    ),
    /** The desired number of voters, given enough nodes. */
    voterTarget: v.number(),
    /** The most recent role changes, oldest first. */
    decisions: v.array(v.object({ time: v.string(), reason: v.exactOptional(v.string()), text: v.string() })),
  }),
  addons: v.object({ enabled: strings, disabled: strings }),
  /** The state of enabled add-ons, one line each. */
  addonNotes: v.exactOptional(strings),
  /** The address of this node's etcd API, if it is served. */
  etcdApi: v.exactOptional(v.string()),
  /** Present once a backup schedule has been set. */
  backups: v.exactOptional(backupStatusSchema),
  /** This node's default backups, which a schedule replaces. Absent with an external etcd. */
  dailyBackups: v.exactOptional(
    v.object({
      enabled: v.boolean(),
      destination: v.string(),
      last: v.exactOptional(v.object({ name: v.string(), time: v.string() })),
      error: v.exactOptional(v.string()),
    }),
  ),
  /** How far back undo works on this node; see `UndoReach`. Absent while the undo history is off. */
  undoHistory: v.exactOptional(
    v.object({
      since: v.string(),
      thinnedChanges: v.exactOptional(thinned),
      thinnedDeletions: v.exactOptional(thinned),
      gapUntil: v.exactOptional(v.string()),
    }),
  ),
  /** Conditions that need an administrator's attention. */
  warnings: v.exactOptional(strings),
});

export type NodeStatus = v.InferOutput<typeof nodeStatusSchema>;

/** Whether the datastore is corrupt, and has no other member to repair it. */
export function needsRestore({ corruption, node, highAvailability }: NodeStatus): boolean {
  return corruption !== undefined && highAvailability.members.every(({ name }) => name === node);
}

export function readStatus(dataDir: string): Promise<NodeStatus> {
  return queryManagement(nodeStatusSchema, dataDir, "GET", "status", undefined, 10_000);
}
