/**
 * The front end of the built-in image registry. It terminates TLS, and authenticates and authorizes every request to
 * CNCF Distribution, the registry server. Clients have no other way to reach Distribution, whose own authentication
 * cannot distinguish pull from push.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { TLSSocket } from "node:tls";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import { replaceableCredentials } from "#lib/tls/credentials.ts";
import { strongTls } from "#lib/tls/server.ts";
import { authenticate, nodeNameIn, operationsPrefix, registryAccess, routeOf } from "./access.ts";
import type { Accounts } from "./access.ts";
import type { RegistryContext } from "./context.ts";
import { idleTimeoutMs } from "./registry-client.ts";
import { forward, forwardPush } from "./forward.ts";
import { listen } from "./listener.ts";
import type { ImageStore } from "./store.ts";

export interface AuthProxyOptions extends Pick<
  RegistryContext,
  "serverCertificates" | "onCertificatesChange" | "verifyNode" | "trustsLoopback"
> {
  address: string;
  accounts: Accounts;
  store: ImageStore;
  isPrimary(): boolean;
  /** Throws unless this node accepts pushes. */
  requirePrimary(): void;
  /** Throws if this node's tags may be outdated. */
  requireCurrentTags(): void;
  /** Resolves when the pushes so far may be acknowledged. */
  waitUntilSafe(): Promise<void>;
  /** Handles an administrator's request for /trivet/NAME. */
  runOperation(name: string, query: URLSearchParams): Promise<unknown>;
}

const handshakeTimeoutMs = 20_000;
/** Error codes from the OCI Distribution Specification. */
const errorCodes: Record<number, string> = { 401: "UNAUTHORIZED", 403: "DENIED", 503: "UNAVAILABLE" };

/** Starts listening, and returns a function that closes the server. */
export async function startAuthProxy(options: AuthProxyOptions): Promise<() => void> {
  const initial = options.serverCertificates();
  const server = createServer({
    ...initial,
    ...strongTls,
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: handshakeTimeoutMs,
    headersTimeout: handshakeTimeoutMs,
    // A layer upload may take any amount of time, as long as it makes progress.
    requestTimeout: 0,
  });
  connectionGuard.protect(server);
  server.setTimeout(idleTimeoutMs);
  const setCredentials = replaceableCredentials(server, initial.ca);
  server.on("request", (request, response) => {
    handle(options, request, response).catch((error: unknown) => sendError(request, response, error));
  });
  const unsubscribe = options.onCertificatesChange(() => setCredentials(options.serverCertificates()));
  try {
    return await listen(server.once("close", unsubscribe), options.address);
  } catch (error) {
    unsubscribe();
    throw error;
  }
}

async function handle(
  options: AuthProxyOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { store } = options;
  const { method, headers } = request;
  const socket = request.socket as TLSSocket;
  const certificate = socket.authorized ? socket.getPeerCertificate() : undefined;
  const node = nodeNameIn(certificate?.subject);
  if (node !== undefined) await options.verifyNode?.(node, socket);
  const isTrusted = options.trustsLoopback && /^(127\.|::1$)/.test(socket.remoteAddress ?? "");
  const caller =
    authenticate({ authorization: headers.authorization, certificate }, options.accounts) ??
    (isTrusted ? "push" : undefined);
  if (caller === undefined)
    throw new StatusError("Unauthorized", "authentication required: see 'trivet registry credentials'");
  connectionGuard.release(socket);
  const { pathname, searchParams } = new URL(request.url ?? "/", "https://registry");
  const route = routeOf(method, pathname, caller);
  if (!registryAccess[route].includes(caller))
    throw new StatusError(
      "Forbidden",
      `these credentials may only ${caller === "pull" ? "pull" : "push and pull"}`,
    );
  if (route === "operation")
    return sendJson(
      response,
      200,
      await options.runOperation(pathname.slice(operationsPrefix.length), searchParams),
    );
  if (/\/manifests\/[^/:]+$/.test(decodeURIComponent(pathname))) options.requireCurrentTags();
  if (route === "pull") return forward(store, request, response);
  await store.pushes.runShared(() => {
    if (method !== "HEAD") options.requirePrimary();
    const isPrimary = options.isPrimary();
    return forwardPush(store, request, response, async () =>
      isPrimary ? options.waitUntilSafe() : undefined,
    );
  });
}

function sendError(request: IncomingMessage, response: ServerResponse, error: unknown): void {
  if (response.headersSent) return void response.destroy();
  const status = error instanceof StatusError ? error.code : 500;
  if (status === 401)
    response.setHeader("www-authenticate", 'Basic realm="Trivet"').setHeader("connection", "close");
  // Drain the body. A client that is disconnected during an upload would not display the error.
  request.resume();
  const message = errorMessage(error);
  sendJson(response, status, { errors: [{ code: errorCodes[status] ?? "UNKNOWN", message }] });
}

function sendJson(response: ServerResponse, status: number, body: unknown): void {
  const headers = { "content-type": "application/json", "docker-distribution-api-version": "registry/2.0" };
  response.writeHead(status, headers).end(JSON.stringify(body));
}
