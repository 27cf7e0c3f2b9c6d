/**
 * Decides from the members' responses whether the datastore has lost its quorum. `trivet status` and `trivet recover`
 * both use this verdict, because one node's lack of a leader proves nothing: the node may be partitioned, starting, or
 * waiting for its data. Pure.
 */
import type { MemberRecord, ReplicaSurvey } from "#datastore/replica/types.ts";

export interface QuorumResponses {
  /** The log positions of the control-plane nodes that responded, the local node's first. */
  surveys: readonly ReplicaSurvey[];
  /** The witnesses that responded. They report no log position. */
  witnesses: readonly { id: string; name: string; hasLeader: boolean }[];
  /** The members that did not respond. */
  silent: readonly MemberRecord[];
}

export type QuorumVerdict =
  /** `node` is in contact with a leader. `isMember` is false if the local node is known not to be in that cluster. */
  | { state: "led"; node: string; isMember: boolean }
  /** A quorum of voters is running, but has no leader. */
  | { state: "electing"; reachable: number; voters: number }
  /** The silent members may be lost, or may have a quorum of their own. Even one may have become the only voter. */
  | { state: "unknown"; silent: string[] }
  /** Every member responded, but too many voters have lost their data. `survivor` has the newest log. */
  | { state: "lost"; survivor: string | undefined };

export function judgeQuorum({ surveys, witnesses, silent }: QuorumResponses): QuorumVerdict {
  const ready = surveys.find((survey) => survey.ready);
  if (ready !== undefined)
    return { state: "led", node: nameOf(ready), isMember: isMemberOf(surveys[0]!, ready) };
  const witness = witnesses.find(({ hasLeader }) => hasLeader);
  if (witness !== undefined) return { state: "led", node: witness.name, isMember: true };
  const { newest, alive } = findSurvivors({ surveys, witnesses });
  const voters = newest?.voters ?? [];
  const reachable = voters.filter((id) => alive.has(id)).length;
  // A voter whose log is in doubt votes only after it has heard from enough of the others.
  const abstaining =
    (voters.length - reachable + 1) * 2 <= voters.length
      ? []
      : surveys.filter(
          ({ memberId: id, isTailInDoubt }) => isTailInDoubt && alive.has(id) && voters.includes(id),
        );
  if (reachable > 0 && (reachable === voters.length || (reachable - abstaining.length) * 2 > voters.length))
    return { state: "electing", reachable, voters: voters.length };
  if (silent.length > 0) return { state: "unknown", silent: [...new Set(silent.map(({ name }) => name))] };
  return { state: "lost", survivor: newest?.lastIndex ? nameOf(newest) : undefined };
}

/** Returns the survey with the newest log, and the IDs of the members of its cluster that responded. */
export function findSurvivors({ surveys, witnesses }: Omit<QuorumResponses, "silent">): {
  newest: ReplicaSurvey | undefined;
  alive: Set<string>;
} {
  const [newest] = surveys.toSorted(
    (a, b) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex || (a.memberId < b.memberId ? -1 : 1),
  );
  const sameCluster = surveys.filter(({ clusterId }) => clusterId === newest?.clusterId);
  return {
    newest,
    alive: new Set([...sameCluster.map(({ memberId }) => memberId), ...witnesses.map(({ id }) => id)]),
  };
}

export function nameOf(survey: ReplicaSurvey): string {
  return survey.members.find(({ id }) => id === survey.memberId)?.name ?? survey.memberId;
}

/** A replica that waits to replace its former member has no record of itself. */
function isMemberOf({ clusterId, memberId, members }: ReplicaSurvey, other: ReplicaSurvey): boolean {
  const own = members.find(({ id }) => id === memberId);
  return (
    clusterId === other.clusterId &&
    (own === undefined || other.members.some(({ name }) => name === own.name))
  );
}
