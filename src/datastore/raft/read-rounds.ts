/**
 * Confirms linearizable reads on a Raft leader (Ongaro's thesis, section 6.4). Requests are grouped into numbered
 * rounds, and heartbeats carry the latest number. If a quorum echoes a number, no newer leader existed when that round
 * began. The leader chooses the numbers, so an old response cannot confirm a request that reuses a context.
 */

import { hasQuorum } from "./configuration.ts";
import type { Member } from "./member.ts";
import type { NodeId } from "./types.ts";

const maxRequests = 10_000;

interface ReadRequest {
  from: NodeId;
  context: string;
}

export class ReadRounds {
  readonly #leader: Member;
  /** Requests that arrived after the last round began. No heartbeat sent so far can confirm them. */
  #waiting: ReadRequest[] = [];
  /** The unconfirmed rounds by ascending number. `index` is the commit index at the start of the round. */
  readonly #open = new Map<number, { index: number; requests: ReadRequest[] }>();
  /** The number of requests in `#waiting` and `#open`. */
  #requestCount = 0;
  #lastRound = 0;
  /** The highest round that each member has echoed. It is at most `#lastRound`, which is the leader's own value. */
  readonly #echoed = new Map<NodeId, number>();

  constructor(leader: Member) {
    this.#leader = leader;
  }

  get hasOpenRound(): boolean {
    return this.#open.size > 0;
  }

  get heartbeatContext(): string {
    return this.hasOpenRound ? String(this.#lastRound) : "";
  }

  /** Drops the request if too many are pending. */
  request(from: NodeId, context: string): void {
    if (this.#requestCount >= maxRequests) return;
    this.#requestCount++;
    this.#waiting.push({ from, context });
  }

  /** Begins a round, for which the caller must send heartbeats. Returns false if no request waits. */
  begin(): boolean {
    if (this.#waiting.length === 0) return false;
    this.#open.set(++this.#lastRound, { index: this.#leader.log.commitIndex, requests: this.#waiting });
    this.#waiting = [];
    this.#echoed.set(this.#leader.id, this.#lastRound);
    // The leader may be the only voter.
    this.respondToConfirmed();
    return true;
  }

  onEcho(from: NodeId, context: string): void {
    const round = Number(context);
    if (round <= this.#lastRound && round > (this.#echoed.get(from) ?? 0)) this.#echoed.set(from, round);
  }

  respondToConfirmed(): void {
    const leader = this.#leader;
    for (const [round, { index, requests }] of this.#open) {
      if (!hasQuorum(leader.configuration, (id) => (this.#echoed.get(id) ?? 0) >= round)) return;
      this.#open.delete(round);
      this.#requestCount -= requests.length;
      for (const { from, context } of requests) {
        if (from === leader.id) leader.confirmedReads.push({ index, context });
        else leader.send(from, { type: "readIndexResponse", index, context });
      }
    }
  }
}
