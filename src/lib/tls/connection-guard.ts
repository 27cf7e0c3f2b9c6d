/**
 * Bounds the memory and descriptors that clients can occupy before they authenticate. Such connections have deadlines,
 * and share one budget of estimated memory. If the budget is exceeded, the guard closes an existing connection:
 * refusing new ones would let a flood lock everyone out.
 */
import { subscribe } from "node:diagnostics_channel";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Server, TLSSocket } from "node:tls";
import { tcpSocketOf } from "./server.ts";

const budgetBytes = 64 << 20;
/** An address that holds more than this loses its connections before any other address does. */
const fairShareBytes = budgetBytes / 64;
/** A handshake and an ordinary request need less than this. */
const heavyBytes = 256 << 10;
/** The estimated memory of each item, besides the bytes that the client has sent. */
const costBytes = { connection: 48 << 10, request: 8 << 10, chunk: 256, line: 64 };

const handshakeTimeoutMs = 30_000;
/** From this long after the handshake, the next response closes the connection gracefully. */
const keepAliveMs = 30_000;
/** Leaves time for an idle period and a slow request after `keepAliveMs`. */
const lifetimeMs = 300_000;

interface Connection {
  /** The TCP socket until the handshake completes, and then the TLS socket. */
  socket: Socket;
  address: string;
  heldBytes: number;
  isExpiring: boolean;
  timer?: NodeJS.Timeout;
  lastResponse?: ServerResponse;
  onData?: (chunk: Buffer) => void;
}

/** Every method ignores a socket that is authenticated or closed. */
class ConnectionGuard {
  /** The number of connections that the guard has closed, by reason. */
  readonly closed = { budget: 0, timeout: 0 };
  /** Oldest first. A completed handshake makes a connection the newest. */
  readonly #connections = new Map<Socket, Connection>();
  readonly #bytesByAddress = new Map<string, number>();
  #heldBytes = 0;

  constructor() {
    // Unlike the "request" event, this includes the requests that Node rejects itself.
    subscribe("http.server.request.start", (message) => {
      const { request, response } = message as { request: IncomingMessage; response: ServerResponse };
      this.#onHttp1Request(request, response);
    });
  }

  /** The number of unauthenticated connections. */
  get size(): number {
    return this.#connections.size;
  }

  /**
   * Guards each connection until `isAuthenticated` accepts its handshake, or `release` is called. Call this after adding
   * the listener that attaches an HTTP parser, which would otherwise hide the input from the guard.
   */
  protect(server: Server, isAuthenticated = (socket: TLSSocket): boolean => socket.authorized): void {
    server.on("connection", (socket: Socket) => this.#closeAfter(this.#add(socket), handshakeTimeoutMs));
    server.on("secureConnection", (socket) => {
      this.release(tcpSocketOf(socket));
      if (socket.destroyed || isAuthenticated(socket)) return;
      const connection = this.#add(socket);
      connection.onData = (chunk) => this.charge(socket, inputCostBytes(chunk));
      socket.prependListener("data", connection.onData);
      connection.timer = setTimeout(() => {
        connection.isExpiring = true;
        this.#closeAfter(connection, lifetimeMs - keepAliveMs);
      }, keepAliveMs).unref();
    });
  }

  /** Lifts all limits from a connection. Call it when a request has presented valid credentials. */
  release(socket: Socket): void {
    const connection = this.#connections.get(socket);
    if (connection === undefined) return;
    this.#connections.delete(socket);
    this.#account(connection, -connection.heldBytes);
    clearTimeout(connection.timer);
    if (connection.onData) socket.off("data", connection.onData);
  }

  isGuarded(socket: Socket): boolean {
    return this.#connections.has(socket);
  }

  /** Reports whether the server should close the connection gracefully, before the guard aborts it. */
  isExpiring(socket: Socket): boolean {
    return this.#connections.get(socket)?.isExpiring === true;
  }

  /** Charges for a request with these header names and values. With `isAlone`, earlier requests have ended, and are refunded. */
  onRequest(socket: Socket, head: readonly string[], isAlone: boolean): void {
    const connection = this.#connections.get(socket);
    if (connection === undefined) return;
    if (isAlone && socket.writableLength === 0)
      this.#account(connection, costBytes.connection - connection.heldBytes);
    this.charge(
      socket,
      head.reduce((sum, each) => sum + each.length + costBytes.line, costBytes.request),
    );
  }

  /** May close any unauthenticated connection, including this one. */
  charge(socket: Socket, sizeBytes: number): void {
    const connection = this.#connections.get(socket);
    if (connection !== undefined) this.#account(connection, sizeBytes);
    while (this.#heldBytes > budgetBytes) this.#close(this.#victim(), "budget");
  }

  #add(socket: Socket): Connection {
    const connection = { socket, address: socket.remoteAddress ?? "", heldBytes: 0, isExpiring: false };
    this.#connections.set(socket, connection);
    socket.once("close", () => this.release(socket));
    this.charge(socket, costBytes.connection);
    return connection;
  }

  #onHttp1Request({ socket, url = "", rawHeaders }: IncomingMessage, response: ServerResponse): void {
    const connection = this.#connections.get(socket);
    if (connection === undefined) return;
    if (connection.isExpiring) response.shouldKeepAlive = false;
    this.onRequest(socket, [url, ...rawHeaders], connection.lastResponse?.writableFinished === true);
    connection.lastResponse = response;
  }

  #account(connection: Connection, sizeBytes: number): void {
    connection.heldBytes += sizeBytes;
    this.#heldBytes += sizeBytes;
    const addressBytes = (this.#bytesByAddress.get(connection.address) ?? 0) + sizeBytes;
    if (addressBytes === 0) this.#bytesByAddress.delete(connection.address);
    else this.#bytesByAddress.set(connection.address, addressBytes);
  }

  /** A client that shares its address with a flood survives, because its connection is light and new. */
  #victim(): Connection {
    let largest: string | undefined;
    let largestBytes = fairShareBytes;
    this.#bytesByAddress.forEach((sizeBytes, address) => {
      if (sizeBytes > largestBytes) [largest, largestBytes] = [address, sizeBytes];
    });
    let oldest: Connection | undefined;
    for (const connection of this.#connections.values()) {
      if (largest !== undefined && connection.address !== largest) continue;
      if (connection.heldBytes > heavyBytes) return connection;
      oldest ??= connection;
    }
    return oldest!;
  }

  #closeAfter(connection: Connection, delayMs: number): void {
    connection.timer = setTimeout(() => this.#close(connection, "timeout"), delayMs).unref();
  }

  #close({ socket }: Connection, reason: keyof ConnectionGuard["closed"]): void {
    this.closed[reason]++;
    this.release(socket);
    socket.destroy();
  }
}

/** All listeners of a thread share one guard, as they share the memory. */
export const connectionGuard = new ConnectionGuard();

/** Node's HTTP parser keeps two strings for each line of an unfinished head or trailer. */
function inputCostBytes(chunk: Buffer): number {
  let sizeBytes = chunk.length + costBytes.chunk;
  for (let at = chunk.indexOf("\r\n"); at >= 0; at = chunk.indexOf("\r\n", at + 2))
    sizeBytes += costBytes.line;
  return sizeBytes;
}
