/** The audit webhook backend. It sends events in background batches, or one at a time while the request waits. */
import { errorMessage } from "#lib/base/errors.ts";
import { WebhookError } from "#apiserver/webhook/webhook-response.ts";
import { KubeconfigWebhook } from "#apiserver/webhook/webhook.ts";
import { eventList } from "./event.ts";
import { DeliveryQueue } from "./delivery-queue.ts";
import type { DeliveryQueueOptions } from "./delivery-queue.ts";

export type WebhookMode = "batch" | "blocking" | "blocking-strict";

const batchTimeoutMs = 30_000;
/** A request waits for two events, and must still finish within the usual client timeout of 30 seconds. */
const blockingTimeoutMs = 10_000;

export class AuditWebhook {
  readonly mode: WebhookMode;
  readonly #remote: KubeconfigWebhook;
  readonly #queue: DeliveryQueue;

  /** Throws ConfigFileError. */
  constructor(
    kubeconfigPath: string,
    mode: WebhookMode,
    options: Pick<DeliveryQueueOptions, "clock" | "onHealthChange">,
  ) {
    this.mode = mode;
    this.#remote = new KubeconfigWebhook(kubeconfigPath);
    this.#queue = new DeliveryQueue({
      ...options,
      batchDelayMs: 1000,
      retryMs: 10_000,
      deliver: async (batch) => {
        await this.#remote.post(eventList(batch), batchTimeoutMs);
      },
      isPermanentError: (error) =>
        error instanceof WebhookError && [400, 413, 422].includes(error.status ?? 0),
    });
  }

  get failures(): number {
    return this.#queue.failures;
  }

  add(text: string): void {
    this.#queue.add(text);
  }

  /** Sends one event immediately. Returns whether the webhook accepted it. */
  async deliver(text: string): Promise<boolean> {
    try {
      await this.#remote.post(eventList([text]), blockingTimeoutMs);
      this.#queue.recordSuccess();
      return true;
    } catch (error) {
      this.#queue.recordFailure(1, errorMessage(error));
      return false;
    }
  }

  async close(): Promise<void> {
    await this.#queue.close();
    this.#remote.close();
  }
}
