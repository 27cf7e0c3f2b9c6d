/**
 * An HTTP/2 transport with failover between API servers. It uses one session at a time, and tries the next endpoint if
 * it cannot connect or the server stops responding to pings. A request that may have reached a server is retried only
 * if it is a GET. The transport does not interpret Kubernetes objects.
 */
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import { stripBrackets } from "#lib/base/host-port.ts";
import type { HttpHandler, HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { connect, NotSentError, urlOf } from "./https-session.ts";
import type { Session, SessionOptions } from "./https-session.ts";
import { firstToSucceed } from "#lib/async/staggered.ts";
import type { AvoidedAddresses } from "#lib/base/ports.ts";

const headStartMs = 300;
/** A server is probed if its response headers take this long. */
const slowResponseMs = 1_000;
/** Allows for a handshake and a linearizable read, which take about six round trips, on a link with 500 ms each. */
const probeTimeoutMs = 4_000;
/** Limits the probe rate, so that clients do not add a storm of handshakes when all servers are slow. */
const minProbeIntervalMs = 2_000;

export interface HttpsTransportOptions extends SessionOptions {
  /** "https://host:port" or "host:port", in order of preference. Must not be empty. */
  endpoints: readonly string[] | (() => readonly string[]);
  /**
   * Servers at these addresses are tried last. The transport switches away from them as soon as another server
   * responds.
   */
  machines?: AvoidedAddresses;
  /**
   * A path that only a healthy server can serve. If it is set, a slow or 5xx response makes the transport probe the
   * endpoints and switch to a server that responds sooner. The current server may be hung or cut off from its
   * datastore.
   */
  probePath?: string;
  /** Examines the server of each new connection. If this rejects, the endpoint counts as unreachable. */
  admit?: (server: HttpHandler, signal: AbortSignal) => Promise<void>;
}

export interface HttpsTransport {
  handler: HttpHandler;
  /** Returns the endpoint in use, for status output. */
  current(): string | undefined;
  /**
   * Sends further requests on a new connection, with the current credentials. Resolves when the old connection has
   * completed its requests and is closed. Its watches fail, and informers resume them.
   */
  reconnect(): Promise<void>;
  close(): Promise<void>;
}

export function httpsTransport(options: HttpsTransportOptions): HttpsTransport {
  const pool = new EndpointPool(options);
  return {
    handler: (request) => pool.handle(request),
    current: () => pool.current,
    reconnect: () => pool.reconnect(),
    close: () => pool.close(),
  };
}

class EndpointPool {
  readonly #options: HttpsTransportOptions;
  #session: Session | undefined;
  #connecting: Promise<Session> | undefined;
  #isProbing = false;
  #lastProbeMs = -Infinity;
  readonly #unsubscribe: (() => void) | undefined;
  #closed = false;

  constructor(options: HttpsTransportOptions) {
    this.#options = options;
    this.#unsubscribe = options.machines?.onAvoidance(() => {
      if (this.#session && this.#isAvoided(this.#session.endpoint)) void this.#probeAndSwitch(this.#session);
    });
  }

  get current(): string | undefined {
    return this.#session?.endpoint;
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    const attempts = this.#endpoints().length + 1;
    for (let attempt = 1; ; attempt++) {
      const session = await this.#acquire();
      try {
        return await this.#send(session, request);
      } catch (error) {
        if (request.signal.aborted || attempt >= attempts) throw error;
        const isRetryable = error instanceof NotSentError || request.method === "GET";
        if (!isRetryable || error instanceof StatusError === false) throw error;
      }
    }
  }

  async reconnect(): Promise<void> {
    await this.#connecting?.catch(() => undefined);
    const old = this.#session;
    this.#session = undefined;
    await old?.drain();
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#unsubscribe?.();
    this.#session?.destroy();
    await this.#connecting?.then(
      (session) => session.destroy(),
      () => undefined,
    );
  }

  #endpoints(): readonly string[] {
    const { endpoints } = this.#options;
    return typeof endpoints === "function" ? endpoints() : endpoints;
  }

  #token(): string | undefined {
    const { token } = this.#options;
    return typeof token === "function" ? token() : token;
  }

  async #acquire(): Promise<Session> {
    if (this.#closed) throw new StatusError("ServiceUnavailable", "the client is closed");
    if (this.#session?.usable === true) return this.#session;
    this.#connecting ??= this.#connectAny().finally(() => {
      this.#connecting = undefined;
    });
    return await this.#connecting;
  }

  async #connectAny(): Promise<Session> {
    const endpoints = this.#avoidedLast(this.#rotatedEndpoints());
    try {
      this.#session = await firstToSucceed(endpoints, {
        headStartMs,
        attempt: (endpoint, signal) => this.#connect(endpoint, signal),
        discard: (session) => session.destroy(),
      });
      return this.#session;
    } catch (error) {
      const failures = (error as AggregateError).errors.map(
        (each, index) => `${endpoints[index]}: ${errorMessage(each)}`,
      );
      throw new NotSentError(`failed to connect to any API server: ${failures.join("; ")}`);
    }
  }

  async #connect(endpoint: string, signal: AbortSignal): Promise<Session> {
    const session = await connect(endpoint, this.#options, signal);
    try {
      await this.#options.admit?.(async (request) => session.request(request, this.#token()), signal);
      return session;
    } catch (error) {
      session.destroy();
      throw error;
    }
  }

  async #send(session: Session, request: HttpRequest): Promise<HttpResponse> {
    if (this.#options.probePath === undefined) return session.request(request, this.#token());
    const slowTimer = setInterval(() => this.#requestProbe(session), slowResponseMs);
    try {
      const response = await session.request(request, this.#token());
      if (response.status >= 500) this.#requestProbe(session);
      return response;
    } finally {
      clearInterval(slowTimer);
    }
  }

  #requestProbe(session: Session): void {
    if (performance.now() - this.#lastProbeMs < minProbeIntervalMs) return;
    this.#lastProbeMs = performance.now();
    void this.#probeAndSwitch(session);
  }

  /** Switches to another server if it wins a probe race. The current session stays in use meanwhile. Never rejects. */
  async #probeAndSwitch(current: Session): Promise<void> {
    const others = this.#rotatedEndpoints().filter((each) => each !== current.endpoint);
    if (this.#isProbing || !current.usable || others.length === 0) return;
    this.#isProbing = true;
    const discard = (session: Session): void => {
      if (session !== current) session.destroy();
    };
    const attempt = async (endpoint: string, raceSignal: AbortSignal): Promise<Session> => {
      const signal = AbortSignal.any([raceSignal, AbortSignal.timeout(probeTimeoutMs)]);
      const session = endpoint === current.endpoint ? current : await this.#connect(endpoint, signal);
      if (await this.#isHealthy(session, signal)) return session;
      discard(session);
      throw new Error(`${endpoint} failed the health probe`);
    };
    const candidates = this.#avoidedLast([current.endpoint, ...others]);
    // Switching restarts every watch, so the current server gets a longer head start in case it is only busy.
    const leadMs = candidates[0] === current.endpoint ? slowResponseMs : headStartMs;
    const best = await firstToSucceed(candidates, { headStartMs: leadMs, attempt, discard }).catch(
      () => current,
    );
    this.#isProbing = false;
    // If the session has closed in the meantime, the next request reconnects.
    if (best === current || !current.usable) return discard(best);
    this.#session = best;
    current.destroy(new Error(`switched to API server ${best.endpoint}`));
  }

  async #isHealthy(session: Session, signal: AbortSignal): Promise<boolean> {
    const { probePath: path } = this.#options;
    if (path === undefined) return true;
    try {
      const request = { method: "GET", path, query: "", headers: {}, body: new Uint8Array(), signal };
      const { status, body } = await session.request(request, this.#token());
      await Array.fromAsync<unknown>(body);
      return status === 200;
    } catch {
      return false;
    }
  }

  /** Returns all endpoints, rotated so that the most recently used one is last. */
  #rotatedEndpoints(): string[] {
    const endpoints = this.#endpoints();
    const next = endpoints.indexOf(this.current ?? "") + 1;
    return [...endpoints.slice(next), ...endpoints.slice(0, next)];
  }

  #avoidedLast(endpoints: readonly string[]): string[] {
    return endpoints.toSorted((a, b) => Number(this.#isAvoided(a)) - Number(this.#isAvoided(b)));
  }

  #isAvoided(endpoint: string): boolean {
    return this.#options.machines?.avoidance.covers(stripBrackets(urlOf(endpoint).hostname)) === true;
  }
}
