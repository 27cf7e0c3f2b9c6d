/**
 * Sends gRPC calls to an etcd cluster. It uses one endpoint at a time and fails over to the next. Every call has a
 * deadline, and the number of concurrent calls is limited. Messages are opaque to this file.
 */
import { connect, isIP } from "node:net";
import { sleep } from "#lib/async/wait.ts";
import { StatusError } from "#lib/base/errors.ts";
import { stripBrackets } from "#lib/base/host-port.ts";
import { GrpcChannel } from "#lib/grpc/channel.ts";
import type { CallOptions } from "#lib/grpc/channel.ts";
import { errorDetails, GrpcError } from "#lib/grpc/errors.ts";
import { connectVerified } from "#lib/tls/connect.ts";
import { clientError, failureReason, unreachableError } from "./client-errors.ts";
import { etcdMethod } from "./definitions.ts";
import type { EtcdService } from "./definitions.ts";

export interface ClientTls {
  /** The CA certificate in PEM format. Defaults to the system's CAs. */
  ca?: string;
  cert?: string;
  key?: string;
}

/** A read can be retried. A write has an unknown outcome if its response is lost. */
export type CallKind = "read" | "write";

const timeoutMs = 10_000;
const maxCalls = 8192;

export class EtcdConnection {
  /** The configured endpoints, as http(s)://HOST:PORT. */
  readonly endpoints: readonly string[];
  readonly #tls: ClientTls;
  readonly #clients: GrpcChannel[];
  /** Clients for members that are not configured endpoints, by URL. Only health checks use them. */
  readonly #healthClients = new Map<string, GrpcChannel>();
  #endpointIndex = 0;
  #callsInFlight = 0;
  #closed = false;

  constructor(endpoints: string[], tls: ClientTls) {
    if (endpoints.length === 0) throw new Error("at least one etcd endpoint is required");
    this.endpoints = endpoints;
    this.#tls = tls;
    this.#clients = endpoints.map((endpoint) => openClient(endpoint, tls));
  }

  /** Makes a unary call. Rejects with the StatusErrors that `Backend` documents. */
  async call<T>(
    service: EtcdService,
    method: string,
    request: object,
    kind: CallKind,
    maxResponseBytes?: number,
  ): Promise<T> {
    if (this.#callsInFlight >= maxCalls)
      throw new StatusError("TooManyRequests", "etcdserver: too many requests", {
        details: { retryAfterSeconds: 1 },
      });
    const deadline = Date.now() + timeoutMs;
    const unreachable = new Map<string, string>();
    this.#callsInFlight++;
    try {
      for (let attempts = 1; ; attempts++) {
        if (this.#closed) throw closedError();
        const index = this.#endpointIndex;
        try {
          const options = { timeoutMs: deadline - Date.now(), maxResponseBytes };
          return await this.#client().call<T>(etcdMethod(service, method), request, options);
        } catch (failure) {
          if (!(failure instanceof GrpcError)) throw failure;
          const isRetryable = failure.code === "Unavailable" && (kind === "read" || !failure.wasSent);
          if (failure.code === "Unavailable") {
            unreachable.set(this.endpoints[index] ?? "", failureReason(failure.details));
            this.#failOver(index);
          }
          if (isRetryable && attempts <= 2 * this.#clients.length && Date.now() <= deadline) {
            if (attempts >= this.#clients.length) await sleep(Math.min(50 * attempts, 500));
            continue;
          }
          throw isRetryable ? unreachableError(unreachable, failure) : clientError(failure, kind);
        }
      }
    } finally {
      this.#callsInFlight--;
    }
  }

  /** Calls one specific member without retries. On failure, the error message contains only the reason. */
  async callMember<T>(url: string, service: EtcdService, method: string, callTimeoutMs: number): Promise<T> {
    if (this.#closed) throw closedError();
    const index = this.endpoints.indexOf(url);
    const client = this.#clients[index] ?? this.#healthClients.get(url) ?? openClient(url, this.#tls);
    if (index < 0) this.#healthClients.set(url, client);
    try {
      return await client.call<T>(etcdMethod(service, method), {}, { timeoutMs: callTimeoutMs });
    } catch (error) {
      throw new Error(failureReason(errorDetails(error)), { cause: error });
    }
  }

  /**
   * Opens a stream to the current endpoint. A member that has lost its leader closes the stream. The caller handles
   * errors, and can call `failOver`.
   */
  async stream(
    service: EtcdService,
    method: string,
    request: object,
    { onResponse, ...options }: CallOptions & { onResponse: (response: never) => void },
  ): Promise<void> {
    if (this.#closed) throw closedError();
    const metadata = { hasleader: "true" };
    await this.#client().stream(etcdMethod(service, method), request, onResponse, { ...options, metadata });
  }

  /** Switches to the next endpoint after a stream has failed. */
  failOver(): void {
    this.#failOver(this.#endpointIndex);
  }

  close(): void {
    this.#closed = true;
    for (const client of [...this.#clients, ...this.#healthClients.values()]) client.close();
  }

  #client(): GrpcChannel {
    return this.#clients[this.#endpointIndex] as GrpcChannel;
  }

  #failOver(index: number): void {
    if (index === this.#endpointIndex) this.#endpointIndex = (index + 1) % this.#clients.length;
  }
}

function openClient(endpoint: string, tls: ClientTls): GrpcChannel {
  const url = new URL(endpoint);
  const host = stripBrackets(url.hostname);
  const address = { host, port: Number(url.port || 2379) };
  const secure = { ...tls, ...address, servername: isIP(host) === 0 ? host : "", ALPNProtocols: ["h2"] };
  return new GrpcChannel({
    connect: () => (url.protocol === "http:" ? connect(address) : connectVerified(secure)).setNoDelay(),
    origin: url.origin,
    maxResponseBytes: 2 ** 31,
    // By default, etcd limits how often clients may ping. This interval is within the limit.
    keepAlive: { intervalMs: 10_000, timeoutMs: 4000 },
  });
}

export function closedError(): StatusError {
  return new StatusError("ServiceUnavailable", "the datastore has been closed");
}
