/**
 * Runs a reconcile function when triggered, and periodically. Runs never overlap: triggers during a run are coalesced
 * into one more run. Failures are retried with backoff.
 */
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import { errorMessage } from "#lib/base/errors.ts";

export interface ReconcilerOptions {
  name: string;
  clock: Clock;
  logger: Logger;
  /** The delay between a trigger and the run, during which further triggers are coalesced. */
  coalesceMs: number;
  /** The interval between runs if there is no trigger. */
  resyncMs: number;
  /** Called for each failure once several runs in a row have failed. */
  onRepeatedFailure?: ((message: string) => void) | undefined;
}

const retryBackoff = { initialMs: 200, maxMs: 15_000 };
const transientFailuresMax = 4;

export class Reconciler {
  readonly #reconcile: () => Promise<void>;
  readonly #options: ReconcilerOptions;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #triggeredDuringRun = false;
  #failures = 0;
  #closed = false;

  constructor(options: ReconcilerOptions, reconcile: () => Promise<void>) {
    this.#options = options;
    this.#reconcile = reconcile;
  }

  trigger(delayMs = this.#options.coalesceMs): void {
    if (this.#closed) return;
    if (this.#running !== undefined) this.#triggeredDuringRun = true;
    else this.#schedule(delayMs);
  }

  /** Resolves when the current run, if any, has finished. No run starts afterwards. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    await this.#running;
  }

  #dueMs = Number.POSITIVE_INFINITY;

  #schedule(delayMs: number): void {
    const dueMs = this.#options.clock.monotonicMs() + delayMs;
    if (this.#timer !== undefined && this.#dueMs <= dueMs) return;
    this.#timer?.cancel();
    this.#dueMs = dueMs;
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      this.#timer = undefined;
      this.#running = this.#run();
    });
  }

  async #run(): Promise<void> {
    let nextMs = this.#options.resyncMs;
    try {
      await this.#reconcile();
      this.#failures = 0;
    } catch (error) {
      nextMs = backoffMs(retryBackoff, this.#failures++);
      this.#options.logger.warn(`${this.#options.name} failed, will retry`, {
        error: String(error),
        retryMs: nextMs,
      });
      if (this.#failures > transientFailuresMax)
        this.#options.onRepeatedFailure?.(`${this.#options.name} failed: ${errorMessage(error)}`);
    }
    this.#running = undefined;
    if (this.#closed) return;
    if (this.#triggeredDuringRun && nextMs === this.#options.resyncMs) nextMs = this.#options.coalesceMs;
    this.#triggeredDuringRun = false;
    this.#schedule(nextMs);
  }
}
