/**
 * Checks the Raft safety properties (the Raft paper, figure 3) and the core's additional guarantees after every step of
 * a scenario (a scripted multi-member Raft test, see `scenario.ts`). The recorded output shows only what happened;
 * these checks show that it was correct.
 */

import { assert } from "#lib/base/assert.ts";
import { hasQuorum } from "../configuration.ts";
import type { Member } from "../member.ts";
import type { Entry, NodeId } from "../types.ts";
import type { AppliedState, ScenarioMember } from "./scenario-member.ts";
import { entriesOf, formatEntry } from "./scenario-notation.ts";

export class ScenarioInvariants {
  readonly #members: ReadonlyMap<NodeId, ScenarioMember>;
  readonly #leaders = new Map<number, NodeId>();
  /** The votes cast, keyed by "MEMBER TERM". */
  readonly #votes = new Map<string, NodeId>();
  /** The committed entries by index. `byTerm` is the term of the leader that committed the entry. */
  readonly #committed = new Map<number, { entry: string; term: number; byTerm: number }>();
  readonly #applied = new Map<number, string>();
  readonly #durableTerm = new Map<NodeId, number>();
  readonly #lastCommit = new WeakMap<object, number>();
  readonly #checkedLeaderTerms = new WeakMap<object, number>();

  constructor(members: ReadonlyMap<NodeId, ScenarioMember>) {
    this.#members = members;
  }

  check(): void {
    const members = [...this.#members.values()];
    for (const member of members) {
      this.#checkVote(member);
      this.#checkLeader(member);
      this.#checkCommit(member);
      this.#checkApplied(member.state);
      checkProgress(member, this.#members);
    }
    for (const [position, one] of members.entries()) {
      for (const other of members.slice(position + 1)) checkLogMatching(one, other);
    }
  }

  /** Checks that terms never decrease and that a member votes once per term, even across crashes. */
  #checkVote({ id, storage }: ScenarioMember): void {
    const { term, vote } = storage.hardState;
    assert(term >= (this.#durableTerm.get(id) ?? 0), `the durable term of ${id} must not decrease`);
    this.#durableTerm.set(id, term);
    if (vote === 0) return;
    const before = this.#votes.get(`${id} ${term}`);
    assert(before === undefined || before === vote, `${id} must vote only once in term ${term}`);
    this.#votes.set(`${id} ${term}`, vote);
  }

  /** Checks election safety and leader completeness. */
  #checkLeader({ id, node }: ScenarioMember): void {
    if (node === undefined || node.role !== "leader") return;
    const { member } = node;
    if (this.#checkedLeaderTerms.get(member) === member.term) return;
    this.#checkedLeaderTerms.set(member, member.term);
    const other = this.#leaders.get(member.term);
    assert(other === undefined || other === id, `term ${member.term} must have only one leader`);
    this.#leaders.set(member.term, id);
    for (const [index, { term, byTerm }] of this.#committed) {
      if (byTerm >= member.term || index <= member.log.baseIndex) continue;
      assert(member.log.has(index, term), `the leader of term ${member.term} must have entry ${index}`);
    }
  }

  /** Checks state machine safety, and that committed entries are durable on a quorum. */
  #checkCommit({ node }: ScenarioMember): void {
    if (node === undefined) return;
    const { member } = node;
    const { log } = member;
    const seen = this.#lastCommit.get(member) ?? log.baseIndex;
    assert(log.commitIndex >= seen, `the commit index of ${member.id} must not decrease`);
    this.#lastCommit.set(member, log.commitIndex);
    for (const entry of entriesOf(log).filter(({ index }) => index > seen && index <= log.commitIndex)) {
      const known = this.#committed.get(entry.index);
      if (known === undefined) {
        this.#checkDurable(member, entry);
        this.#committed.set(entry.index, {
          entry: formatEntry(entry),
          term: entry.term,
          byTerm: member.term,
        });
      } else {
        assert(
          known.entry === formatEntry(entry),
          `entry ${entry.index} must be identical on all members that committed it`,
        );
      }
    }
  }

  #checkDurable({ id, configuration }: Member, { index, term }: Entry): void {
    const isDurable = hasQuorum(
      configuration,
      (voter) => this.#members.get(voter)?.storage.holds(index, term) === true,
    );
    assert(isDurable, `entry ${index}@${term} must be durable on a quorum when ${id} commits it`);
  }

  /** Checks that all members have the same state and configuration at the same index. */
  #checkApplied({ index, texts, confState }: AppliedState): void {
    // Skip index 0, at which a joining member has no configuration yet.
    if (index === 0) return;
    const text = JSON.stringify([texts, confState]);
    const known = this.#applied.get(index);
    assert(known === undefined || known === text, `the states at index ${index} must be equal`);
    this.#applied.set(index, text);
  }
}

/** Checks that each follower's disk contains the entry at its match index. */
function checkProgress({ node }: ScenarioMember, members: ReadonlyMap<NodeId, ScenarioMember>): void {
  if (node === undefined || node.role !== "leader") return;
  const { log } = node.member;
  for (const [id, { match }] of node.status().progress) {
    assert(match <= log.lastIndex, `the match index of ${id} must be within the leader's log`);
    const term = match > log.baseIndex ? log.termAt(match) : undefined;
    // Skip followers in another term, because a newer leader may have overwritten their acknowledged entries.
    if (term === undefined || !isFollowing(members.get(id), node.member.term)) continue;
    assert(
      members.get(id)?.storage.holds(match, term) === true,
      `${id} must have ${match}@${term} on its disk`,
    );
  }
}

function isFollowing(member: ScenarioMember | undefined, term: number): boolean {
  return member?.node !== undefined && member.node.member.term === term;
}

/** Checks log matching: if two logs have the same term at an index, they are identical up to that index. */
function checkLogMatching(one: ScenarioMember, other: ScenarioMember): void {
  if (one.node === undefined || other.node === undefined) return;
  const a = one.node.member.log;
  const b = other.node.member.log;
  const first = Math.max(a.baseIndex, b.baseIndex) + 1;
  let mustMatch = false;
  for (let index = Math.min(a.lastIndex, b.lastIndex); index >= first; index--) {
    const [entryA] = a.batchAfter(index - 1, index);
    const [entryB] = b.batchAfter(index - 1, index);
    assert(entryA !== undefined && entryB !== undefined, "both logs have the entry");
    mustMatch ||= entryA.term === entryB.term;
    if (!mustMatch) continue;
    assert(
      formatEntry(entryA) === formatEntry(entryB),
      `the logs of ${one.id} and ${other.id} must match at ${index}`,
    );
  }
}
