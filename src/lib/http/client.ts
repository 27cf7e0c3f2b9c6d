/**
 * Opens requests to servers outside the cluster. It applies the host's proxy settings and verifies TLS by Go's rules.
 * Connections between nodes, and to pods and Services, do not use it.
 */
import type { Agent, ClientRequest } from "node:http";
import type { AgentOptions } from "node:https";
import type { Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { callbackify } from "node:util";
import { urlToHttpOptions } from "node:url";
import { VerifyingAgent } from "./verifying-agent.ts";
import { connectVerified } from "#lib/tls/connect.ts";
import { HttpAgent } from "./builtin.ts";
import { hostEnvironment } from "./host-environment.ts";
import { proxyFor } from "./proxy-rules.ts";
import type { Address } from "./proxy-rules.ts";
import { connectToProxy, isSocks, openTunnel, proxyHeaders } from "./proxy-tunnel.ts";
import { asNewConnection, openRequest } from "./request.ts";

const defaultTunnelTimeoutMs = 30_000;

/** `signal` also aborts the connection through a proxy. */
type ExternalRequestOptions = { method?: string; headers?: Record<string, string>; signal: AbortSignal };

/** Node passes a request's options on to the agent, except for `signal`. */
type ConnectOptions = ConnectionOptions & Address & { tunnelSignal: AbortSignal };

export class HttpClient {
  readonly #options: AgentOptions;
  readonly #environment: NodeJS.ProcessEnv;
  /** Keyed by protocol and proxy. */
  readonly #agents = new Map<string, Agent>();

  /** `options` holds the TLS and connection pool settings. */
  constructor(options: AgentOptions = {}, environment = hostEnvironment()) {
    this.#options = options;
    this.#environment = environment;
  }

  /** Like `openRequest`. Redirects are not followed. Throws if the URL or its proxy setting is invalid. */
  request(url: URL, options: ExternalRequestOptions): ClientRequest {
    if (!/^https?:$/.test(url.protocol)) throw new Error("the URL must start with https:// or http://");
    const isTls = url.protocol === "https:";
    const protocol = isTls ? "https:" : "http:";
    const proxy = proxyFor(url, this.#environment);
    const agent = this.#agents.getOrInsertComputed(`${protocol}${proxy?.href}`, () =>
      this.#createAgent(isTls, proxy),
    );
    const request = {
      ...urlToHttpOptions(url),
      ...options,
      protocol,
      agent,
      tunnelSignal: options.signal,
    } as const;
    if (proxy === undefined || needsTunnel(isTls, proxy)) return openRequest(request);
    const headers = { ...options.headers, ...proxyHeaders(proxy) };
    return openRequest({ ...request, headers, path: url.origin + url.pathname + url.search });
  }

  close(): void {
    for (const agent of this.#agents.values()) agent.destroy();
  }

  #createAgent(isTls: boolean, proxy: URL | undefined): Agent {
    const agent: Agent = isTls ? new VerifyingAgent(this.#options) : new HttpAgent(this.#options);
    if (proxy !== undefined)
      agent.createConnection = (options, done) => {
        callbackify(connectThrough)(proxy, isTls, options as ConnectOptions, (error, socket) =>
          done?.(error, error ? socket : asNewConnection(socket).setTimeout(options.timeout ?? 0)),
        );
        return undefined;
      };
    return agent;
  }
}

/** An HTTP proxy forwards plain requests itself. */
function needsTunnel(isTls: boolean, proxy: URL): boolean {
  return isTls || isSocks(proxy);
}

async function connectThrough(proxy: URL, isTls: boolean, options: ConnectOptions): Promise<Socket> {
  if (!needsTunnel(isTls, proxy)) return connectToProxy(proxy);
  const timeout = AbortSignal.timeout(options.timeout ?? defaultTunnelTimeoutMs);
  const socket = await openTunnel(proxy, options, AbortSignal.any([options.tunnelSignal, timeout]));
  try {
    return isTls ? connectVerified({ ...options, socket }) : socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}
