/**
 * Implements linearizable reads for the datastore. One Raft ReadIndex round serves all reads that arrived before it
 * started. A round that times out is retried with a new ID, because a response to the old ID may not cover later writes
 * (etcd#21399).
 */

import { assert } from "#lib/base/assert.ts";
import type { Clock } from "#lib/base/ports.ts";
import { noLeaderError, overloadError, stoppedError } from "./errors.ts";

interface Reader {
  deadlineMs: number;
  resolve(): void;
  reject(error: Error): void;
}

interface Round {
  context: string;
  startedMs: number;
  readers: Reader[];
}

const retryMs = 300;
/**
 * Like writes, reads fail if there is no leader for longer than elections take. Waiting would only pile up requests.
 */
const leaderlessTimeoutMs = 4000;
const maxReaders = 16384;

export class LinearizableReads {
  readonly #clock: Clock;
  readonly #readIndex: (context: string) => void;
  readonly #contextPrefix: string;
  readonly #hasLeader: () => boolean;
  #rounds = 0;
  #leaderDeadlineMs: number;
  #waiting: Reader[] = [];
  /** The only round in flight. Invariant: all of its reads arrived before it started. */
  #round: Round | undefined;
  /** Confirmed rounds, oldest first. Invariant: a read resolves only after its round's index is applied locally. */
  #confirmed: { index: number; readers: Reader[] }[] = [];

  /** `readIndex` starts a round. `contextPrefix` must be unique across replicas and restarts. */
  constructor(
    clock: Clock,
    contextPrefix: string,
    hasLeader: () => boolean,
    readIndex: (context: string) => void,
  ) {
    this.#clock = clock;
    this.#hasLeader = hasLeader;
    this.#leaderDeadlineMs = clock.monotonicMs() + leaderlessTimeoutMs;
    this.#contextPrefix = contextPrefix;
    this.#readIndex = readIndex;
  }

  /** Resolves when the local store contains every write that was acknowledged before the call. */
  read(timeoutMs: number): Promise<void> {
    if (!this.#hasLeader() && this.#isLeaderless(this.#clock.monotonicMs()))
      return Promise.reject(noLeaderError());
    if (this.#waiting.length >= maxReaders) return Promise.reject(overloadError());
    return new Promise((resolve, reject) => {
      this.#waiting.push({ deadlineMs: this.#clock.monotonicMs() + timeoutMs, resolve, reject });
    });
  }

  /**
   * Starts a round if reads are waiting and no round is in flight. Called once per Raft loop iteration, to batch reads.
   */
  startRound(): void {
    if (this.#round !== undefined || this.#waiting.length === 0) return;
    this.#start(this.#waiting);
    this.#waiting = [];
  }

  onReadState(context: string, index: number, appliedIndex: number): void {
    if (this.#round?.context !== context) return;
    this.#confirmed.push({ index, readers: this.#round.readers });
    this.#round = undefined;
    this.onApplied(appliedIndex);
    this.startRound();
  }

  onApplied(index: number): void {
    while (this.#confirmed[0] !== undefined && this.#confirmed[0].index <= index) {
      for (const reader of this.#confirmed[0].readers) reader.resolve();
      this.#confirmed.shift();
    }
  }

  /** Enforces deadlines and retries. A follower's round takes two round trips: to the leader, and on to a quorum. */
  tick(commitMs: number, roundTripMs: number): void {
    const now = this.#clock.monotonicMs();
    if (this.#hasLeader()) this.#leaderDeadlineMs = now + leaderlessTimeoutMs + commitMs;
    const leaderless = this.#isLeaderless(now);
    const keepOrReject = (reader: Reader) => {
      if (now < reader.deadlineMs && !leaderless) return true;
      reader.reject(noLeaderError());
      return false;
    };
    this.#waiting = this.#waiting.filter(keepOrReject);
    for (const each of this.#confirmed) each.readers = each.readers.filter(keepOrReject);
    if (this.#round === undefined) return;
    this.#round.readers = this.#round.readers.filter(keepOrReject);
    // The retry also serves the reads that have arrived in the meantime.
    if (now - this.#round.startedMs >= retryMs + 3 * roundTripMs) {
      const readers = [...this.#round.readers, ...this.#waiting];
      this.#waiting = [];
      this.#round = undefined;
      if (readers.length > 0) this.#start(readers);
    }
  }

  close(): void {
    const all = [
      ...this.#waiting,
      ...(this.#round?.readers ?? []),
      ...this.#confirmed.flatMap((each) => each.readers),
    ];
    this.#waiting = [];
    this.#round = undefined;
    this.#confirmed = [];
    for (const reader of all) reader.reject(stoppedError());
  }

  #isLeaderless(now: number): boolean {
    return now > this.#leaderDeadlineMs;
  }

  #start(readers: Reader[]): void {
    assert(this.#round === undefined, "only one ReadIndex round may be in flight");
    const context = `${this.#contextPrefix}-${++this.#rounds}`;
    this.#round = { context, startedMs: this.#clock.monotonicMs(), readers };
    this.#readIndex(context);
  }
}
