/**
 * A gRPC client for one server. It connects when a call needs a connection, and keeps the process alive only while a
 * call is open. Every call sends one request, and rejects with a GrpcError.
 */
import type { ClientHttp2Session } from "node:http2";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { unlessAborted } from "#lib/async/unless-aborted.ts";
import { sleep } from "#lib/async/wait.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { connectHttp2 } from "#lib/http/builtin.ts";
import { ProtoFile } from "#lib/protobuf/proto-file.ts";
import type { ProtoMethod } from "#lib/protobuf/proto-file.ts";
import { GrpcError } from "./errors.ts";
import { exchange } from "./exchange.ts";

export interface ChannelOptions {
  /** Opens the socket, with TLS if the server needs it. */
  connect(): Socket;
  /** Default: "http://localhost". */
  origin?: string;
  /** Default: 64 MiB. */
  maxResponseBytes?: number;
  /** Detects a dead server: while calls are open, a ping follows each interval. The timeout also limits connecting. */
  keepAlive?: { intervalMs: number; timeoutMs: number };
  /** Called after `isConnected` has changed. */
  onConnectionChange?(): void;
}

export interface CallOptions {
  /** By default, the call has no deadline. */
  timeoutMs?: number;
  signal?: AbortSignal | undefined;
  metadata?: Readonly<Record<string, string>>;
  /** Keeps connecting until the deadline, instead of failing with the first attempt. */
  waitForReady?: boolean;
  /** Overrides the channel's limit. A larger response fails the call with ResourceExhausted. */
  maxResponseBytes?: number | undefined;
}

export interface ServiceName {
  /** The path of the service's .proto file. */
  file: string;
  /** The fully qualified name, such as "csi.v1.Node". */
  name: string;
}

interface Connection {
  socket: Socket;
  session: ClientHttp2Session;
  /** Resolves when the server has sent its settings. */
  ready: Promise<void>;
  isReady: boolean;
  calls: number;
}

/** Timers count whole milliseconds, so they can fire a little early. */
const timerErrorMs = 5;
const redialBackoff = { initialMs: 100, maxMs: 1000 };
const windowBytes = 4 << 20;
const maxTimerMs = 2 ** 31 - 1;
const files = new Map<string, ProtoFile>();

export function methodOf({ file, name }: ServiceName, method: string): ProtoMethod {
  return files.getOrInsertComputed(file, () => new ProtoFile(file)).method(name, method);
}

/** Makes one call on a new connection, so that no connection state survives a plugin's restart. */
export async function callOnce<T>(
  path: string,
  method: ProtoMethod,
  request: object,
  options: CallOptions,
): Promise<T> {
  options.signal?.throwIfAborted();
  using channel = unixChannel(path);
  return await channel.call<T>(method, request, options);
}

export function unixChannel(path: string, options?: Omit<ChannelOptions, "connect">): GrpcChannel {
  return new GrpcChannel({ ...options, connect: () => connect({ path }) });
}

export class GrpcChannel implements Disposable {
  readonly #options: ChannelOptions;
  #connection: Connection | undefined;
  #isClosed = false;

  constructor(options: ChannelOptions) {
    this.#options = options;
  }

  get isConnected(): boolean {
    return this.#connection?.isReady === true;
  }

  /** Connects without a call, unless the channel is connected. */
  connect(): Promise<void> {
    return this.#current().ready;
  }

  async call<T>(method: ProtoMethod, request: object, options?: CallOptions): Promise<T> {
    const [response] = await this.collect<T>({ ...method, hasRequestStream: false }, request, options);
    if (response === undefined) throw new GrpcError("Internal", "the response has no message");
    return response;
  }

  /** Returns all responses of a streaming method. */
  async collect<T>(method: ProtoMethod, request: object, options?: CallOptions): Promise<T[]> {
    const responses: T[] = [];
    await this.stream(method, request, (each: T) => responses.push(each), options);
    return responses;
  }

  /** Resolves when the server ends the stream with the status OK. `onResponse` is not called after an abort. */
  async stream(
    method: ProtoMethod,
    request: object,
    onResponse: (response: never) => unknown,
    { timeoutMs = Infinity, signal, metadata, waitForReady = false, ...limits }: CallOptions = {},
  ): Promise<void> {
    const ended = new AbortController();
    const cancel = (): void => ended.abort(new GrpcError("Canceled", "context canceled"));
    const expire = (): void => ended.abort(new GrpcError("DeadlineExceeded", "context deadline exceeded"));
    const deadlineMs = timeoutMs > maxTimerMs ? Infinity : performance.now() + timeoutMs;
    const timer = deadlineMs === Infinity ? undefined : setTimeout(expire, timeoutMs);
    if (signal?.aborted) cancel();
    signal?.addEventListener("abort", cancel);
    const maxResponseBytes = limits.maxResponseBytes ?? this.#options.maxResponseBytes ?? 64 << 20;
    const call = {
      method,
      request,
      onResponse,
      metadata,
      deadlineMs,
      maxResponseBytes,
      signal: ended.signal,
    };
    try {
      for (let retries = 0; ; retries++) {
        try {
          return await this.#withSession(ended.signal, (session) => exchange(session, call));
        } catch (error) {
          // The server has the same deadline, and its timer may fire first.
          const isDue = performance.now() >= deadlineMs - timerErrorMs;
          if (isDue && error instanceof GrpcError && (error.code === "DeadlineExceeded" || error.wasReset))
            expire();
          ended.signal.throwIfAborted();
          const isRepeated = error instanceof GrpcError && !error.wasSent && waitForReady && !this.#isClosed;
          if (!isRepeated) throw error;
        }
        await sleep(backoffMs(redialBackoff, retries), { signal: ended.signal });
      }
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", cancel);
    }
  }

  /** Follows a stream, and returns a function that cancels it. `onEnd` is called once, unless it is cancelled. */
  watch(
    method: ProtoMethod,
    request: object,
    onResponse: (response: never) => void,
    onEnd: (error: unknown) => void,
    options?: Pick<CallOptions, "metadata">,
  ): () => void {
    const controller = new AbortController();
    const { signal } = controller;
    const end = (error: unknown): void => {
      if (!signal.aborted) onEnd(error ?? new Error("the stream has ended"));
    };
    this.stream(method, request, onResponse, { ...options, signal }).then(end, end);
    return () => controller.abort();
  }

  /** Open calls continue. */
  close(): void {
    this.#isClosed = true;
    if (this.#connection) this.#retire(this.#connection);
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #withSession(
    signal: AbortSignal,
    use: (session: ClientHttp2Session) => Promise<void>,
  ): Promise<void> {
    signal.throwIfAborted();
    const connection = this.#current();
    if (connection.calls++ === 0) connection.socket.ref();
    try {
      if (!connection.isReady) await unlessAborted(connection.ready, signal);
      await use(connection.session);
    } finally {
      if (--connection.calls === 0) connection.socket.unref();
      if (connection !== this.#connection) this.#retire(connection);
    }
  }

  #current(): Connection {
    if (this.#isClosed)
      throw new GrpcError("Canceled", "the client connection is closing", { wasSent: false });
    return (this.#connection ??= this.#dial());
  }

  #dial(): Connection {
    const { origin = "http://localhost", keepAlive } = this.#options;
    const socket = this.#options.connect().unref();
    const session = connectHttp2(origin, {
      createConnection: () => socket,
      settings: { initialWindowSize: windowBytes },
      // In megabytes. The limit on responses bounds the session's memory.
      maxSessionMemory: 2 ** 20,
    });
    const { promise: ready, resolve, reject } = Promise.withResolvers<void>();
    const connection = { socket, session, ready, isReady: false, calls: 0 };
    const stopKeepAlive = keepAlive && startKeepAlive(connection, keepAlive);
    const fail = (error?: unknown): void => {
      const reason = error instanceof Error ? errorMessage(error) : "the server closed the connection";
      reject(new GrpcError("Unavailable", `connection error: ${reason}`, { wasSent: false }));
      this.#retire(connection);
    };
    ready.catch(() => undefined);
    session.once("remoteSettings", () => {
      if (session.destroyed) return;
      session.setLocalWindowSize(windowBytes);
      connection.isReady = true;
      resolve();
      this.#options.onConnectionChange?.();
    });
    session.on("error", fail).on("goaway", fail).on("close", fail);
    socket
      .on("error", fail)
      .on("close", fail)
      .on("close", () => stopKeepAlive?.());
    return connection;
  }

  /** No further call uses the connection. Its socket is destroyed, because a hung server would never close it. */
  #retire(connection: Connection): void {
    const wasConnected = connection === this.#connection && connection.isReady;
    if (connection === this.#connection) this.#connection = undefined;
    if (connection.calls === 0) {
      connection.session.destroy();
      connection.socket.destroy();
    }
    if (wasConnected) this.#options.onConnectionChange?.();
  }
}

/** Returns a function that stops the timers. */
function startKeepAlive(
  connection: Connection,
  { intervalMs, timeoutMs }: NonNullable<ChannelOptions["keepAlive"]>,
): () => void {
  const { socket, session } = connection;
  const expire = (): void => {
    session.destroy(new Error("the server did not respond"));
    socket.destroy();
  };
  let deadline = setTimeout(expire, timeoutMs).unref();
  session.once("remoteSettings", () => clearTimeout(deadline));
  const pings = setInterval(() => {
    if (connection.calls === 0 || session.destroyed || session.closed) return;
    deadline = setTimeout(expire, timeoutMs).unref();
    session.ping(() => clearTimeout(deadline));
  }, intervalMs).unref();
  return () => {
    clearTimeout(deadline);
    clearInterval(pings);
  };
}
