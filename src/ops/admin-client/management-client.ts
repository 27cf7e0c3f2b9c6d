/**
 * The CLI's client for the management API: Trivet's own routes under /trivet/v1/ on the API server. By default it calls
 * the local node, with administrator credentials.
 */
import { NotRunningError, StatusError } from "#lib/base/errors.ts";
import type { HttpResponse } from "#lib/base/http.ts";
import type { Schema } from "#lib/base/validate.ts";
import { tryParseJson, validate } from "#lib/base/validate.ts";
import { readBody } from "#lib/http/request.ts";
import type { HttpsTransportOptions } from "#kube/client/https-transport.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { failureSchema } from "#cluster/state/management-route.ts";
import { clockProblem } from "#ops/service/host-problems.ts";
import { localNodeTimeouts, readAdminAccess } from "./local-access.ts";

/** Like `callManagement`, and validates the response, because the node may run another release. */
export async function queryManagement<T>(
  schema: Schema<T>,
  ...call: Parameters<typeof callManagement>
): Promise<T> {
  return validate(schema, await callManagement(...call), `the response to ${call[2].split("?")[0]}`);
}

/** Matches the response of a starting node, which has not installed the route yet. */
export function isUnknownRoute(error: unknown): boolean {
  return error instanceof StatusError && error.code === 404;
}

/** A `catch` handler for the request of a route that a node installs late in its start. */
export function explainUnknownRoute(cause: unknown): never {
  throw isUnknownRoute(cause)
    ? new Error('the node is still starting: see "trivet status"', { cause })
    : cause;
}

/**
 * Sends one request. Rejects with NotRunningError if no API server responds, and otherwise with the server's
 * StatusError.
 */
export async function callManagement(
  dataDir: string,
  method: "GET" | "POST" | "PUT" | "DELETE",
  pathAndQuery: string,
  body?: unknown,
  timeoutMs = 30_000,
  /** The host:port addresses of other nodes to call instead of the local node. */
  endpoints?: readonly string[],
): Promise<unknown> {
  const access = {
    ...readAdminAccess(dataDir),
    ...(endpoints === undefined ? localNodeTimeouts : { endpoints }),
  };
  try {
    return await callManagementOver(access, method, pathAndQuery, body, timeoutMs);
  } catch (cause) {
    const problem = cause instanceof NotRunningError ? clockProblem(dataDir) : undefined;
    throw problem === undefined ? cause : new NotRunningError(problem, { cause });
  }
}

/** Like `callManagement`, but with the endpoints and credentials in `access`. */
export async function callManagementOver(
  access: HttpsTransportOptions,
  method: "GET" | "POST" | "PUT" | "DELETE",
  pathAndQuery: string,
  body?: unknown,
  timeoutMs = 30_000,
): Promise<unknown> {
  const connectTimeoutMs = Math.min(access.connectTimeoutMs ?? 3_000, timeoutMs);
  // A node that is too busy to answer a ping may still respond before the timeout.
  const transport = httpsTransport({ ...access, connectTimeoutMs, pingIntervalMs: timeoutMs });
  const [pathPart = "", query = ""] = pathAndQuery.split("?");
  try {
    let response: HttpResponse;
    try {
      response = await transport.handler({
        method,
        path: `/trivet/v1/${pathPart}`,
        query,
        headers: { "content-type": "application/json", accept: "application/json" },
        body: new TextEncoder().encode(body === undefined ? "" : JSON.stringify(body)),
        signal: AbortSignal.timeout(timeoutMs),
      });
    } catch (cause) {
      throw new NotRunningError(
        `the node is not responding: check "trivet status", or start it with "trivet start"`,
        {
          cause,
        },
      );
    }
    const text = await readText(response);
    if (response.status === 200) return JSON.parse(text);
    const failure = tryParseJson(failureSchema, text);
    throw new StatusError(failure?.reason ?? "", failure?.message ?? text, {
      code: response.status,
      ...(failure?.details && { details: failure.details }),
    });
  } finally {
    await transport.close();
  }
}

export async function readText(response: HttpResponse): Promise<string> {
  if (response.body instanceof Uint8Array) return new TextDecoder().decode(response.body);
  return (await readBody(response.body, Infinity)).toString();
}
