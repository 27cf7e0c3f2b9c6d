/**
 * The work queue of control loops: a key waits at most once, is never worked on twice at a time, may be
 * added for later, and after failures comes back with a pause that doubles per key. Same rules as
 * client-go's rate limited queue (5 ms doubling up to a limit).
 */
import type { Clock, Timer } from "#base/ports.ts";

export interface WorkQueueOptions {
  clock: Clock;
  /** First pause after a failure. Default 5 ms. */
  backoffFirstMs?: number;
  /** Longest pause. Default 30 s. */
  backoffLimitMs?: number;
  /**
   * A key that was just worked on rests this long before its next turn, so that a burst of changes is worked
   * on together. Default 0.
   */
  restMs?: number;
  meter?: QueueMeter | undefined;
}

export interface QueueMeter {
  added(): void;
  taken(waitedSeconds: number): void;
}

export class WorkQueue {
  readonly #clock: Clock;
  readonly #backoffFirstMs: number;
  readonly #backoffLimitMs: number;
  /** Keys that wait, in order, and since when. */
  readonly #waiting = new Map<string, number>();
  readonly #meter: QueueMeter | undefined;
  /** Stands behind the last key that was taken: a look from the beginning passes the places of all that are gone. */
  #next = this.#waiting.keys();
  readonly #working = new Set<string>();
  /** Keys added while they were worked on. */
  readonly #again = new Set<string>();
  readonly #later = new Map<string, { dueMs: number; timer: Timer }>();
  readonly #failures = new Map<string, number>();
  readonly #restMs: number;
  readonly #resting = new Map<string, { wanted: boolean; timer: Timer }>();
  /** Workers without work, the longest idle first. */
  readonly #idle: (() => void)[] = [];
  #closed = false;

  constructor(options: WorkQueueOptions) {
    this.#clock = options.clock;
    this.#backoffFirstMs = options.backoffFirstMs ?? 5;
    this.#backoffLimitMs = options.backoffLimitMs ?? 30_000;
    this.#meter = options.meter;
    this.#restMs = options.restMs ?? 0;
  }

  get size(): number {
    return this.#waiting.size;
  }

  add(key: string): void {
    if (this.#closed) return;
    if (this.#working.has(key)) {
      this.#again.add(key);
      return;
    }
    const resting = this.#resting.get(key);
    if (resting !== undefined) {
      resting.wanted = true;
      return;
    }
    if (!this.#waiting.has(key)) {
      this.#waiting.set(key, this.#clock.monotonicMs());
      this.#meter?.added();
    }
    this.#idle.shift()?.();
  }

  /** An earlier time that was asked for before stays. */
  addAfter(key: string, delayMs: number): void {
    if (this.#closed) return;
    if (delayMs <= 0) {
      this.add(key);
      return;
    }
    const dueMs = this.#clock.monotonicMs() + delayMs;
    const planned = this.#later.get(key);
    if (planned !== undefined && planned.dueMs <= dueMs) return;
    planned?.timer.cancel();
    const timer = this.#clock.setTimer(delayMs, () => {
      this.#later.delete(key);
      this.add(key);
    });
    this.#later.set(key, { dueMs, timer });
  }

  /** After a failure: comes back after the key's own pause. */
  addRateLimited(key: string): void {
    const failures = this.#failures.get(key) ?? 0;
    this.#failures.set(key, failures + 1);
    this.addAfter(key, Math.min(this.#backoffFirstMs * 2 ** failures, this.#backoffLimitMs));
  }

  /** The key went well: its next pause is the first again. */
  forget(key: string): void {
    this.#failures.delete(key);
  }

  failures(key: string): number {
    return this.#failures.get(key) ?? 0;
  }

  /** The next key, or undefined once the queue is closed. `done` must follow. */
  async take(): Promise<string | undefined> {
    for (;;) {
      if (this.#closed) return undefined;
      const key = this.#first();
      if (key !== undefined) {
        this.#meter?.taken((this.#clock.monotonicMs() - this.#waiting.get(key)!) / 1000);
        this.#waiting.delete(key);
        this.#working.add(key);
        return key;
      }
      await new Promise<void>((resolve) => this.#idle.push(resolve));
    }
  }

  /** Works on each key as it comes, so that none waits for another. One whose work rejects comes back after its pause. */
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

  #first(): string | undefined {
    const next = this.#next.next();
    if (next.done !== true) return next.value;
    // It has been at the end once, and stays there.
    this.#next = this.#waiting.keys();
    return this.#next.next().value;
  }

  done(key: string): void {
    this.#working.delete(key);
    const wanted = this.#again.delete(key);
    if (this.#restMs > 0 && !this.#closed) this.#rest(key, wanted);
    else if (wanted) this.add(key);
  }

  #rest(key: string, wanted: boolean): void {
    const timer = this.#clock.setTimer(this.#restMs, () => {
      const rested = this.#resting.get(key);
      this.#resting.delete(key);
      if (rested?.wanted === true) this.add(key);
    });
    this.#resting.set(key, { wanted, timer });
  }

  close(): void {
    this.#closed = true;
    for (const { timer } of this.#later.values()) timer.cancel();
    this.#later.clear();
    for (const { timer } of this.#resting.values()) timer.cancel();
    this.#resting.clear();
    this.#waiting.clear();
    for (const wake of this.#idle.splice(0)) wake();
  }
}
