/**
 * Computes the quorums and the successors of a Raft configuration (Ongaro's thesis, chapter 4). Configurations are
 * immutable values. Any quorum of a configuration overlaps any quorum of its successor.
 */

import { assert } from "#lib/base/assert.ts";
import type { ConfChange, ConfState, NodeId } from "./types.ts";

/** Builds a configuration, which is joint if `outgoing` has members. Lists are sorted, so all members store equal JSON. */
export function configurationOf(
  voters: NodeId[],
  learners: NodeId[] = [],
  outgoing: NodeId[] = [],
): ConfState {
  return {
    voters: sortedSet(voters),
    learners: sortedSet(learners.filter((id) => !outgoing.includes(id))),
    votersOutgoing: sortedSet(outgoing),
    learnersNext: sortedSet(learners.filter((id) => outgoing.includes(id))),
    autoLeave: outgoing.length > 0,
  };
}

export function isJoint({ votersOutgoing }: ConfState): boolean {
  return votersOutgoing.length > 0;
}

export function isVoter({ voters, votersOutgoing }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id);
}

export function isMember(configuration: ConfState, id: NodeId): boolean {
  return isVoter(configuration, id) || configuration.learners.includes(id);
}

export function membersOf({ voters, votersOutgoing, learners }: ConfState): NodeId[] {
  return sortedSet([...voters, ...votersOutgoing, ...learners]);
}

/** Whether most voters agree. In a joint configuration, most outgoing voters must agree too. */
export function hasQuorum(configuration: ConfState, agrees: (id: NodeId) => boolean): boolean {
  const mostOf = (ids: NodeId[]): boolean =>
    2 * ids.reduce((sum, id) => sum + Number(agrees(id)), 0) > ids.length;
  return mostOf(configuration.voters) && (!isJoint(configuration) || mostOf(configuration.votersOutgoing));
}

/** Returns the reason why `change` cannot follow `current`, or undefined if it can. */
export function validateChange(current: ConfState, change: ConfChange): string | undefined {
  if (change.changes.length === 0) return isJoint(current) ? undefined : "the change has no steps";
  if (isJoint(current)) return "the configuration is still joint";
  return holdersAfter(change, "addVoter", current.voters).length === 0 ? "no voter would remain" : undefined;
}

export function nextConfiguration(current: ConfState, change: ConfChange): ConfState {
  const problem = validateChange(current, change);
  assert(problem === undefined, `a committed membership change must be valid, but ${problem}`);
  return configurationOf(
    holdersAfter(change, "addVoter", current.voters),
    holdersAfter(change, "addLearner", [...current.learners, ...current.learnersNext]),
    // One step adds or removes at most one voter, so the quorums overlap without a joint configuration.
    change.changes.length > 1 ? current.voters : [],
  );
}

/** Formats a configuration as `voters 1 4, outgoing 1 2, learners 3`. */
export function describeConfiguration({ voters, votersOutgoing, learners }: ConfState): string {
  return Object.entries({ voters, outgoing: votersOutgoing, learners })
    .filter(([, ids]) => ids.length > 0)
    .map(([name, ids]) => `${name} ${ids.map((id) => id.toString(16)).join(" ")}`)
    .join(", ");
}

/** Returns the members that have the role which `grant` gives. The last step that names a member decides its role. */
function holdersAfter({ changes }: ConfChange, grant: "addVoter" | "addLearner", before: NodeId[]): NodeId[] {
  const lastSteps = new Map(changes.map(({ nodeId, type }) => [nodeId, type]));
  return [...before, ...lastSteps.keys()].filter((id) => (lastSteps.get(id) ?? grant) === grant);
}

function sortedSet(ids: NodeId[]): NodeId[] {
  return [...new Set(ids)].sort((a, b) => a - b);
}
