/**
 * Serves one watch for a datastore client in another thread or on another node, with backpressure. While the client's
 * flow control window is full, the backend watch is cancelled. It later resumes from the history, or fails if that
 * history has been compacted. A slow client therefore costs no memory and never silently misses events.
 */

import type { Backend, Watch, WatchEvent, WatchRequest, WatchSink } from "./backend.ts";
import { toError } from "#lib/base/errors.ts";

interface ClientSink extends WatchSink {
  /** Whether the watch must pause: the client has no space for these events. */
  isFull(events: readonly WatchEvent[], revision: number): boolean;
}

interface Subscription {
  watch?: Watch;
}

export class ServedWatch {
  readonly #backend: Backend;
  readonly #client: ClientSink;
  /** The request to resume with. Its `fromRevision` advances as events are delivered. */
  #request: WatchRequest;
  /** The active backend watch, or undefined while paused. Callbacks from earlier subscriptions are ignored. */
  #subscription: Subscription | undefined;
  #ended = false;

  /** The watch starts paused. Call `resume` to start it. */
  constructor(backend: Backend, request: WatchRequest, client: ClientSink) {
    this.#backend = backend;
    this.#request = request;
    this.#client = client;
  }

  /** Does nothing if the watch is running or has ended. */
  resume(): void {
    if (this.#ended || this.#subscription !== undefined) return;
    const subscription: Subscription = {};
    this.#subscription = subscription;
    try {
      subscription.watch = this.#backend.watch(this.#request, this.#sink(subscription));
    } catch (error) {
      this.#end(toError(error));
    }
  }

  cancel(): void {
    if (!this.#ended) this.#end(undefined);
  }

  #sink(subscription: Subscription): WatchSink {
    return {
      onEvents: (events, revision) => {
        if (this.#subscription !== subscription) return;
        if (this.#client.isFull(events, revision)) {
          this.#unsubscribe();
          return;
        }
        // A watch on a future revision gets progress notifications for earlier revisions, which must not lower its
        // start.
        const fromRevision = Math.max(revision + 1, this.#request.fromRevision ?? 0);
        this.#request = { ...this.#request, fromRevision };
        this.#client.onEvents(events, revision);
      },
      onEnd: (error) => {
        if (this.#subscription === subscription) this.#end(error);
      },
    };
  }

  #unsubscribe(): void {
    const subscription = this.#subscription;
    this.#subscription = undefined;
    subscription?.watch?.cancel();
  }

  #end(error: Error | undefined): void {
    this.#ended = true;
    this.#unsubscribe();
    this.#client.onEnd(error);
  }
}
