/**
 * Implements the `expect` commands of a scenario (a scripted multi-member Raft test, see `scenario.ts`). Unlike
 * recorded output, `UPDATE_GOLDEN` does not rewrite them.
 *
 *     expect leader N | expect no leader | expect role N ROLE | expect term N TERM | expect vote N M
 *     expect commit N INDEX | expect log N TERM ... | expect applied N [TEXT ...] | expect last N INDEX
 *     expect voters N 1 2 3 | expect learners N [4] | expect joint N | expect not joint N
 *     expect progress N M searching|streaming|snapshot | expect answered N ID | expect unanswered N ID
 *     expect answers N ID COUNT
 *     expect equal         all running members have the same log and state
 */

import { assert } from "#lib/base/assert.ts";
import { isJoint } from "../configuration.ts";
import type { NodeId } from "../types.ts";
import type { ScenarioMember } from "./scenario-member.ts";
import { entriesOf } from "./scenario-notation.ts";

type Members = ReadonlyMap<NodeId, ScenarioMember>;

export function expectThat(members: Members, words: string[]): void {
  const isNegated = words[0] === "no" || words[0] === "not";
  const [property = "", ...rest] = isNegated ? words.slice(1) : words;
  if (property === "leader") return expectLeader(members, isNegated ? undefined : Number(rest[0]));
  if (property === "equal") return expectEqual(members);
  const member = members.get(Number(rest[0]));
  assert(member !== undefined, `member ${rest[0]} must exist`);
  if (property === "joint")
    return assertEqual(String(isJoint(member.running.member.configuration)), String(!isNegated), words);
  const expected = rest.slice(1).join(" ");
  return assertEqual(actualValue(member, property, rest), expected, words);
}

/** Returns a member's actual value, formatted like the expectation. */
function actualValue(member: ScenarioMember, property: string, rest: string[]): string {
  const { role, term, confState, progress } = member.running.status();
  const { log, vote } = member.running.member;
  switch (property) {
    case "role":
      return role;
    case "term":
      return String(term);
    case "vote":
      return String(vote);
    case "commit":
      return String(log.commitIndex);
    case "last":
      return String(log.lastIndex);
    case "log":
      return entriesOf(log)
        .map((entry) => entry.term)
        .join(" ");
    case "applied":
      return member.state.texts.join(" ");
    case "voters":
      return confState.voters.join(" ");
    case "learners":
      return confState.learners.join(" ");
    case "progress":
      return `${rest[1]} ${progress.get(Number(rest[1]))?.state}`;
    case "answered":
    case "unanswered":
      return (property === "answered") === countConfirmedReads(member, rest[1]) > 0
        ? `${rest[1]}`
        : "the opposite";
    case "answers":
      return `${rest[1]} ${countConfirmedReads(member, rest[1])}`;
    default:
      throw new Error(`unknown expectation ${property}`);
  }
}

function countConfirmedReads({ reads }: ScenarioMember, id: string | undefined): number {
  return reads.filter(({ context }) => context === id).length;
}

/** Checks the leader of the highest term. Stale leaders of lower terms are ignored. */
function expectLeader(members: Members, expected: NodeId | undefined): void {
  let newestTerm = 0;
  let leader: NodeId | undefined;
  for (const { id, node } of members.values()) {
    if (node === undefined || node.role !== "leader" || node.member.term <= newestTerm) continue;
    newestTerm = node.member.term;
    leader = id;
  }
  assert(leader === expected, `expected leader ${expected ?? "none"}, found ${leader ?? "none"}`);
}

function expectEqual(members: Members): void {
  const texts = [...members.values()].flatMap(({ node, state }) => {
    if (node === undefined) return [];
    const { log } = node.member;
    return [JSON.stringify([log.lastIndex, log.termAt(log.lastIndex), log.commitIndex, state])];
  });
  assert(new Set(texts).size === 1, `expected equal members, found ${texts.join(" and ")}`);
}

function assertEqual(actual: string, expected: string, words: string[]): void {
  assert(actual === expected, `expected ${words.join(" ")}, found ${actual}`);
}
