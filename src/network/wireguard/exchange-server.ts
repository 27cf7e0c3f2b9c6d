/**
 * Serves the WireGuard directory (the list of nodes and their public keys), and lets each node update its own entry.
 * Runs on each control-plane node, over HTTPS outside the tunnel. Nodes authenticate with their existing certificates.
 * Reads need no quorum, so a node that was offline can get the keys that it needs to form one.
 */
import { constants } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { createSecureContext } from "node:tls";
import type { TLSSocket } from "node:tls";
import { createServer } from "node:https";

import { FatalError, StatusError, toError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { readJsonRequest } from "#lib/http/request.ts";
import { withTimeout } from "#lib/async/wait.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import { nodeNameOf } from "#kube/contracts/node-identity.ts";
import { validateReport, entryOf } from "./directory.ts";
import { maxBodyBytes, longPollMs, serverNames } from "./exchange.ts";
import type { ExchangeResponse, Credentials } from "./exchange.ts";
import type { DirectoryCache } from "./directory-cache.ts";
import type { Registrar } from "./registrar.ts";
import { tunnel } from "./tunnel.ts";

export interface ExchangeServerOptions {
  nodeName: string;
  host: string;
  /** Witnesses (datastore-only nodes) get separate credentials, because they trust only the datastore's peer CA. */
  credentials(clientKind: keyof typeof serverNames): Credentials;
  cache: DirectoryCache;
  /** Returns the writer of the stored directory, or undefined until the datastore is open. */
  registrar(): Registrar | undefined;
  /** Rejects if the calling node's certificate is revoked. */
  verifyNode: (name: string, socket: TLSSocket) => Promise<void>;
  clock: Clock;
}

const connectionsMax = 4096;
const handshakeTimeoutMs = 5000;

export async function serveExchange(options: ExchangeServerOptions): Promise<{ close(): void }> {
  const server = createServer(
    {
      requestCert: true,
      rejectUnauthorized: true,
      // Trust only the CA that the SNI name selects, and never resume a session that began under the other name.
      ca: [],
      secureOptions: constants.SSL_OP_NO_TICKET,
      minVersion: "TLSv1.3",
      handshakeTimeout: handshakeTimeoutMs,
      SNICallback(name, callback) {
        try {
          callback(
            null,
            createSecureContext(options.credentials(name === serverNames.witness ? "witness" : "node")),
          );
        } catch (error) {
          callback(toError(error));
        }
      },
    },
    (request, response) => {
      const disconnected = new AbortController();
      response.once("close", () => disconnected.abort());
      respond(options, request, disconnected.signal).then(
        (body) => response.end(JSON.stringify(body)),
        (error: Error) => {
          response.statusCode = error instanceof StatusError ? error.code : 500;
          response.end(JSON.stringify({ message: error.message }));
        },
      );
    },
  );
  server.maxConnections = connectionsMax;
  connectionGuard.protect(server);
  server.timeout = 2 * longPollMs;
  await once(server.listen(tunnel.port, options.host), "listening").catch((cause: unknown) => {
    throw new FatalError("portTaken", `port ${tunnel.port} (WireGuard key exchange) is already in use`, {
      cause,
    });
  });
  return {
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}

async function respond(
  options: ExchangeServerOptions,
  request: IncomingMessage,
  disconnected: AbortSignal,
): Promise<ExchangeResponse> {
  const { cache, nodeName } = options;
  const name = authenticate(request.socket as TLSSocket, cache);
  await options.verifyNode(name, request.socket as TLSSocket);
  if (request.method === "POST") {
    const report = validateReport(await readJsonRequest(request, maxBodyBytes));
    const registrar = options.registrar();
    if (registrar === undefined) throw new StatusError("ServiceUnavailable", "the node is starting");
    await registrar.report(name, report);
  } else {
    const after = Number(/after=(\d+)/.exec(request.url ?? "")?.[1] ?? -1);
    if (cache.directory.version <= after) await waitForChange(options, disconnected);
    if (cache.directory.version <= after) return { node: nodeName };
  }
  return { node: nodeName, directory: cache.directory };
}

function authenticate(socket: TLSSocket, { directory }: DirectoryCache): string {
  const { CN = "", O = [] } = socket.getPeerCertificate().subject;
  const isWitness = socket.servername === serverNames.witness;
  const name = isWitness ? String(CN) : nodeNameOf({ name: String(CN), groups: [O].flat() });
  const entry = entryOf(directory, name ?? "");
  if (entry === undefined || (entry.role === "witness") !== isWitness)
    throw new StatusError("Forbidden", `${JSON.stringify(CN)} is not a node of this cluster`);
  return entry.name;
}

async function waitForChange(
  { cache, clock }: ExchangeServerOptions,
  disconnected: AbortSignal,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const unsubscribe = cache.onChange(resolve);
  disconnected.addEventListener("abort", () => resolve());
  await withTimeout(promise, longPollMs, clock);
  unsubscribe();
}
