/**
 * Passes the requests with which a node fetches new keys to the local API server. A node that was switched off may have
 * neither a valid certificate nor its peers' current WireGuard keys, so only the key exchange's port is open to it. The
 * requests remain anonymous, and their routes authenticate them.
 */
import type { IncomingMessage } from "node:http";

import { StatusError } from "#lib/base/errors.ts";
import { HttpsAgent, openRequest, readJsonRequest, send } from "#lib/http/request.ts";
import type { BufferedResponse } from "#lib/http/request.ts";
import { maxBodyBytes } from "./exchange.ts";

const relayedPaths = new Set(["/trivet/v1/keys/box", "/trivet/v1/certificates/check-in"]);
const maxRequestBytes = 64 << 10;
const timeoutMs = 15_000;
/** The API server cannot tell the callers apart, so they share a few connections. */
const agent = new HttpsAgent({ maxSockets: 8, maxCachedSessions: 0 });

export async function relayToApi(incoming: IncomingMessage, apiPort: number): Promise<BufferedResponse> {
  const { method, url: path = "" } = incoming;
  if (method !== "POST" || !relayedPaths.has(path))
    throw new StatusError("Unauthorized", "the request has no valid node certificate");
  const body = JSON.stringify(await readJsonRequest(incoming, maxRequestBytes));
  if (Object.values(agent.requests).flat().length >= agent.maxSockets)
    throw new StatusError("TooManyRequests", "too many nodes are fetching new keys");
  const request = openRequest({
    host: "127.0.0.1",
    port: apiPort,
    method,
    path,
    headers: { "content-type": "application/json" },
    agent,
    // The server is this process.
    rejectUnauthorized: false,
  });
  return send(request, { body, timeoutMs, maxBytes: maxBodyBytes });
}
