/**
 * Listens on one TLS port for HTTP/2 and HTTP/1.1. Turns connections into HttpRequests and client certificates into
 * users. It does not depend on Kubernetes resources.
 */
import tls from "node:tls";
import type { AddressInfo, Socket } from "node:net";
import { FatalError } from "#lib/base/errors.ts";
import { HeadMemoryBudget, maxHeadBytes } from "#lib/base/request-heads.ts";
import type { Http2Connection } from "#lib/http2/connection.ts";
import type { Headers } from "#lib/http2/header-decoder.ts";
import { serveSocket } from "#lib/http2/serve-socket.ts";
import type { Http2Stream } from "#lib/http2/stream.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import { replaceableCredentials } from "#lib/tls/credentials.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import { strongTls } from "#lib/tls/server.ts";
import type { ListenOptions } from "../options.ts";
import { InFlightRequests } from "./drain.ts";
import { http1Server } from "./http1-requests.ts";
import type { Http1Handlers } from "./http1-requests.ts";
import { encodeBadRequest, Http2Exchange } from "./http2-requests.ts";
import { OverflowConnections } from "./overflow.ts";
import { peerOf } from "./peer.ts";
import type { RequestBodies } from "./request-bodies.ts";

export interface Listener {
  address: { host: string; port: number };
  /** Also closes the connections whose client certificate the new bundle does not accept. */
  setCredentials(credentials: TlsCredentials): void;
  /** Stops accepting connections, sends GOAWAY, waits for the requests in flight, and closes. Idempotent. */
  drain(timeoutMs: number): Promise<void>;
  close(): Promise<void>;
}

/** The stream window is larger than most objects, so few requests need a window update. */
const http2Limits = { maxStreams: 1000, streamWindowBytes: 1 << 20, maxHeadersBytes: maxHeadBytes };
/** Equals the idle timeout of Go clients, so that they close first. */
const idleCheckIntervalMs = 90_000;
/** The estimated memory that a streamed response buffers for a client that does not read. */
const streamedResponseBytes = 256 << 10;

export async function listen(
  options: ListenOptions,
  baseHandlers: Http1Handlers,
  bodies: RequestBodies,
  headerMemory = new HeadMemoryBudget(),
): Promise<Listener> {
  const limits = { ...http2Limits, headerMemory, badRequest: encodeBadRequest };
  const inFlight = new InFlightRequests();
  const http2Connections = new WeakMap<Socket, Http2Connection>();
  const overflow = new OverflowConnections();
  const handlers = chargingResponses(
    inFlight.counting(overflow.refusingCreations(baseHandlers)),
    http2Connections,
  );
  const http1 = http1Server(handlers, bodies, headerMemory);
  const sockets = new Set<Socket>();
  const server = tls.createServer({
    cert: options.cert,
    key: options.key,
    ca: options.clientCa,
    requestCert: true,
    rejectUnauthorized: false,
    ALPNProtocols: ["h2", "http/1.1"],
    ...strongTls,
  });
  const setCredentials = replaceableCredentials(server, options.clientCa);
  const track = (socket: Socket): void => {
    sockets.add(socket);
    socket.on("close", () => sockets.delete(socket));
  };
  // Track raw connections too, because an unfinished TLS handshake would block shutdown.
  server.on("connection", track);
  server.on("secureConnection", (socket) => {
    if (socket.destroyed) return;
    track(socket);
    overflow.admit(socket);
    socket.on("error", () => socket.destroy());
    socket.setNoDelay(true);
    if (socket.alpnProtocol !== "h2") {
      http1.emit("connection", socket);
      return;
    }
    const peer = peerOf(socket);
    const accept = (stream: Http2Stream, headers: Headers): Http2Exchange => {
      if (connectionGuard.isGuarded(socket))
        connectionGuard.onRequest(
          socket,
          [...headers.keys(), ...headers.values()],
          connection.openStreams === 1,
        );
      return new Http2Exchange(stream, headers, peer, handlers, bodies);
    };
    const connection = serveSocket(socket, accept, limits);
    const idleCheck = setInterval(() => connection.shutDownIfIdle(), idleCheckIntervalMs).unref();
    socket.on("close", () => clearInterval(idleCheck));
    http2Connections.set(socket, connection);
    if (!server.listening) connection.shutDown();
  });
  // A node's certificate may be revoked, so a node is authenticated only by its first request.
  connectionGuard.protect(server, (socket) => socket.authorized && peerOf(socket).node === undefined);
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  await bind(server, options);
  const address = server.address() as AddressInfo;
  const closed = new Promise<void>((resolve) => server.once("close", resolve));
  const close = (): Promise<void> => {
    server.close();
    bodies.close();
    http1.close();
    for (const socket of [...sockets].reverse()) socket.destroy();
    http1.closeAllConnections();
    return closed;
  };
  return {
    address: { host: address.address, port: address.port },
    setCredentials,
    async drain(timeoutMs) {
      if (!server.listening) return closed;
      server.close();
      for (const socket of sockets) http2Connections.get(socket)?.shutDown();
      await inFlight.whenIdle(timeoutMs);
      return close();
    },
    close,
  };
}

function bind(server: tls.Server, options: ListenOptions): Promise<void> {
  return new Promise<void>((resolve, reject) => {
    server.once("error", (error: NodeJS.ErrnoException) => {
      const isInUse = error.code === "EADDRINUSE";
      reject(
        isInUse
          ? new FatalError(
              "portTaken",
              `port ${options.port} on ${options.host} is in use; choose another with --port`,
              {
                cause: error,
              },
            )
          : error,
      );
    });
    server.listen(options.port, options.host, resolve);
  });
}

/** Charges unauthenticated connections for their responses, and sends GOAWAY to those that are about to expire. */
function chargingResponses(
  handlers: Http1Handlers,
  http2Connections: WeakMap<Socket, Http2Connection>,
): Http1Handlers {
  return {
    ...handlers,
    handle(request, peer) {
      const { socket } = peer;
      const pending = handlers.handle(request, peer);
      if (socket === undefined || !connectionGuard.isGuarded(socket)) return pending;
      return pending.then((response) => {
        connectionGuard.charge(
          socket,
          response.body instanceof Uint8Array ? response.body.length : streamedResponseBytes,
        );
        if (connectionGuard.isExpiring(socket)) http2Connections.get(socket)?.shutDown();
        return response;
      });
    },
  };
}
