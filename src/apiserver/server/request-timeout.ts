/**
 * Enforces request timeouts. A client can shorten the server's limit with `?timeout=10s` (kubectl's --request-timeout).
 * Long-running requests have no timeout.
 */
import type { Clock } from "#lib/base/ports.ts";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import type { RequestInfo } from "#apiserver/auth/request-info.ts";
import { badRequest, requestTimedOut } from "#lib/base/status.ts";
import { errorMessage } from "#lib/base/errors.ts";

/** Upstream's request timeout. Clients cannot raise or disable it. */
export const maxRequestTimeoutMs = 60_000;
const streamingSubresources: ReadonlySet<string> = new Set(["attach", "exec", "log", "portforward", "proxy"]);

/** Returns true for watches and streaming subresources. */
export function isLongRunning({ isResource, verb, subresource }: RequestInfo): boolean {
  return isResource && (verb === "watch" || streamingSubresources.has(subresource));
}

/** Returns the client's timeout, or undefined if it is absent, out of range, or the request is long-running. */
export function requestedTimeoutMs(info: RequestInfo, query: URLSearchParams): number | undefined {
  const text = query.get("timeout") ?? "";
  if (text === "" || isLongRunning(info)) return undefined;
  try {
    const ms = parseGoDurationMs(text);
    return ms > 0 && ms < maxRequestTimeoutMs ? ms : undefined;
  } catch (error) {
    throw badRequest(`invalid timeout specified in the request URL - ${errorMessage(error)}`);
  }
}

/** Settles like `response`, or rejects with a Timeout status after `ms`. */
export function withRequestTimeout<T>(clock: Clock, ms: number, response: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(ms, () => reject(requestTimedOut()));
    void response.then(resolve, reject).then(() => timer.cancel());
  });
}
