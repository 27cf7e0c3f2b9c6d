/**
 * Runs on the image registry's standby, the node with a read-only copy. It long-polls the primary, which accepts the
 * pushes, copies the changes, and reports its replication state.
 */
import * as v from "valibot";
import { errorMessage } from "#lib/base/errors.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import { sleep } from "#lib/async/wait.ts";
import { copyImages } from "./copy.ts";
import type { RegistryClient } from "./registry-client.ts";
import { copied, copying, disconnected } from "./placement.ts";
import type { ImageStore } from "./store.ts";
import { inventorySchema } from "./store.ts";

const backoff = { initialMs: 250, maxMs: 15_000 };

export class Standby {
  readonly #nodeName: string;
  readonly #store: ImageStore;
  readonly #primary: () => RegistryClient;
  readonly #onState: () => void;
  readonly #stop = new AbortController();
  readonly #loop: Promise<void>;
  #latestCopy: Promise<unknown> = Promise.resolve();
  #state: string | undefined;
  #isDisconnected = false;

  constructor(
    nodeName: string,
    store: ImageStore,
    primary: (signal: AbortSignal) => RegistryClient,
    onState: () => void,
  ) {
    this.#nodeName = nodeName;
    this.#store = store;
    this.#primary = () => primary(this.#stop.signal);
    this.#onState = onState;
    this.#loop = this.#replicate();
  }

  /** `recorded` is the state stored in the cluster, which applies until the primary has responded. */
  state(recorded: string | undefined): string {
    const state = this.#state ?? recorded ?? copying;
    if (!this.#isDisconnected) return state;
    if (state === copying) return "the primary is unreachable";
    return state === copied ? disconnected : state;
  }

  /** Copies the primary's current images, after any copy in progress has finished. Returns the primary's version. */
  catchUp(): Promise<string> {
    const copy = Promise.allSettled([this.#latestCopy]).then(() => this.#copy());
    this.#latestCopy = copy;
    return copy;
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await Promise.allSettled([this.#loop, this.#latestCopy]);
  }

  async #replicate(): Promise<void> {
    const { signal } = this.#stop;
    let known = "";
    let retries = 0;
    while (!signal.aborted) {
      try {
        // The poll also tells the primary which pushes it may acknowledge.
        if (
          (await this.#primary().operation("version", v.string(), { known, standby: this.#nodeName })) !==
          known
        )
          known = await this.catchUp();
        retries = 0;
      } catch {
        this.#isDisconnected = true;
        this.#onState();
        known = "";
        await Promise.allSettled([sleep(backoffMs(backoff, retries++), { signal })]);
      }
    }
  }

  async #copy(): Promise<string> {
    // An error stays visible in the status during retries.
    if ((this.#state ?? copied) === copied) this.#setState(copying);
    try {
      const inventory = await this.#primary().operation("inventory", inventorySchema);
      await copyImages(this.#primary(), inventory, this.#store);
      this.#setState(copied);
      return inventory.version;
    } catch (error) {
      this.#setState(errorMessage(error));
      throw error;
    }
  }

  #setState(state: string): void {
    this.#state = state;
    this.#isDisconnected = false;
    this.#onState();
  }
}
