/** Lets a listener finish its requests before it closes: clients do not retry a write whose connection broke. */
import { setTimeout as delay } from "node:timers/promises";
import type { Http1Handlers } from "./http1-requests.ts";

/**
 * How long the listener must be idle. This also gives a response time to be written, and a new connection time to send
 * its request.
 */
const quietMs = 20;

export class InFlightRequests {
  #started = 0;
  #finished = 0;

  /** A streaming request, such as a watch, counts only until its response begins. */
  counting(handlers: Http1Handlers): Http1Handlers {
    const finish = (): void => {
      this.#finished++;
    };
    return {
      ...handlers,
      handle: (request, peer) => {
        const response = handlers.handle(request, peer);
        this.#started++;
        response.then(finish, finish);
        return response;
      },
    };
  }

  /** Resolves when no request has been in flight for a moment, or after the timeout. */
  async whenIdle(timeoutMs: number): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs;
    while (performance.now() < deadlineMs) {
      const finished = this.#finished;
      await delay(quietMs);
      if (this.#started === finished) return;
    }
  }
}
