/** The standby's work: it waits for the primary to tell of a change, copies, and says how far it is. */
import { setTimeout as delay } from "node:timers/promises";
import { copyImages } from "./copy.ts";
import type { Endpoint } from "./endpoint.ts";
import { copied, copying, cutOff } from "./placement.ts";
import type { ImageStore, Inventory } from "./store.ts";

const retryFirstMs = 250;
const retryLimitMs = 15_000;

export class Standby {
  readonly #store: ImageStore;
  readonly #primary: () => Endpoint;
  readonly #onState: () => void;
  readonly #stop = new AbortController();
  readonly #work: Promise<void>;
  #latestCopy: Promise<unknown> = Promise.resolve();
  #state: string | undefined;
  #isCutOff = false;

  constructor(store: ImageStore, primary: (signal: AbortSignal) => Endpoint, onState: () => void) {
    this.#store = store;
    this.#primary = () => primary(this.#stop.signal);
    this.#onState = onState;
    this.#work = this.#follow();
  }

  /** `earlier`: the state that the cluster has on record, which holds until the primary has answered. */
  state(earlier: string | undefined): string {
    const state = this.#state ?? earlier ?? copying;
    if (!this.#isCutOff) return state;
    if (state === copying) return "it does not reach the primary";
    return state === copied ? cutOff : state;
  }

  /** Copies what the primary has now, after any copy that is under way. Resolves with the primary's version. */
  catchUp(): Promise<string> {
    const copy = Promise.allSettled([this.#latestCopy]).then(() => this.#copy());
    this.#latestCopy = copy;
    return copy;
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await Promise.allSettled([this.#work, this.#latestCopy]);
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stop;
    let known = "";
    let retryMs = retryFirstMs;
    while (!signal.aborted) {
      try {
        if ((await this.#primary().operation("version", { known })) !== known) known = await this.catchUp();
        retryMs = retryFirstMs;
      } catch {
        this.#isCutOff = true;
        this.#onState();
        known = "";
        await Promise.allSettled([delay(retryMs, undefined, { signal })]);
        retryMs = Math.min(2 * retryMs, retryLimitMs);
      }
    }
  }

  async #copy(): Promise<string> {
    // A trouble stays on show while it is tried again.
    if ((this.#state ?? copied) === copied) this.#enter(copying);
    try {
      const wanted = await this.#primary().operation<Inventory>("inventory");
      await copyImages(this.#primary(), wanted, this.#store);
      this.#enter(copied);
      return wanted.version;
    } catch (error) {
      this.#enter((error as Error).message);
      throw error;
    }
  }

  #enter(state: string): void {
    this.#state = state;
    this.#isCutOff = false;
    this.#onState();
  }
}
