/**
 * Keeps watch events in order while a webhook converts their objects. Events that arrive during one webhook call are
 * batched into the next.
 */
import type { ConvertedEntries } from "#apiserver/registry/cache/converted-entries.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import { unclassifiedError } from "#lib/base/status.ts";

/** The watch fails if more deliveries or bytes than this are waiting for a slow webhook. */
const maxPending = 10_000;
const maxPendingBytes = 32 << 20;

export class ConversionQueue {
  readonly #converted: ConvertedEntries;
  readonly #onError: (error: unknown) => void;
  #pending: { entries: readonly Entry[]; deliver: (entries: readonly Entry[]) => void }[] = [];
  #pendingBytes = 0;
  #isWorking = false;

  /** Nothing is delivered after `onError` has been called. */
  constructor(converted: ConvertedEntries, onError: (error: unknown) => void) {
    this.#converted = converted;
    this.#onError = onError;
  }

  push(entries: readonly Entry[], deliver: (entries: readonly Entry[]) => void): void {
    this.#pending.push({ entries, deliver });
    for (const { sizeBytes } of entries) this.#pendingBytes += sizeBytes;
    if (this.#pending.length > maxPending || this.#pendingBytes > maxPendingBytes)
      this.#onError(unclassifiedError("the conversion webhook cannot keep up with the events of this watch"));
    else if (!this.#isWorking) void this.#processQueue();
  }

  async #processQueue(): Promise<void> {
    this.#isWorking = true;
    try {
      while (this.#pending.length > 0) {
        const batch = this.#pending.splice(0);
        this.#pendingBytes = 0;
        const converted = await this.#converted.convert(batch.flatMap((each) => each.entries));
        let offset = 0;
        for (const { entries, deliver } of batch) {
          deliver(converted.slice(offset, offset + entries.length));
          offset += entries.length;
        }
      }
      this.#isWorking = false;
    } catch (error) {
      // Leave `#isWorking` set, so that no later event is delivered after the one that failed.
      this.#pending = [];
      this.#onError(error);
    }
  }
}
