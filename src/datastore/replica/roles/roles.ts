/**
 * Plans which datastore members are voters, standbys and spares. A standby is a Raft learner, a spare has no copy of
 * the data, and a witness is a tie-breaker node that runs only the datastore. The planner is a pure function that
 * returns at most one change, with an explanation. `membership-controller.ts` executes it.
 *
 * The rules, in order:
 * 1. Do nothing during a change or right after one.
 * 2. If a voter is unresponsive for `unresponsiveMs` and the live voters are a quorum, swap it with the best standby in
 *    one joint change.
 * 3. If there are too few voters, promote the best standbys. Keep the count odd, because an even count tolerates no
 *    more failures. Two nodes therefore remain one voter and one standby.
 * 4. Fill free standby slots with spares, replace unresponsive standbys, and demote surplus voters and standbys.
 * 5. Spread voters and standbys across failure domains if a live node allows it.
 *
 * To prevent flapping, a member must be continuously online before a promotion, for a time that doubles with each
 * recent outage (`requiredStableMs`). Less urgent changes wait longer after the previous change. A returning member has
 * no claim to its former role.
 */

import type { ConfChange } from "#datastore/raft/types.ts";
import type { DecisionReason } from "../types.ts";
import { bestSpare, bestStandby, countInDomain, demotionCandidate, sharesDomain } from "./role-candidates.ts";
import type { RoleMember, RoleView } from "./role-view.ts";

export interface RoleChange {
  changes: { type: "addVoter" | "addLearner" | "remove"; id: string }[];
  reason: DecisionReason;
  /** The names of the affected members. */
  subjects: string[];
  text: string;
}

/** The minimum delay after any change, so that its effect can be observed. */
export const settleMs = 500;
/** The minimum delay after a change before an unresponsive member is replaced. */
export const replaceDelayMs = 5_000;
/** The minimum delay after a change before members are spread across failure domains. */
export const rebalanceDelayMs = 30_000;

export function planRoles(view: RoleView): RoleChange | undefined {
  if (view.changing || view.sinceChangeMs < settleMs) return undefined;
  return (
    replaceUnresponsiveVoter(view) ??
    promote(view) ??
    fillStandbys(view) ??
    replaceUnresponsiveStandby(view) ??
    demoteSurplus(view) ??
    spreadVoters(view) ??
    spreadStandbys(view)
  );
}

/** Returns the number of voters for this many live members: odd, and at most `target`. */
export function desiredVoters(members: number, target: number): number {
  const limit = Math.min(members, target);
  return limit % 2 === 0 ? Math.max(limit - 1, 1) : limit;
}

/** Returns how many of the members can be voters at the same time. Witnesses must remain a minority. */
export function maxVoters(members: readonly { witness: boolean }[]): number {
  const witnesses = members.filter(({ witness }) => witness).length;
  const regular = members.length - witnesses;
  return regular + Math.min(witnesses, Math.max(regular - 1, 0));
}

/** Plans the removal of a member, with the promotion or demotion that keeps the number of voters odd. */
export function planRemoval(view: RoleView, id: string): RoleChange["changes"] {
  const member = view.members.find((each) => each.id === id);
  if (member === undefined || member.role === "spare") return [];
  const removal = { type: "remove" as const, id };
  if (member.role === "standby") return [removal];
  const rest = { ...view, members: view.members.filter((each) => each !== member) };
  const voters = withRole(rest, "voter");
  const standby = bestStandby(rest, voters);
  if (standby !== undefined) return [{ type: "addVoter", id: standby.id }, removal];
  const surplus = voters.length % 2 === 0 ? demotionCandidate(rest, voters) : undefined;
  return surplus === undefined ? [removal] : [{ type: "addLearner", id: surplus.id }, removal];
}

export function toConfChange(changes: RoleChange["changes"], parse: (id: string) => number): ConfChange {
  return { changes: changes.map(({ type, id }) => ({ type, nodeId: parse(id) })) };
}

function replaceUnresponsiveVoter(view: RoleView): RoleChange | undefined {
  if (view.sinceChangeMs < replaceDelayMs) return undefined;
  const voters = withRole(view, "voter");
  const victim = voters.find((voter) => isUnresponsive(view, voter) && !voter.isLeader);
  if (victim === undefined) return undefined;
  const live = voters.filter((voter) => !isUnresponsive(view, voter));
  if (live.length * 2 <= voters.length) return undefined;
  const standby = bestStandby(
    view,
    voters.filter((voter) => voter !== victim),
  );
  if (standby === undefined) return undefined;
  return {
    changes: [
      { type: "addVoter", id: standby.id },
      { type: "addLearner", id: victim.id },
    ],
    reason: "VoterReplaced",
    subjects: [standby.name, victim.name],
    text: `${standby.name} became a voter in place of ${victim.name}, which has not responded for ${silentSeconds(victim)} s`,
  };
}

function promote(view: RoleView): RoleChange | undefined {
  const voters = withRole(view, "voter");
  const eligible = view.members.filter(
    (member) => member.role === "voter" || (member.role === "standby" && !isUnresponsive(view, member)),
  );
  const desired = desiredVoters(maxVoters(eligible), view.targets.voters);
  if (voters.length >= desired) return undefined;
  const first = bestStandby(view, voters);
  if (first === undefined) return undefined;
  // An even count needs one more voter. An odd count grows by two in one change, so that it is never even.
  if (voters.length % 2 === 0) {
    return {
      changes: [{ type: "addVoter", id: first.id }],
      reason: "StandbyPromoted",
      subjects: [first.name],
      text: `${first.name} became a voter: ${voters.length + 1} voters survive the loss of ${voters.length / 2}`,
    };
  }
  const second = bestStandby(view, [...voters, first], first);
  if (second === undefined) return undefined;
  return {
    changes: [
      { type: "addVoter", id: first.id },
      { type: "addVoter", id: second.id },
    ],
    reason: "StandbyPromoted",
    subjects: [first.name, second.name],
    text: `${first.name} and ${second.name} became voters: the datastore now survives the loss of ${(voters.length + 1) / 2}`,
  };
}

/** Promotes a spare. A witness always replicates, but does not use a standby slot, because it serves no API. */
function fillStandbys(view: RoleView): RoleChange | undefined {
  const voters = withRole(view, "voter");
  const standbys = standbysOf(view);
  const desired = desiredVoters(maxVoters(view.members), view.targets.voters);
  const free = standbys.length < view.targets.standbys + Math.max(desired - voters.length, 0);
  const spare = bestSpare(view, [...voters, ...standbys], (member) => member.witness || free);
  if (spare === undefined) return undefined;
  return {
    changes: [{ type: "addLearner", id: spare.id }],
    reason: "SpareBecameStandby",
    subjects: [spare.name],
    text: spare.witness
      ? `${spare.name}, a witness, receives a copy of the datastore, to vote when it is needed`
      : `${spare.name} became a standby and receives a copy of the datastore`,
  };
}

function replaceUnresponsiveStandby(view: RoleView): RoleChange | undefined {
  const standbys = standbysOf(view);
  if (view.sinceChangeMs < replaceDelayMs || standbys.length < view.targets.standbys) return undefined;
  const victim = standbys.find((standby) => isUnresponsive(view, standby));
  const spare = bestSpare(view, [...withRole(view, "voter"), ...standbys]);
  if (victim === undefined || spare === undefined) return undefined;
  return {
    changes: [
      { type: "remove", id: victim.id },
      { type: "addLearner", id: spare.id },
    ],
    reason: "StandbyReplaced",
    subjects: [spare.name, victim.name],
    text: `${spare.name} became a standby in place of ${victim.name}, which has not responded for ${silentSeconds(victim)} s`,
  };
}

function demoteSurplus(view: RoleView): RoleChange | undefined {
  const voters = withRole(view, "voter");
  const standbys = standbysOf(view);
  const desired = desiredVoters(maxVoters(view.members), view.targets.voters);
  if (voters.length > desired) {
    const first = demotionCandidate(view, voters);
    if (first === undefined) return undefined;
    // An odd count shrinks by two in one change, so that it is never even.
    const others = voters.filter((voter) => voter !== first);
    const second = voters.length - desired >= 2 && others.length % 2 === 0 && demotionCandidate(view, others);
    const victims = second === false || second === undefined ? [first] : [first, second];
    // The live voters must be a quorum of the remaining voters.
    const remaining = voters.filter((voter) => !victims.includes(voter));
    if (remaining.filter((voter) => !isUnresponsive(view, voter)).length * 2 <= remaining.length)
      return undefined;
    return {
      changes: victims.map(({ id }) => ({ type: "addLearner", id })),
      reason: "VoterDemoted",
      subjects: victims.map(({ name }) => name),
      text: `${victims.map(({ name }) => name).join(" and ")} became ${victims.length === 1 ? "a standby" : "standbys"}: ${remaining.length} ${remaining.length === 1 ? "voter is" : "voters are"} enough for ${view.members.length} nodes`,
    };
  }
  if (voters.length < desired || standbys.length <= view.targets.standbys) return undefined;
  const victim = demotionCandidate(view, standbys);
  if (victim === undefined) return undefined;
  return {
    changes: [{ type: "remove", id: victim.id }],
    reason: "StandbyDemoted",
    subjects: [victim.name],
    text: `${victim.name} became a spare: ${view.targets.standbys} standbys are enough`,
  };
}

/** Swaps a voter only if that strictly improves the spread, so that two layouts never alternate. */
function spreadVoters(view: RoleView): RoleChange | undefined {
  if (view.sinceChangeMs < rebalanceDelayMs) return undefined;
  const voters = withRole(view, "voter");
  const colocated = voters
    .filter((voter) => !voter.isLeader && sharesDomain(voter, voters))
    .toSorted((a, b) => countInDomain(b, voters) - countInDomain(a, voters) || (a.id < b.id ? 1 : -1))[0];
  if (colocated === undefined) return undefined;
  const others = voters.filter((voter) => voter !== colocated);
  const standby = bestStandby(view, others);
  if (standby === undefined || standby.failureDomain === "") return undefined;
  if (countInDomain(colocated, voters) - countInDomain(standby, others) < 2) return undefined;
  return {
    changes: [
      { type: "addVoter", id: standby.id },
      { type: "addLearner", id: colocated.id },
    ],
    reason: "VotersSpread",
    subjects: [standby.name, colocated.name],
    text: `${standby.name} of failure domain "${standby.failureDomain}" became a voter in place of ${colocated.name}, whose domain "${colocated.failureDomain}" had ${countInDomain(colocated, voters)} voters`,
  };
}

/** Swaps a standby that shares its failure domain for a spare from a domain that has no copy of the data. */
function spreadStandbys(view: RoleView): RoleChange | undefined {
  if (view.sinceChangeMs < rebalanceDelayMs) return undefined;
  const dataMembers = [...withRole(view, "voter"), ...standbysOf(view)];
  const spare = bestSpare(view, dataMembers);
  if (spare === undefined || spare.failureDomain === "" || countInDomain(spare, dataMembers) > 0)
    return undefined;
  const colocated = standbysOf(view)
    .filter((standby) => sharesDomain(standby, dataMembers))
    .toSorted(
      (a, b) => countInDomain(b, dataMembers) - countInDomain(a, dataMembers) || (a.id < b.id ? 1 : -1),
    )[0];
  if (colocated === undefined) return undefined;
  return {
    changes: [
      { type: "remove", id: colocated.id },
      { type: "addLearner", id: spare.id },
    ],
    reason: "StandbysSpread",
    subjects: [spare.name, colocated.name],
    text: `${spare.name} became a standby in place of ${colocated.name}: no other node of failure domain "${spare.failureDomain}" held a copy`,
  };
}

function withRole(view: RoleView, role: RoleMember["role"]): RoleMember[] {
  return view.members.filter((member) => member.role === role);
}

/** Returns the standbys that count towards the target, which excludes witnesses. */
function standbysOf(view: RoleView): RoleMember[] {
  return withRole(view, "standby").filter((member) => !member.witness);
}

function isUnresponsive(view: RoleView, member: RoleMember): boolean {
  return member.silentMs >= view.targets.unresponsiveMs;
}

function silentSeconds(member: RoleMember): number {
  return Math.round(member.silentMs / 1000);
}
