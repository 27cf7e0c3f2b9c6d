/**
 * Derives problems of the Raft datastore and of backups from a node's /trivet/v1/status response. `trivet status`
 * prints the same data in its own format.
 */
import type { BackupState } from "./backups.ts";
import { failure, problemOf, warning } from "./problem.ts";
import type { Problem } from "./problem.ts";

export interface Member {
  name: string;
  role: string;
  online: boolean;
  /**
   * `replicating` means that the member stores what the leader sends, and `mayFail` that writes would continue without
   * it. Both are absent if there is no leader.
   */
  replicating?: boolean;
  mayFail?: boolean;
  lagEntries: number;
  /** The API server's host:port. Empty for a witness, which only votes. */
  apiAddress?: string;
  witness: boolean;
}

/** The part of the status response that this file and the dashboard read. */
export interface ClusterStatus extends BackupState {
  node: string;
  version: string;
  /** Names the damage while this node's copy of the datastore is corrupt. */
  corruption?: string;
  highAvailability: {
    leader: string;
    term: number;
    revision: number;
    /** -1 means that quorum is lost. */
    failuresToQuorumLoss: number;
    members: readonly Member[];
    external?: { members: number; alive: number };
    decisions: readonly { time: string; text: string }[];
  };
  addons?: { enabled: readonly string[] };
  /** Each warning has the form "cause; next step". */
  warnings?: readonly string[];
}

const degradedEtcd = warning(
  "The external etcd is degraded",
  "Some of its members are not responding.",
  'Start the members that "trivet status" fails to reach.',
);

export function statusProblems({
  node,
  highAvailability,
  corruption,
  backups,
  warnings = [],
}: ClusterStatus): Problem[] {
  const { failuresToQuorumLoss, members, external } = highAvailability;
  const stopped: Problem = {
    severity: "failure",
    title: "Writes have stopped",
    cause: "This node has no quorum of datastore voters. Other nodes may have one. Pods keep running.",
    nextStep: 'Start the failed nodes. "trivet status" asks the other members, and shows what else to do.',
  };
  return [
    ...(failuresToQuorumLoss < 0 ? [stopped] : []),
    // With other members, the node repairs itself and reports a warning.
    ...(corruption !== undefined && members.every(({ name }) => name === node)
      ? [failure("The datastore is corrupt", corruption, '"trivet status" shows how to restore a backup.')]
      : []),
    ...members.flatMap((each) => memberProblem(each) ?? []),
    ...(external && external.alive < external.members ? [degradedEtcd] : []),
    ...warnings.map((text) => problemOf("warning", "The cluster needs attention", text)),
    ...(backups?.problems ?? []).map((text) =>
      problemOf("warning", "Backups are failing", text, { defaultNextStep: 'See "trivet backups".' }),
    ),
  ];
}

function memberProblem({ name, role, online, replicating }: Member): Problem | undefined {
  if (!online)
    return warning(
      `Datastore member ${name} is offline`,
      `This ${role} is not responding.`,
      "Start the node. It catches up automatically.",
    );
  if (role !== "voter" || replicating !== false) return undefined;
  return warning(
    `Datastore member ${name} is not replicating`,
    "This voter responds, but does not store new writes.",
    "Check the node's disk and its log.",
  );
}
