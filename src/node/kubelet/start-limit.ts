/**
 * Limits how many sandboxes and containers start concurrently. In a burst, a container waits only for a few sandboxes
 * instead of all, so that pods become Ready one after another and not all at the end.
 */
import { Semaphore } from "#lib/async/semaphore.ts";

const concurrentStarts = 4;

export class StartLimit {
  readonly #starts = new Semaphore(concurrentStarts);
  /** The sandboxes that are starting, or are in the queue of `#starts`. */
  readonly #sandboxes = new Semaphore(concurrentStarts);

  forSandbox<T>(start: () => Promise<T>): Promise<T> {
    return this.#sandboxes.use(() => this.#starts.use(start));
  }

  forContainer<T>(start: () => Promise<T>): Promise<T> {
    return this.#starts.use(start);
  }
}
