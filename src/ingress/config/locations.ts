/**
 * Generates the locations and upstreams in the ingress proxy's nginx.conf. Lua scripts route the requests, so there is
 * a location per profile instead of per route. A profile is a combination of settings that Lua cannot change per
 * request, such as the backend protocol.
 */
import type { Profile, Transport } from "../plan/model.ts";
import { block, lua } from "./directives.ts";
import type { Lines } from "./directives.ts";

/** The limit of a body without a length that is retried or mirrored, which `bodies.lua` cannot always guard. */
const maxBufferedBodyBytes = 256 << 20;

/** See `exchange.lua`. Any `error_page` in a location overrides that of the server block. */
export const resendPage = "error_page 306 = @resend";

/**
 * Headers for HTTP/1.1 backends. Each location repeats them, because any `proxy_set_header` in a location overrides all
 * those of the server block.
 */
export const hopHeaders = [
  "proxy_set_header Upgrade $trivet_upgrade",
  "proxy_set_header Connection $trivet_connection",
];

export class Locations {
  /**
   * Upstream names by transport. Each has its own pool, so a request never reuses a less strictly verified connection.
   */
  readonly #upstreams = new Map<string, string>();
  readonly #responseHeaderBytes: number;
  readonly lines: Lines;

  constructor(profiles: Record<string, Profile>, responseHeaderBytes: number) {
    this.#responseHeaderBytes = responseHeaderBytes;
    this.lines = Object.entries(profiles).map(([name, profile]) => this.#profileLocations(name, profile));
  }

  get upstreams(): Lines {
    return [...this.#upstreams.values()].map((name) => upstream(name, "Exchanges.balance()"));
  }

  #profileLocations(name: string, profile: Profile): Lines {
    const { transport, retryCodes, mirrors = [], externalAuth, basicAuth } = profile;
    const headerBytesMax =
      profile.headerBytesMax && Math.max(profile.headerBytesMax, this.#responseHeaderBytes);
    const buffersBody = retryCodes !== undefined || mirrors.length > 0;
    const bodyBytesMax = profile.bodyBytesMax ?? (buffersBody ? maxBufferedBodyBytes : 0);
    const common = [
      `client_max_body_size ${bodyBytesMax}`,
      buffersBody && "proxy_request_buffering on",
      mirrors.map((_, index) => `mirror mirror-${name}-${index}`),
      basicAuth && ['set $trivet_realm ""', 'set $trivet_users ""'],
      basicAuth && ["auth_basic $trivet_realm", "auth_basic_user_file files/$trivet_users"],
      ['set $trivet_target ""', 'set $trivet_relay ""'],
      "set_by_lua_block $trivet_host { return Exchanges.enter_profile() }",
      externalAuth && `auth_request auth-${name}`,
      lua("access", `Exchanges.admit("${schemeOf(transport)}", ${buffersBody})`),
      headerBuffers(transport, headerBytesMax),
      lua("header_filter", "Exchanges.respond()"),
      schemeOf(transport) === "http" && "proxy_set_header Trivet-Relay $trivet_relay",
      this.#proxyDirectives(transport),
    ];
    const retryDirectives = retryCodes && [
      lua("rewrite", "Exchanges.attempt()"),
      `${moduleOf(transport)}_intercept_errors on`,
      "recursive_error_pages on",
      `error_page ${retryCodes.filter((code) => code !== 499).join(" ") || 599} = @${name}`,
      resendPage,
    ];
    return [
      block(`location @${name}`, retryDirectives, common),
      retryCodes && block(`location @${name}-last`, common),
      mirrors.map((each, index) =>
        // The timeout is short, because the client's next request on the same connection waits for the mirrors.
        subrequestLocation(
          `mirror-${name}-${index}`,
          `Exchanges.mirror(${index + 1})`,
          2,
          each,
          this.#proxyDirectives(each),
        ),
      ),
      externalAuth && this.#authLocation(name, { ...externalAuth, isHttp2: false }, headerBytesMax),
    ];
  }

  #authLocation(name: string, transport: Transport, headerBytesMax: number | undefined): string {
    const headers = {
      Host: "$trivet_auth_host",
      Connection: '""',
      "Content-Length": '""',
    };
    return subrequestLocation(`auth-${name}`, "Exchanges.prepare_auth_request()", 60, transport, [
      ['set $trivet_auth_uri ""', 'set $trivet_auth_host ""', "proxy_pass_request_body off"],
      Object.entries(headers).map(([header, value]) => `proxy_set_header ${header} ${value}`),
      lua("header_filter", "Exchanges.read_auth_response()"),
      headerBuffers(transport, headerBytesMax),
      backendTlsDirectives(transport),
      `proxy_pass ${this.#urlOf(transport)}$trivet_auth_uri`,
    ]);
  }

  #proxyDirectives(transport: Transport): Lines {
    return [
      transport.isHttp2
        ? ["grpc_set_header Host $trivet_host", "client_body_timeout 1h"]
        : ["proxy_set_header Host $trivet_host", hopHeaders],
      backendTlsDirectives(transport),
      // Without a target of its own, nginx would decode a changed path and encode it differently.
      `${moduleOf(transport)}_pass ${this.#urlOf(transport)}${transport.isHttp2 ? "" : "$trivet_target"}`,
    ];
  }

  #urlOf(transport: Transport): string {
    const name = this.#upstreams.getOrInsert(JSON.stringify(transport), `transport-${this.#upstreams.size}`);
    return `${schemeOf(transport)}://${name}`;
  }
}

/**
 * Generates an upstream that is balanced by Lua. Idle connections are closed before the 5-second timeout of Node.js
 * servers, which is among the shortest. nginx makes one attempt per `server` line, at the address that the script sets.
 */
export function upstream(name: string, call: string, attempts = 1): string {
  const pool = ["keepalive 512", "keepalive_requests 100000", "keepalive_timeout 4s"];
  return block(
    `upstream ${name}`,
    Array<string>(attempts).fill("server 0.0.0.1"),
    lua("balancer", call),
    pool,
  );
}

/** Clients cannot reach these locations, because their paths do not start with "/". */
function subrequestLocation(
  name: string,
  call: string,
  timeoutSeconds: number,
  transport: Transport,
  body: Lines,
): string {
  const timeouts = ["read", "send"].map(
    (each) => `${moduleOf(transport)}_${each}_timeout ${timeoutSeconds}s`,
  );
  return block(`location = ${name}`, "internal", lua("rewrite", call), timeouts, body);
}

/** nginx requires `proxy_buffers` to be as large as the header buffer, although it does not use them here. */
export function headerBuffers({ isHttp2 }: Transport, bytes: number | undefined): Lines {
  if (bytes === undefined) return [];
  return isHttp2 ? [`grpc_buffer_size ${bytes}`] : [`proxy_buffer_size ${bytes}`, `proxy_buffers 4 ${bytes}`];
}

function schemeOf({ isHttp2, tls }: Transport): string {
  return `${isHttp2 ? "grpc" : "http"}${tls ? "s" : ""}`;
}

function moduleOf({ isHttp2 }: Transport): string {
  return isHttp2 ? "grpc" : "proxy";
}

/** Generates the backend TLS directives. Streams use the same directives as HTTP/1.1. */
export function backendTlsDirectives(transport: Transport): Lines {
  const { verify, certificate } = transport.tls ?? {};
  return [
    ...(verify ? ["verify on", "verify_depth 10", "server_name on", `name ${verify.hostname}`] : []),
    ...(verify ? [`trusted_certificate files/${verify.authorities}`] : []),
    ...(certificate ? [`certificate files/${certificate}`, `certificate_key files/${certificate}`] : []),
  ].map((each) => `${moduleOf(transport)}_ssl_${each}`);
}
