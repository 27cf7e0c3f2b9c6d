/** Delivers a watch's event batches in order, even if one batch has to wait for a decryption key. */
import type { Watch, WatchEvent, WatchSink } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";

type Events = readonly WatchEvent[];

const maxPendingBatches = 50_000;
const maxPendingBytes = 32 << 20;

export class OrderedSink {
  readonly #sink: WatchSink;
  #source: Watch | undefined;
  #tail: Promise<void> | undefined;
  #pendingCount = 0;
  #pendingBytes = 0;
  #hasEnded = false;

  constructor(sink: WatchSink) {
    this.#sink = sink;
  }

  /** Attaches the source watch and returns the handle for the consumer. */
  attach(source: Watch): Watch {
    this.#source = source;
    return { cancel: () => this.#abort(undefined) };
  }

  /** `events` must not reject. */
  add(events: Events | Promise<Events>, revision: number, sizeBytes: number): void {
    if (this.#hasEnded) return;
    if (this.#pendingCount === 0 && !(events instanceof Promise))
      return this.#sink.onEvents(events, revision);
    if (++this.#pendingCount > maxPendingBatches || this.#pendingBytes > maxPendingBytes)
      return this.#abort(
        new StatusError("ServiceUnavailable", "too many watch events are waiting for a decryption key"),
      );
    this.#pendingBytes += sizeBytes;
    this.#tail = Promise.all([events, this.#tail]).then(([ready]) => {
      this.#pendingBytes -= sizeBytes;
      if (--this.#pendingCount === 0) this.#tail = undefined;
      if (!this.#hasEnded) this.#sink.onEvents(ready, revision);
    });
  }

  /** Ends the watch after all pending batches are delivered. */
  end(error: Error | undefined): void {
    if (this.#tail === undefined) this.#endNow(error);
    else void this.#tail.then(() => this.#endNow(error));
  }

  #abort(error: Error | undefined): void {
    this.#endNow(error);
    this.#source?.cancel();
  }

  #endNow(error: Error | undefined): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#sink.onEnd(error);
  }
}
