/** The input, the result and the HTTP request of a check-in. */
import type { IssuedKeys, IssuedRole } from "#cluster/pki/issued-keys.ts";
import { failureSchema } from "#cluster/state/management-route.ts";
import { splitHostPort } from "#lib/base/host-port.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { openRequest, send } from "#lib/http/request.ts";
import type { BufferedResponse, RequestOptions } from "#lib/http/request.ts";

export interface CheckIn {
  role: IssuedRole;
  address: string;
  keys: IssuedKeys;
  force: boolean;
  /** Why the node has failed to install `keys`. */
  error?: string | undefined;
  signal: AbortSignal;
}

export interface CheckInResult {
  /** An unconfirmed check-in must be repeated. See `Grant.isConfirmed`. */
  status: "confirmed" | "unconfirmed" | "revoked";
  endpoint: string;
  /** The keys to use from now on. */
  keys: IssuedKeys;
}

const limits = { timeoutMs: 15_000, maxBytes: 1024 * 1024 };

/** Sends a POST on a new connection. */
export function callServer(
  endpoint: string,
  options: RequestOptions,
  body: object,
): Promise<BufferedResponse> {
  const request = openRequest({
    ...splitHostPort(endpoint),
    method: "POST",
    headers: { "content-type": "application/json" },
    agent: false,
    ...options,
  });
  return send(request, { body: JSON.stringify(body), ...limits });
}

/** The server does not know the node or its CA, so a retry is unlikely to help. */
export class RefusedError extends Error {
  override name = "RefusedError";
}

export function responseError({ status, body }: BufferedResponse): Error {
  const message = tryParseJson(failureSchema, body)?.message ?? `HTTP status ${status}`;
  return status === 401 || status === 404 ? new RefusedError(message) : new Error(message);
}
