/**
 * Lays out the dashboard's diagram of the Raft datastore, and simulates the failure of a member by the rules of
 * `replica/roles`.
 *
 * A failed voter is replaced by a standby, which replicates without voting, or else by a spare, which does neither. A
 * witness is a member that serves only as a tie-breaker.
 */
import type { Member } from "#ops/diagnostics/datastore.ts";

export interface SimulatedFailure {
  members: Member[];
  /** Empty if the quorum is lost. Any voter can win an election, so a new leader is only an example. */
  leader: string;
  hasQuorum: boolean;
  needsElection: boolean;
  /** The member that is promoted to replace the failed voter. */
  replacement: string | undefined;
}

export function simulateFailure(name: string, before: readonly Member[], leader: string): SimulatedFailure {
  const members = before.map((each) => ({ ...each, online: each.online && each.name !== name }));
  const voters = members.filter(({ role }) => role === "voter");
  const alive = voters.filter(({ online, replicating }) => online && replicating !== false);
  const mayFail = before.find((each) => each.name === name)?.mayFail ?? 2 * alive.length > voters.length;
  if (!mayFail || alive.length === 0)
    return { members, leader: "", hasQuorum: false, needsElection: false, replacement: undefined };
  const failed = voters.find((each) => each.name === name);
  const findOnline = (role: string) => members.find((each) => each.online && each.role === role);
  const replacement = failed && (findOnline("standby") ?? findOnline("spare"));
  if (failed && replacement) [failed.role, replacement.role] = [replacement.role, "voter"];
  const next = name === leader ? (alive.find(({ witness }) => !witness) ?? alive[0]!).name : leader;
  return {
    members,
    leader: next,
    hasQuorum: true,
    needsElection: name === leader,
    replacement: replacement?.name,
  };
}

export const diagramSize = { width: 440, height: 270 };
const maxNonVoters = 3;

/**
 * Places the voters in a ring, and the first few non-voters next to it on the leader's side. Fewer than three members
 * use the layout for three: see `vacantPositions`.
 */
export function memberPositions(
  members: readonly Member[],
  leader: string,
): Map<string, { x: number; y: number }> {
  if (members.length < 3)
    return new Map(members.map(({ name }, index) => [name, ringPosition(index, 3, 220)]));
  const voters = members.filter(({ role }) => role === "voter");
  const rotation = Math.round(0.7 * voters.length) - 1 - voters.findIndex(({ name }) => name === leader);
  const nonVoters = members
    .filter(({ role }) => role !== "voter")
    .toSorted((a, b) => Number(b.role === "standby") - Number(a.role === "standby"))
    .slice(0, maxNonVoters);
  const centreX = nonVoters.length === 0 ? 220 : 160;
  return new Map([
    ...voters.map(
      ({ name }, index) => [name, ringPosition(index + rotation, voters.length, centreX)] as const,
    ),
    ...nonVoters.map(
      ({ name }, index) => [name, { x: 385, y: 150 + 88 * (index - nonVoters.length / 2 + 0.2) }] as const,
    ),
  ]);
}

/** Returns the positions of the placeholders that fill the diagram up to three members. */
export function vacantPositions(members: readonly Member[]): { x: number; y: number }[] {
  return [0, 1, 2].slice(members.length).map((index) => ringPosition(index, 3, 220));
}

/** Three members form a triangle, like the feet of a trivet. */
function ringPosition(index: number, count: number, centreX: number): { x: number; y: number } {
  const [centreY, radius] = count === 3 ? [94, 108] : [122, count === 1 ? 0 : 84];
  const angle = Math.PI / 2 + (2 * Math.PI * (index + 1)) / count;
  return { x: centreX + 1.1 * radius * Math.cos(angle), y: centreY + radius * Math.sin(angle) };
}
