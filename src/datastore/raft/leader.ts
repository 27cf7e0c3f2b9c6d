/**
 * One term of a Raft member's leadership. The object is dropped when the member steps down, so nothing that it knows
 * can leak into another term. Events only record facts; `reconcile` draws all conclusions from them.
 */

import { hasQuorum, isJoint, isMember, isVoter, membersOf, validateChange } from "./configuration.ts";
import type { Member } from "./member.ts";
import { ReadRounds } from "./read-rounds.ts";
import { Replicator } from "./replicator.ts";
import { ProposalDroppedError } from "./types.ts";
import type { ConfChange, Entry, MemberProgress, NodeId } from "./types.ts";

const noData = new Uint8Array(0);

export class Leader {
  /** One for each other member of the configuration. */
  readonly replicators = new Map<NodeId, Replicator>();
  readonly reads: ReadRounds;
  readonly #member: Member;
  /** The index of the empty entry that opens this term. Exactly the entries from here on are this leader's own. */
  readonly #firstOwnIndex: number;
  /** The data size of this leader's own entries that it has not applied yet. */
  #backlogBytes = 0;
  #ticksSinceHeartbeat = 0;
  #ticksSinceQuorumCheck = 0;
  /** The leadership transfer in progress. Its target is another voter. The log does not grow, so the target catches up. */
  #transfer: { target: NodeId; ticks: number; isRequested: boolean } | undefined;

  constructor(member: Member) {
    this.#member = member;
    this.reads = new ReadRounds(member);
    this.#appendData(noData);
    this.#firstOwnIndex = member.log.lastIndex;
    this.#addReplicators(Infinity);
    member.trace(`became leader at term ${member.term}`);
  }

  get progress(): Map<NodeId, MemberProgress> {
    const { configuration, writes } = this.#member;
    const own: MemberProgress = { match: writes.durableIndex, state: "streaming", isResponsive: true };
    return new Map(membersOf(configuration).map((id) => [id, this.replicators.get(id)?.progress ?? own]));
  }

  /** Commits, confirms and sends whatever the events since the last call have made possible. */
  reconcile(): void {
    this.#commit();
    // Whichever member leads completes a joint change (Ongaro's thesis, section 4.3).
    if (isJoint(this.#member.configuration) && this.#changeBlocker === undefined)
      this.proposeChange({ changes: [] });
    for (const replicator of this.replicators.values()) replicator.sendMissing();
    this.reads.respondToConfirmed();
    this.#sendHeartbeats();
    this.#requestTakeover();
  }

  /** Returns false if no quorum has responded for an election timeout. The leader must then step down (section 6.2). */
  tick(extraTicks: number): boolean {
    const { configuration, options } = this.#member;
    this.#ticksSinceHeartbeat++;
    for (const replicator of this.replicators.values()) replicator.tick();
    // A transfer's target may need two flushes and a round trip to catch up.
    const transferTicks = options.electionTicks + 3 * extraTicks;
    if (this.#transfer !== undefined && ++this.#transfer.ticks >= transferTicks) this.#transfer = undefined;
    const ticks = ++this.#ticksSinceQuorumCheck;
    if (ticks < options.electionTicks + extraTicks) return true;
    this.#ticksSinceQuorumCheck = 0;
    return hasQuorum(
      configuration,
      (id) => id === options.id || this.replicators.get(id)?.hasRespondedWithin(ticks) === true,
    );
  }

  propose(data: Uint8Array): void {
    if (this.#transfer !== undefined) throw new ProposalDroppedError("leadership is being transferred");
    if (
      this.#backlogBytes > 0 &&
      this.#backlogBytes + data.length > this.#member.options.limits.backlogBytes
    ) {
      throw new ProposalDroppedError("too much uncommitted data");
    }
    this.#appendData(data);
  }

  proposeChange(confChange: ConfChange): void {
    const { configuration, log, term } = this.#member;
    // An invalid change would stop every member once it is committed.
    const problem = this.#changeBlocker ?? validateChange(configuration, confChange);
    if (problem !== undefined) throw new ProposalDroppedError(problem);
    log.put({ index: log.lastIndex + 1, term, type: "confChange", data: noData, confChange });
  }

  /** Replaces a transfer to another voter. A transfer to the leader itself only cancels. */
  transferTo(target: NodeId): void {
    const member = this.#member;
    if (!isVoter(member.configuration, target) || target === this.#transfer?.target) return;
    this.#transfer = target === member.id ? undefined : { target, ticks: 0, isRequested: false };
    this.replicators.get(target)?.checkForLoss();
    member.trace(`transfers leadership to ${target.toString(16)}`);
  }

  onHeartbeatResponse(from: NodeId, context: string): void {
    this.replicators.get(from)?.onHeartbeatResponse();
    this.reads.onEcho(from, context);
    // The target is still a follower. It ignores the request until it has applied all membership changes.
    if (from === this.#transfer?.target) this.#transfer.isRequested = false;
  }

  onApplied(entries: readonly Entry[]): void {
    for (const { index, data } of entries)
      if (index >= this.#firstOwnIndex) this.#backlogBytes -= data.length;
  }

  onConfigurationChange(): void {
    const { configuration } = this.#member;
    for (const id of this.replicators.keys()) if (!isMember(configuration, id)) this.replicators.delete(id);
    // A new member counts as responsive, because the next quorum check may come before its first response.
    this.#addReplicators(0);
    if (this.#transfer !== undefined && !isVoter(configuration, this.#transfer.target))
      this.#transfer = undefined;
  }

  /** Until this holds, earlier leaders may have committed more than this one knows, and its entries can be replaced. */
  get #hasCommittedOwnEntry(): boolean {
    return this.#member.log.commitIndex >= this.#firstOwnIndex;
  }

  /** Why no membership change may be appended now. Only the quorums of consecutive configurations surely overlap. */
  get #changeBlocker(): string | undefined {
    const { log } = this.#member;
    if (this.#transfer !== undefined) return "leadership is being transferred";
    // Otherwise a member that holds a competing change from an earlier leader could still be elected.
    if (!this.#hasCommittedOwnEntry) return "this leader has not committed an entry of its term yet";
    return log.hasUnappliedChange(log.lastIndex) ? "another membership change is in progress" : undefined;
  }

  /** The leader writes in parallel with its followers, and counts only what it has flushed (section 10.2.1). */
  #durableIndexOf(id: NodeId): number {
    return id === this.#member.id
      ? this.#member.writes.durableIndex
      : (this.replicators.get(id)?.matchIndex ?? 0);
  }

  /** The highest index that a quorum has stored is where one member's stored part ends, so only those are tested. */
  #commit(): void {
    this.#commitIfOnQuorum(this.#member.writes.durableIndex);
    for (const { matchIndex } of this.replicators.values()) this.#commitIfOnQuorum(matchIndex);
  }

  #commitIfOnQuorum(index: number): void {
    const { configuration, log } = this.#member;
    // An entry of an earlier term can be overwritten even though a quorum has it (section 3.6.2).
    if (index <= log.commitIndex || index < this.#firstOwnIndex) return;
    if (hasQuorum(configuration, (id) => this.#durableIndexOf(id) >= index)) log.commit(index);
  }

  /** Reads wait for the open round or the periodic heartbeat, so they add at most one broadcast per round trip. */
  #sendHeartbeats(): void {
    const isDue = this.#ticksSinceHeartbeat >= this.#member.options.heartbeatTicks;
    if (isDue) this.#ticksSinceHeartbeat = 0;
    const mayBeginRound = this.#hasCommittedOwnEntry && (isDue || !this.reads.hasOpenRound);
    const hasBegunRound = mayBeginRound && this.reads.begin();
    if (!isDue && !hasBegunRound) return;
    for (const replicator of this.replicators.values()) replicator.sendHeartbeat(this.reads.heartbeatContext);
  }

  /** Asks the target of a transfer to campaign, once it has the whole log (section 3.10). */
  #requestTakeover(): void {
    const transfer = this.#transfer;
    if (transfer === undefined || transfer.isRequested) return;
    if (this.#durableIndexOf(transfer.target) < this.#member.log.lastIndex) return;
    transfer.isRequested = true;
    this.#member.send(transfer.target, { type: "timeoutNow" });
  }

  #appendData(data: Uint8Array): void {
    const { log, term } = this.#member;
    log.put({ index: log.lastIndex + 1, term, type: "normal", data });
    this.#backlogBytes += data.length;
  }

  #addReplicators(silentTicks: number): void {
    const member = this.#member;
    for (const id of membersOf(member.configuration)) {
      if (id !== member.id && !this.replicators.has(id))
        this.replicators.set(id, new Replicator(member, id, silentTicks));
    }
  }
}
