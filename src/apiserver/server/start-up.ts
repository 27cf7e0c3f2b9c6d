/**
 * Runs the API server's startup steps in order. A step is retried while the datastore has no leader or this node has no
 * copy of the data yet. Any other error fails the startup.
 */
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";

const retryIntervalMs = 250;
/**
 * How long a network request waits for startup. This is long enough for a restart, but does not delay a failover much.
 */
const requestWaitMs = 2_000;

export class StartUp {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #steps: readonly (() => Promise<void>)[];
  #run: Promise<void> | undefined;
  #isDone = false;
  /** True once startup has succeeded or failed. */
  #isSettled = false;
  #reason = "the datastore is being opened";
  #retryDelay: { timer: Timer; end: () => void } | undefined;
  #closed = false;
  readonly #waiters = new Set<() => void>();

  constructor(options: { clock: Clock; logger: Logger; steps: readonly (() => Promise<void>)[] }) {
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#steps = options.steps;
  }

  get isDone(): boolean {
    return this.#isDone;
  }

  /** Begins startup on the first call. Resolves when all steps have completed. */
  done(): Promise<void> {
    return (this.#run ??= this.#runAll());
  }

  /** Like `done`, but abortable. Startup can take days, so an aborted request must not leave anything in memory. */
  waitWithSignal(signal: AbortSignal): Promise<void> {
    const run = this.done();
    if (this.#isSettled) return run;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const end = (): void => {
        this.#waiters.delete(end);
        signal.removeEventListener("abort", end);
        if (signal.aborted) reject(signal.reason);
        else resolve(run);
      };
      this.#waiters.add(end);
      signal.addEventListener("abort", end);
    });
  }

  /** Waits briefly for startup, then rejects with ServiceUnavailable and the reason for the delay. */
  async waitWithTimeout(): Promise<void> {
    if (this.#isDone) return;
    const timeout = new AbortController();
    const timer = this.#clock.setTimer(requestWaitMs, () => timeout.abort(this.#startingError()));
    try {
      await this.waitWithSignal(timeout.signal);
    } finally {
      timer.cancel();
    }
  }

  close(): void {
    this.#closed = true;
    this.#retryDelay?.timer.cancel();
    this.#retryDelay?.end();
  }

  async #runAll(): Promise<void> {
    try {
      for (const step of this.#steps) await this.#runStep(step);
      this.#isDone = true;
    } finally {
      this.#isSettled = true;
      for (const end of this.#waiters) end();
    }
  }

  async #runStep(step: () => Promise<void>): Promise<void> {
    for (;;) {
      if (this.#closed) throw new StatusError("ServiceUnavailable", "the API server is shutting down");
      try {
        return await step();
      } catch (error) {
        if (!isTransient(error)) throw error;
        const reason = errorMessage(error);
        if (reason !== this.#reason)
          this.#logger.warn("the API server cannot start yet; retrying", { reason });
        this.#reason = reason;
      }
      await new Promise<void>((resolve) => {
        this.#retryDelay = { timer: this.#clock.setTimer(retryIntervalMs, resolve), end: resolve };
      });
    }
  }

  #startingError(): StatusError {
    return new StatusError("ServiceUnavailable", `the API server is starting: ${this.#reason}`, {
      details: { retryAfterSeconds: 1 },
    });
  }
}

/** Returns true for overload, a missing leader and timeouts. */
function isTransient(error: unknown): boolean {
  return error instanceof StatusError && [429, 503, 504].includes(error.code);
}
