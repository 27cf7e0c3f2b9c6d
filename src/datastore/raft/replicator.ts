/**
 * Copies a Raft leader's log to one follower (Ongaro's thesis, sections 3.5 and 10.2.2). Responses only update what is
 * known about the follower; `sendMissing` derives the messages from that. There is no retransmission timer: each
 * heartbeat response from a lagging follower causes an append, which the follower rejects if earlier ones were lost.
 */

import { isMember } from "./configuration.ts";
import type { Member } from "./member.ts";
import type { MemberProgress, Message, NodeId } from "./types.ts";

export class Replicator {
  readonly #leader: Member;
  readonly #to: NodeId;
  /** The follower's log is durable, and equal to the leader's, up to here. Never decreases. Safety rests only on this. */
  #matchIndex = 0;
  /**
   * An index at which the logs may be equal, at least `#matchIndex`. Until the follower confirms it, the window holds
   * only one append, because a wrong guess wastes all that follow. Undefined once it is confirmed.
   */
  #guess: number | undefined;
  /** The unacknowledged appends, oldest first. They continue from `#guess` or else `#matchIndex`, without gaps. */
  #window: { lastIndex: number; bytes: number }[] = [];
  /** While true, `#guess` is below the leader's log, and the window stays full. */
  #isSendingSnapshot = false;
  /** The follower's commit index if all appends arrive. If some do not, heartbeats make up for it. */
  #announcedCommit = 0;
  /** Whether to send an append even if it has to be empty, to get a response. */
  #needsResponse = false;
  /** Ticks since the follower's last response. */
  #silentTicks: number;

  constructor(leader: Member, to: NodeId, silentTicks: number) {
    this.#leader = leader;
    this.#to = to;
    this.#silentTicks = silentTicks;
    this.#guess = leader.log.lastIndex - 1;
  }

  get matchIndex(): number {
    return this.#matchIndex;
  }

  get progress(): MemberProgress {
    const logState = this.#guess === undefined ? "streaming" : "searching";
    return {
      match: this.#matchIndex,
      state: this.#isSendingSnapshot ? "snapshot" : logState,
      isResponsive: this.hasRespondedWithin(this.#leader.options.electionTicks),
    };
  }

  hasRespondedWithin(ticks: number): boolean {
    return this.#silentTicks <= ticks;
  }

  tick(): void {
    this.#silentTicks++;
  }

  /** Sends the entries and the commit index that the follower lacks, as far as the window allows. */
  sendMissing(): void {
    const { log } = this.#leader;
    while (this.#needsResponse || (this.#hasNews && this.#hasSpace)) {
      this.#needsResponse = false;
      if (this.#sentIndex < log.baseIndex) this.#sendSnapshot();
      else this.#sendAppend();
    }
  }

  sendHeartbeat(context: string): void {
    // A heartbeat compares no entries, so it may commit only those that are known to match.
    const commit = Math.min(this.#matchIndex, this.#leader.log.commitIndex);
    this.#leader.send(this.#to, { type: "heartbeat", commit, context });
  }

  onHeartbeatResponse(): void {
    this.#silentTicks = 0;
    this.checkForLoss();
  }

  /** Repeats an unconfirmed guess, or asks a lagging follower whether it has everything that was sent. */
  checkForLoss(): void {
    if (this.#isSendingSnapshot) return;
    if (this.#guess !== undefined) this.#restartFrom(this.#guess);
    this.#needsResponse = this.#guess !== undefined || this.#matchIndex < this.#leader.log.lastIndex;
  }

  /** Responses can be late, repeated or out of order. */
  onAppendResponse({ index = 0, reject = false, rejectHint = 0, logTerm = 0 }: Message): void {
    const { log } = this.#leader;
    this.#silentTicks = 0;
    // This leader sent no such index. Counting it could commit entries that are on no disk.
    if (index > log.lastIndex) return;
    if (!reject) {
      this.#onMatch(index);
      return;
    }
    // After one loss, the follower rejects the rest of the window too. Only the first rejection is news.
    const isNews = index > this.#matchIndex && (this.#guess === undefined || index === this.#guess);
    if (!isNews || this.#isSendingSnapshot) return;
    const bound = log.lastPossibleMatch(Math.min(rejectHint, index - 1), logTerm);
    this.#restartFrom(Math.max(bound, this.#matchIndex));
  }

  /** Presumes that the window is lost. A guess is not repeated here, or a broken connection would cause a busy loop. */
  onUnreachable(): void {
    if (this.#guess === undefined) this.#restartFrom(this.#matchIndex);
  }

  /** The next heartbeat response starts another attempt. */
  onSnapshotFailed(): void {
    this.#isSendingSnapshot = false;
  }

  /** The index after which the next append starts. */
  get #sentIndex(): number {
    return this.#window.at(-1)?.lastIndex ?? this.#guess ?? this.#matchIndex;
  }

  get #hasNews(): boolean {
    const { log } = this.#leader;
    return this.#sentIndex < log.lastIndex || this.#announcedCommit < log.commitIndex;
  }

  get #hasSpace(): boolean {
    if (this.#guess !== undefined) return this.#window.length === 0;
    const { windowAppends, windowBytes } = this.#leader.options.limits;
    return (
      this.#window.length < windowAppends &&
      this.#window.reduce((sum, { bytes }) => sum + bytes, 0) < windowBytes
    );
  }

  #onMatch(index: number): void {
    this.#matchIndex = Math.max(this.#matchIndex, index);
    if (this.#guess === undefined) {
      this.#window = this.#window.filter(({ lastIndex }) => lastIndex > index);
    } else if (this.#isSendingSnapshot && index < this.#leader.log.baseIndex) {
      this.#guess = Math.max(this.#guess, index);
    } else if (index >= this.#guess) {
      this.#isSendingSnapshot = false;
      this.#restartFrom(undefined);
    }
  }

  #restartFrom(guess: number | undefined): void {
    this.#guess = guess;
    this.#window = [];
  }

  #sendAppend(): void {
    const { log } = this.#leader;
    const index = this.#sentIndex;
    const entries = this.#hasSpace ? log.batchAfter(index) : [];
    const lastIndex = index + entries.length;
    const bytes = entries.reduce((sum, { data }) => sum + data.length, 0);
    if (entries.length > 0) this.#window.push({ lastIndex, bytes });
    this.#announcedCommit = Math.min(log.commitIndex, lastIndex);
    this.#leader.send(this.#to, {
      type: "append",
      index,
      logTerm: log.termAt(index),
      entries,
      commit: log.commitIndex,
    });
  }

  #sendSnapshot(): void {
    // The attempt fills the window even if nothing is sent, so it is repeated only after a response.
    this.#guess = this.#sentIndex;
    this.#window = [{ lastIndex: this.#guess, bytes: 0 }];
    const snapshot = this.progress.isResponsive ? this.#leader.options.takeSnapshot() : undefined;
    // The follower would ignore a snapshot from before it joined.
    if (snapshot === undefined || !isMember(snapshot.metadata.confState, this.#to)) return;
    this.#isSendingSnapshot = true;
    this.#leader.trace(`sent snapshot at index ${snapshot.metadata.index} to ${this.#to.toString(16)}`);
    this.#leader.send(this.#to, { type: "snapshot", snapshot });
  }
}
