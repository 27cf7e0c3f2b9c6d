/** Manages one HTTP/2 connection to an API server: connects, sends requests, and pings to detect a dead peer. */
import type * as http2 from "node:http2";
import { connect as connectTcp, isIP } from "node:net";
import type { Socket } from "node:net";
import { connectHttp2 } from "#lib/http/builtin.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { StatusError } from "#lib/base/errors.ts";
import { stripBrackets } from "#lib/base/host-port.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { connectVerified } from "#lib/tls/connect.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";

/** Error codes of RFC 9113, section 7. */
const refusedStream = 7;
const cancelled = 8;
const drainTimeoutMs = 5000;

export interface SessionOptions {
  /** The CA bundle in PEM format. Defaults to the system's root certificates. */
  ca?: string | Uint8Array;
  /** The client certificate and key in PEM format. */
  cert?: string | Uint8Array;
  key?: string | Uint8Array;
  /** Replaces `ca`, `cert` and `key` if they are rotated. Each new connection calls it. */
  credentials?: () => TlsCredentials;
  /** A bearer token, or a function that reads a rotated token. */
  token?: string | (() => string);
  /** The name to verify in the server's certificate, if it differs from the endpoint's host. */
  serverName?: string;
  insecureSkipVerify?: boolean;
  connectTimeoutMs?: number;
  /** The ping interval while requests are open. It is also the ping timeout, after which the session is destroyed. */
  pingIntervalMs?: number;
}

/** The request definitely did not reach a server, so it is safe to retry. */
export class NotSentError extends StatusError {
  constructor(message: string) {
    super("ServiceUnavailable", message);
  }
}

export function urlOf(endpoint: string): URL {
  return new URL(endpoint.includes("://") ? endpoint : `https://${endpoint}`);
}

/** `signal` aborts the connection attempt. It has no effect on an established session. */
export function connect(endpoint: string, options: SessionOptions, signal: AbortSignal): Promise<Session> {
  const url = urlOf(endpoint);
  const timeoutMs = options.connectTimeoutMs ?? 3000;
  return new Promise((resolve, reject) => {
    const connecting = openSocket(url, options);
    const session = connectHttp2(url, { createConnection: () => connecting });
    const timer = setTimeout(() => fail(new Error(`connection timed out after ${timeoutMs} ms`)), timeoutMs);
    const fail = (error: Error): void => {
      clearTimeout(timer);
      session.destroy();
      // Destroying only the session would leave the socket connecting, for two minutes if the host is down, and would
      // delay process exit.
      connecting.destroy();
      reject(error);
    };
    const abortAttempt = (): void => fail(new Error("connection attempt aborted"));
    signal.addEventListener("abort", abortAttempt);
    session.once("error", fail);
    session.once("connect", (_session: http2.ClientHttp2Session, socket: Socket) => {
      clearTimeout(timer);
      signal.removeEventListener("abort", abortAttempt);
      session.off("error", fail);
      socket.setNoDelay(true);
      resolve(new Session(endpoint, session, connecting, options.pingIntervalMs ?? 3000));
    });
  });
}

function openSocket({ protocol, hostname, port }: URL, options: SessionOptions): Socket {
  const host = stripBrackets(hostname);
  if (protocol === "http:") return connectTcp({ host, port: Number(port || 80) });
  return connectVerified({
    host,
    port: Number(port || 443),
    ALPNProtocols: ["h2"],
    servername: options.serverName ?? (isIP(host) === 0 ? host : ""),
    ...(options.ca === undefined ? {} : { ca: asPem(options.ca) }),
    ...(options.cert === undefined ? {} : { cert: asPem(options.cert) }),
    ...(options.key === undefined ? {} : { key: asPem(options.key) }),
    ...options.credentials?.(),
    rejectUnauthorized: options.insecureSkipVerify !== true,
  });
}

function asPem(value: string | Uint8Array): string | Buffer {
  return typeof value === "string" ? value : Buffer.from(value);
}

/** One connection. Pings run only while requests are open, so an idle client costs nothing. */
export class Session {
  readonly endpoint: string;
  readonly #session: http2.ClientHttp2Session;
  readonly #socket: Socket;
  readonly #pingIntervalMs: number;
  #openStreams = 0;
  #openWatches = 0;
  #pingTimer: ReturnType<typeof setInterval> | undefined;
  #ended = false;

  constructor(endpoint: string, session: http2.ClientHttp2Session, socket: Socket, pingIntervalMs: number) {
    this.endpoint = endpoint;
    this.#session = session;
    this.#socket = socket;
    this.#pingIntervalMs = pingIntervalMs;
    session.setMaxListeners(0);
    session.on("error", () => this.#end());
    session.on("close", () => this.#end());
    session.on("goaway", () => this.#end());
    session.unref();
  }

  get usable(): boolean {
    return !this.#ended && !this.#session.closed && !this.#session.destroyed;
  }

  /** Fails the open responses. Without an error, Node would end their bodies as if they were complete. */
  destroy(reason: Error = new Error("the connection was closed")): void {
    this.#session.destroy(reason);
    // The session would wait to flush its final frames, which never completes if the host is dead.
    this.#socket.destroy();
    this.#end();
  }

  /** Refuses new requests, and closes the connection when only watches are left. */
  async drain(): Promise<void> {
    this.#end();
    await waitUntil(() => this.#openStreams === this.#openWatches, { timeoutMs: drainTimeoutMs });
    this.destroy(new Error("the connection was replaced"));
  }

  request(request: HttpRequest, token: string | undefined): Promise<HttpResponse> {
    if (!this.usable) throw new NotSentError(`${this.endpoint}: the connection is closed`);
    const path = request.query === "" ? request.path : `${request.path}?${request.query}`;
    return new Promise((resolve, reject) => {
      const stream = this.#session.request(
        {
          ":method": request.method,
          ":path": path,
          ...request.headers,
          ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
        },
        { endStream: request.body.length === 0 },
      );
      this.#onStreamOpened();
      const isWatch = /(^|&)watch=/.test(request.query);
      if (isWatch) this.#openWatches++;
      let hasResponse = false;
      const onAbort = (): void => stream.close(cancelled);
      request.signal.addEventListener("abort", onAbort, { once: true });
      if (request.signal.aborted) onAbort();
      stream.on("error", (error) => {
        if (!hasResponse) reject(connectionError(this.endpoint, error));
      });
      stream.on("close", () => {
        request.signal.removeEventListener("abort", onAbort);
        this.#onStreamClosed();
        if (isWatch) this.#openWatches--;
        if (hasResponse) return;
        const refused = stream.rstCode === refusedStream;
        reject(
          refused
            ? new NotSentError(`${this.endpoint}: the server refused the stream`)
            : connectionError(this.endpoint, request.signal.reason),
        );
      });
      stream.on("response", (headers) => {
        hasResponse = true;
        resolve({
          status: Number(headers[":status"]),
          headers: plainHeaders(headers),
          body: bodyOf(stream, this.endpoint),
        });
      });
      if (request.body.length > 0) stream.end(request.body);
    });
  }

  #onStreamOpened(): void {
    this.#openStreams++;
    this.#session.ref();
    this.#pingTimer ??= setInterval(() => this.#ping(), this.#pingIntervalMs);
  }

  #onStreamClosed(): void {
    this.#openStreams--;
    if (this.#openStreams > 0) return;
    clearInterval(this.#pingTimer);
    this.#pingTimer = undefined;
    if (!this.#session.destroyed) this.#session.unref();
  }

  #ping(): void {
    if (!this.usable) return;
    const timer = setTimeout(() => this.destroy(new Error("HTTP/2 ping timed out")), this.#pingIntervalMs);
    const sent = this.#session.ping((error) => {
      clearTimeout(timer);
      if (error !== null && error !== undefined) this.destroy(error);
    });
    if (!sent) clearTimeout(timer);
  }

  #end(): void {
    if (this.#ended) return;
    this.#ended = true;
    clearInterval(this.#pingTimer);
  }
}

async function* bodyOf(stream: http2.ClientHttp2Stream, endpoint: string): AsyncGenerator<Uint8Array> {
  let ended = false;
  stream.once("end", () => {
    ended = true;
  });
  try {
    for await (const chunk of stream) yield chunk as Uint8Array;
  } catch (error) {
    throw connectionError(endpoint, error);
  } finally {
    if (!ended && !stream.closed) stream.close(cancelled);
  }
  if (stream.rstCode > 0)
    throw connectionError(endpoint, new Error(`stream reset with code ${stream.rstCode}`));
}

function connectionError(endpoint: string, cause: unknown): StatusError {
  const message = cause instanceof Error ? cause.message : "connection lost";
  return new StatusError("ServiceUnavailable", `${endpoint}: ${message}`, { cause });
}

function plainHeaders(headers: http2.IncomingHttpHeaders): Record<string, string | string[]> {
  const plain: Record<string, string | string[]> = {};
  for (const [name, value] of Object.entries(headers)) {
    if (!name.startsWith(":") && value !== undefined) plain[name] = value;
  }
  return plain;
}
