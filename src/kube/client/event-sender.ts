/**
 * Writes events in order, and several at once only to catch up with a burst. Like client-go, it retries while the API
 * server is unreachable and drops an event that the server rejects. An event that awaits its retry does not delay others.
 */
import { errorMessage, isTransient } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";

const maxPending = 1000;
const queuedPerWrite = 16;
const maxAttempts = 12;
const firstRetryMs = 1000;
const laterRetryMs = 10_000;

export class EventSender<Event extends { name: string }> {
  readonly #ports: { clock: Clock; logger: Logger };
  readonly #write: (event: Event) => Promise<void>;
  /** Events that are queued or waiting for a retry. */
  readonly #pending = new Set<Event>();
  readonly #queue: { event: Event; attempt: number }[] = [];
  #sending: Promise<void> = Promise.resolve();

  /** `write` must store the event's current state, because repeated sends of a pending event are merged. */
  constructor(ports: { clock: Clock; logger: Logger }, write: (event: Event) => Promise<void>) {
    this.#ports = ports;
    this.#write = write;
  }

  send(event: Event): void {
    if (this.#pending.has(event)) return;
    if (this.#pending.size >= maxPending) {
      this.#ports.logger.warn("failed to record event: too many events are pending", { name: event.name });
      return;
    }
    this.#pending.add(event);
    this.#enqueue(event, 1);
  }

  /** Resolves when every event has been attempted. It does not wait for retries. */
  flush(): Promise<void> {
    return this.#sending;
  }

  #enqueue(event: Event, attempt: number): void {
    this.#queue.push({ event, attempt });
    if (this.#queue.length === 1) this.#sending = this.#sending.then(() => this.#drain());
  }

  async #drain(): Promise<void> {
    while (this.#queue.length > 0) {
      const batch = this.#queue.splice(0, Math.ceil(this.#queue.length / queuedPerWrite));
      await Promise.all(batch.map(({ event, attempt }) => this.#attempt(event, attempt)));
    }
  }

  async #attempt(event: Event, attempt: number): Promise<void> {
    const { clock, logger } = this.#ports;
    this.#pending.delete(event);
    try {
      await this.#write(event);
    } catch (error) {
      logger.debug("failed to record event", { name: event.name, attempt, error: errorMessage(error) });
      if (!isTransient(error) || attempt === maxAttempts || this.#pending.has(event)) return;
      this.#pending.add(event);
      const delayMs = attempt === 1 ? firstRetryMs : laterRetryMs;
      clock.setTimer(delayMs, () => this.#enqueue(event, attempt + 1)).unref?.();
    }
  }
}
