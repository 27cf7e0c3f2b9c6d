/**
 * Checks the Raft safety properties (the Raft paper, figure 3) after every step of the core simulation: election
 * safety, log matching, leader completeness and state machine safety. It also checks that committed entries are durable
 * on a quorum. Each new observation is compared with all earlier ones.
 */

import { hasQuorum } from "#datastore/raft/configuration.ts";
import type { Entry, Message, NodeId } from "#datastore/raft/types.ts";
import type { CoreMachine } from "./core-machine.ts";
import { Violation } from "./violation.ts";

interface CommittedEntry {
  term: number;
  /** An upper bound on the term in which the entry was committed. */
  committedInTerm: number;
}

export class CoreInvariants {
  /** The highest index that is committed anywhere. */
  maxCommitted = 0;
  readonly #machines: ReadonlyMap<NodeId, CoreMachine>;
  readonly #leaders = new Map<number, NodeId>();
  readonly #committed = new Map<number, CommittedEntry>();
  /** The observed entries, keyed by "index/term". */
  readonly #entries = new Map<string, { content: string; previousTerm: number | undefined }>();
  readonly #states = new Map<number, number>();
  /** The last checked commit index of each Raft instance. A restart creates a new instance. */
  readonly #seenCommit = new WeakMap<object, number>();
  readonly #seenLeaderTerm = new WeakMap<object, number>();

  constructor(machines: ReadonlyMap<NodeId, CoreMachine>) {
    this.#machines = machines;
  }

  afterStep(machine: CoreMachine): void {
    if (machine.node === undefined) return;
    const { member } = machine.node;
    if (machine.node.role === "leader" && this.#seenLeaderTerm.get(member) !== member.term) {
      this.#seenLeaderTerm.set(member, member.term);
      this.#checkLeader(machine);
    }
    this.#checkCommits(machine);
  }

  /** Checks log matching by induction: the same index and term must imply the same entry and the same predecessor. */
  onEntries(machine: CoreMachine, entries: readonly Entry[]): void {
    for (const entry of entries) {
      const key = `${entry.index}/${entry.term}`;
      const content = `${entry.data.join()} ${JSON.stringify(entry.confChange?.changes)}`;
      const previousTerm = machine.node?.member.log.termAt(entry.index - 1);
      const known = this.#entries.get(key);
      if (known === undefined) {
        this.#entries.set(key, { content, previousTerm });
      } else if (known.content !== content) {
        throw new Violation(`log matching: two different entries at ${key}`);
      } else if (previousTerm !== undefined && known.previousTerm !== undefined) {
        if (known.previousTerm !== previousTerm)
          throw new Violation(`log matching: two different predecessors of ${key}`);
      }
    }
  }

  /** Checks state machine safety. This covers the configuration too, because it is part of the state's hash. */
  onApplied(machine: CoreMachine): void {
    const { index, hash } = machine.state;
    const known = this.#states.get(index);
    if (known === undefined) this.#states.set(index, hash);
    else if (known !== hash) throw new Violation(`states differ at index ${index} on ${machine.id}`);
  }

  /** Checks that a granted vote is on the voter's disk, unless a later term has replaced it. */
  onVoted({ id, disk: { hardState } }: CoreMachine, { to, term = 0 }: Message): void {
    if (hardState.term > term || (hardState.term === term && hardState.vote === to)) return;
    throw new Violation(`${id} sent a vote in term ${term} that is not durable`);
  }

  #checkLeader({ node, id }: CoreMachine): void {
    if (node === undefined) return;
    const { term, log } = node.member;
    const other = this.#leaders.get(term);
    if (other !== undefined && other !== id)
      throw new Violation(`term ${term} has two leaders: ${other}, ${id}`);
    this.#leaders.set(term, id);
    for (let index = this.maxCommitted; index > log.baseIndex; index--) {
      const entry = this.#committed.get(index);
      // This leader need not have entries that were committed in a later term.
      if (entry === undefined || entry.committedInTerm >= term) continue;
      if (!log.has(index, entry.term)) {
        throw new Violation(
          `leader completeness: ${id} leads term ${term} without entry ${index}/${entry.term}`,
        );
      }
      // Log matching covers the earlier entries.
      return;
    }
  }

  #checkCommits(machine: CoreMachine): void {
    if (machine.node === undefined) return;
    const { member } = machine.node;
    const { commitIndex: committed, baseIndex } = member.log;
    const seen = this.#seenCommit.get(member) ?? baseIndex;
    if (committed < seen) throw new Violation(`the commit index of ${machine.id} decreased`);
    this.#seenCommit.set(member, committed);
    for (let index = Math.max(seen + 1, baseIndex); index <= committed; index++) {
      const term = member.log.termAt(index);
      const known = this.#committed.get(index);
      if (known !== undefined) {
        if (known.term !== term) throw new Violation(`committed entry ${index} differs on ${machine.id}`);
        continue;
      }
      if (index === committed && term !== member.term)
        throw new Violation(`${machine.id} committed ${index}/${term} without an entry of its own term`);
      this.#checkDurable(machine, index, term);
      this.#committed.set(index, { term, committedInTerm: member.term });
      this.maxCommitted = Math.max(this.maxCommitted, index);
    }
  }

  /**
   * The first machine to see an entry as committed is the leader that committed it, so its configuration defines the
   * quorum.
   */
  #checkDurable({ node, id }: CoreMachine, index: number, term: number): void {
    if (node === undefined) return;
    const holds = (voter: NodeId): boolean => this.#machines.get(voter)?.holdsDurably(index, term) === true;
    if (!hasQuorum(node.member.configuration, holds)) {
      throw new Violation(`entry ${index}/${term} was committed by ${id} without being durable on a quorum`);
    }
  }
}
