/**
 * The work queue for controllers, modelled on client-go's rate-limited queue. A key is queued at most once and is never
 * processed concurrently. It can be added with a delay, and is retried with per-key exponential backoff.
 *
 * Unlike client-go's queue, it has three lanes, so that new work never waits behind a backlog of retries.
 */
import type { Clock, Timer } from "#lib/base/ports.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import type { Backoff } from "#lib/base/backoff.ts";

/** Why a key is queued: its object changed, a timer expired, or it keeps failing. The most urgent is first. */
export const lanes = ["changed", "timed", "retry"] as const;
export type Lane = (typeof lanes)[number];

/** Healthy keys have occasional conflicts, so this many failures in a row do not move a key to the retry lane. */
const toleratedFailures = 2;

export interface WorkQueueOptions {
  clock: Clock;
  /** The delay after the first failure. Defaults to 5 ms. */
  backoffFirstMs?: number;
  /** The maximum retry delay. Defaults to 30 s. */
  backoffLimitMs?: number;
  /** The minimum delay between two runs for the same key, so that a burst of changes is batched. Defaults to 0. */
  cooldownMs?: number;
  meter?: QueueMeter | undefined;
}

export interface QueueMeter {
  added(): void;
  taken(waitedSeconds: number): void;
}

export class WorkQueue {
  readonly #clock: Clock;
  readonly #backoff: Backoff;
  readonly #waiting = new Map<string, { lane: Lane; sinceMs: number }>();
  readonly #order = { changed: new KeyOrder(), timed: new KeyOrder(), retry: new KeyOrder() };
  #lastLaneIndex = -1;
  readonly #meter: QueueMeter | undefined;
  /** Keys that are being processed or cooling down. `requeueLane` is set if the key was added meanwhile. */
  readonly #processing = new Map<string, { requeueLane?: Lane; cooldownTimer?: Timer }>();
  readonly #delayed = new Map<string, { dueMs: number; lane: Lane; timer: Timer }>();
  readonly #failures = new Map<string, number>();
  readonly #cooldownMs: number;
  /** Idle workers, longest idle first. */
  readonly #idle: { lane: Lane | undefined; wake(): void }[] = [];
  #closed = false;

  constructor(options: WorkQueueOptions) {
    this.#clock = options.clock;
    this.#backoff = { initialMs: options.backoffFirstMs ?? 5, maxMs: options.backoffLimitMs ?? 30_000 };
    this.#meter = options.meter;
    this.#cooldownMs = options.cooldownMs ?? 0;
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** A key that is already waiting moves only to a more urgent lane. */
  add(key: string, lane: Lane = "changed"): void {
    if (this.#closed) return;
    const processing = this.#processing.get(key);
    if (processing !== undefined) {
      processing.requeueLane = moreUrgent(lane, processing.requeueLane);
      return;
    }
    const waiting = this.#waiting.get(key);
    if (waiting === undefined) this.#meter?.added();
    else if (moreUrgent(lane, waiting.lane) === waiting.lane) return;
    else this.#order[waiting.lane].delete(key);
    this.#waiting.set(key, { lane, sinceMs: waiting?.sinceMs ?? this.#clock.monotonicMs() });
    this.#order[lane].add(key);
    const index = this.#idle.findIndex((worker) => (worker.lane ?? lane) === lane);
    if (index >= 0) this.#idle.splice(index, 1)[0]!.wake();
  }

  /** If the key is already scheduled for an earlier time, that time is kept. */
  addAfter(key: string, delayMs: number, lane: Lane = "timed"): void {
    if (this.#closed) return;
    const processing = this.#processing.get(key);
    // A failing key often triggers itself by writing its status. That is not new work.
    if (lane === "retry" && processing?.requeueLane !== undefined) processing.requeueLane = lane;
    if (delayMs <= 0) {
      this.add(key, lane);
      return;
    }
    const dueMs = this.#clock.monotonicMs() + delayMs;
    const scheduled = this.#delayed.get(key);
    if (scheduled !== undefined && scheduled.dueMs <= dueMs) {
      if (scheduled.lane !== "changed") scheduled.lane = lane;
      return;
    }
    scheduled?.timer.cancel();
    const timer = this.#clock.setTimer(delayMs, () => {
      this.#delayed.delete(key);
      this.add(key, entry.lane);
    });
    const entry = { dueMs, lane, timer };
    this.#delayed.set(key, entry);
  }

  /** Requeues a failed key after its backoff delay. By default, the lane depends on how often the key has failed. */
  addRateLimited(key: string, lane?: Lane): void {
    const failures = this.#failures.get(key) ?? 0;
    this.#failures.set(key, failures + 1);
    const delayMs = backoffMs(this.#backoff, failures);
    this.addAfter(key, delayMs, lane ?? (failures < toleratedFailures ? "timed" : "retry"));
  }

  /** Resets the key's backoff after a success. */
  forget(key: string): void {
    this.#failures.delete(key);
  }

  failures(key: string): number {
    return this.#failures.get(key) ?? 0;
  }

  /**
   * Waits for the next key of the lane, or of all lanes in round-robin order. Returns undefined once the queue is
   * closed. The caller must call `done` for the key.
   */
  async take(lane?: Lane): Promise<string | undefined> {
    for (;;) {
      if (this.#closed) return undefined;
      const key = lane === undefined ? this.#shiftRoundRobin() : this.#order[lane].shift();
      if (key !== undefined) {
        this.#meter?.taken((this.#clock.monotonicMs() - this.#waiting.get(key)!.sinceMs) / 1000);
        this.#waiting.delete(key);
        this.#processing.set(key, {});
        return key;
      }
      await new Promise<void>((wake) => this.#idle.push({ lane, wake }));
    }
  }

  /** Processes all keys concurrently. If `work` rejects, the key is retried with backoff. */
  async serve(work: (key: string) => Promise<void>): Promise<void> {
    for (;;) {
      const key = await this.take();
      if (key === undefined) return;
      void work(key)
        .then(
          () => this.forget(key),
          () => this.addRateLimited(key),
        )
        .finally(() => this.done(key));
    }
  }

  #shiftRoundRobin(): string | undefined {
    let key: string | undefined;
    while (key === undefined && this.size > 0) {
      this.#lastLaneIndex = (this.#lastLaneIndex + 1) % lanes.length;
      key = this.#order[lanes[this.#lastLaneIndex]!].shift();
    }
    return key;
  }

  done(key: string, cooldownMs = this.#cooldownMs): void {
    const processing = this.#processing.get(key);
    if (processing === undefined) return;
    const release = (): void => {
      this.#processing.delete(key);
      if (processing.requeueLane !== undefined) this.add(key, processing.requeueLane);
    };
    if (cooldownMs > 0) processing.cooldownTimer = this.#clock.setTimer(cooldownMs, release);
    else release();
  }

  close(): void {
    this.#closed = true;
    for (const { timer } of this.#delayed.values()) timer.cancel();
    this.#delayed.clear();
    for (const { cooldownTimer } of this.#processing.values()) cooldownTimer?.cancel();
    this.#processing.clear();
    this.#waiting.clear();
    for (const lane of lanes) this.#order[lane].clear();
    for (const worker of this.#idle.splice(0)) worker.wake();
  }
}

function moreUrgent(first: Lane, second = first): Lane {
  return lanes.indexOf(first) <= lanes.indexOf(second) ? first : second;
}

/** A first-in, first-out set. */
class KeyOrder extends Set<string> {
  /** Kept between calls, because a new iterator has to skip the slots of all deleted keys. */
  #next: SetIterator<string> | undefined;

  shift(): string | undefined {
    const key = (this.#next ??= this.values()).next().value;
    if (key === undefined) this.#next = undefined;
    else this.delete(key);
    return key;
  }
}
