/** Loads what a node rarely needs at its first use. Loading can fail while descriptors or memory are short. */
import { Reconciler } from "./reconciler.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";

/** Keeps the result of `load`, but not its failure. Concurrent callers share one attempt. */
export class Lazy<T> {
  readonly #load: () => Promise<T>;
  #requested: Promise<T> | undefined;

  constructor(load: () => Promise<T>) {
    this.#load = load;
  }

  /** The result or the running attempt. Does not start one. */
  get requested(): Promise<T> | undefined {
    return this.#requested;
  }

  get(): Promise<T> {
    return (this.#requested ??= this.#load().catch((error: unknown) => {
      this.#requested = undefined;
      throw error;
    }));
  }
}

interface OnDemandOptions<T> {
  /** Begins the log message "NAME failed, will retry". */
  name: string;
  clock: Clock;
  logger: Logger;
  isNeeded(): boolean;
  start(): Promise<T>;
  /** Called after the start, and after each later trigger. */
  refresh?(component: T): void | Promise<void>;
}

/** Starts a component at the first trigger for which it is needed, and retries a failed start. */
export function startOnDemand<T extends { close(): unknown }>(
  options: OnDemandOptions<T>,
): { trigger: () => void; close: () => Promise<void> } {
  let component: T | undefined;
  const loop = new Reconciler(options, async () => {
    if (component === undefined && !options.isNeeded()) return;
    component ??= await options.start();
    await options.refresh?.(component);
  });
  return {
    trigger: () => void loop.runNow(),
    async close() {
      await loop.close();
      await component?.close();
    },
  };
}
