/**
 * Generates nginx.conf for a node's ingress proxy. Lua scripts look routes up at request time, so the file depends only
 * on the `Frame`: the ports, and the profiles (groups of settings that need their own nginx location). Paths are
 * relative to the proxy's directory.
 */
import { defaultHeaderLimits, requestBuffers } from "../plan/model.ts";
import type { Frame, HeaderLimits, Port } from "../plan/model.ts";
import { block, directives, lua, sessionCache } from "./directives.ts";
import type { Lines } from "./directives.ts";
import { headerBuffers, hopHeaders, Locations, resendPage, upstream } from "./locations.ts";
import { forwardingHeaders, reservedHeaders } from "./reserved-headers.ts";
import { needsPreread, socketOf, streamBlock } from "./streams.ts";

export interface NginxHost {
  /** The directories of the nginx modules, the Lua packages and the native Lua libraries. */
  program: { modules: string; scripts: string; libraries: string };
  /** The path of the njs script that detects h2c by the HTTP/2 connection preface. */
  prefaceScript: string;
  workers: number;
  openFilesMax: number;
  hasIpv6: boolean;
}

export const controlSocket = "control/nginx.sock";
/** A named pipe that only the nginx master holds open, so that any process can detect its exit without polling. */
export const lifelineFile = "lifeline";
export const placeholderFile = "placeholder.pem";
/** A placeholder for the configuration's ID. The caller replaces it, because the ID is a hash of this text. */
export const configIdPlaceholder = "@NAME@";

export function tableFileOf(configId: string): string {
  return `files/table-${configId}`;
}

/** Mozilla's "intermediate" cipher suites. */
const ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20";

export function renderNginxConfig(frame: Frame, host: NginxHost): string {
  const { ports, profiles, headerLimits } = frame;
  const { program, workers, openFilesMax, hasIpv6 } = host;
  const prereadPorts = ports.filter(needsPreread);
  const modules = [
    "ndk_http",
    "ngx_http_lua",
    ...(prereadPorts.length > 0 ? ["ngx_stream"] : []),
    ...(prereadPorts.some(({ takesH2c }) => takesH2c) ? ["ngx_stream_js"] : []),
  ];
  const listen = (port: number, options = ""): Lines =>
    [`0.0.0.0:${port}`, ...(hasIpv6 ? [`[::]:${port}`] : [])].map(
      (address) => `listen ${address} reuseport backlog=4096${options}`,
    );
  const locations = new Locations(profiles, headerLimits.responseBytes);
  return directives([
    modules.map((name) => `load_module ${program.modules}/${name}_module.so`),
    ["daemon off", "pid run/nginx.pid", "error_log stderr error", "pcre_jit on"],
    [`worker_processes ${workers}`, `worker_rlimit_nofile ${openFilesMax}`, "worker_shutdown_timeout 24h"],
    block("events", `worker_connections ${Math.min(openFilesMax, 8192)}`),
    block(
      "http",
      luaDirectives(program, headerLimits),
      clientSide,
      `large_client_header_buffers ${requestBuffers} ${headerLimits.requestBytes}`,
      backendSide,
      [false, true].map((isHttp2) => headerBuffers({ isHttp2 }, headerLimits.responseBytes)),
      upstream("plain", "Proxy.balance()", 3),
      locations.upstreams,
      block("server", `listen unix:${controlSocket}`, block("location /", controlHandler)),
      relayServer,
      ports.map((port) => server(port, listen, locations.lines)),
    ),
    prereadPorts.length > 0 && streamBlock(prereadPorts, listen, host.prefaceScript),
  ]);
}

const controlHandler = lua("content", `require("entries").announce() ngx.print("${configIdPlaceholder}")`);

/** See `interim.lua`. Only nginx can reach the directory `run`. */
const relayServer = block(
  "server",
  ["listen unix:run/relay.sock", "lua_socket_log_errors off", "lua_socket_buffer_size 64k"],
  block("location /", lua("content", 'require("interim").relay()')),
);

function luaDirectives(program: NginxHost["program"], { requestBytes }: HeaderLimits): Lines {
  // Searching a header takes one step for each byte.
  const regexStepsMax = Math.ceil((100_000 * requestBytes) / defaultHeaderLimits.requestBytes);
  return [
    `lua_package_path "$prefix/scripts/?.lua;${program.scripts}/?.lua"`,
    `lua_package_cpath "${program.libraries}/?.so"`,
    ["trivet 64k", "interim 64k", "rates 4m"].map((each) => `lua_shared_dict ${each}`),
    `lua_regex_match_limit ${regexStepsMax}`,
    "lua_transform_underscores_in_response_headers off",
    lua(
      "init",
      [
        'Proxy, Exchanges = require("proxy"), require("exchange")',
        `require("headers").reserve(${reservedHeaders.map((name) => `"${name}"`).join(", ")})`,
        `require("entries").open("${tableFileOf(configIdPlaceholder)}")`,
        `Lifeline = assert(io.open(ngx.config.prefix() .. "${lifelineFile}", "r+"))`,
      ].join(" "),
    ),
    lua("init_worker", "Lifeline:close() math.randomseed(ngx.now() * 1000 + ngx.worker.pid())"),
  ];
}

const clientSide = [
  ["access_log off", "server_tokens off"],
  // `headers.lua` checks the names instead.
  ["underscores_in_headers on", "ignore_invalid_headers off"],
  [
    "client_max_body_size 0",
    "client_header_timeout 30s",
    "keepalive_requests 100000",
    "absolute_redirect off",
    "request_pool_size 12k",
  ],
  ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((each) => `${each}_temp_path run/${each}`),
  ["ssl_protocols TLSv1.2 TLSv1.3", `ssl_ciphers ${ciphers}`, sessionCache("https")],
  [`ssl_certificate ${placeholderFile}`, `ssl_certificate_key ${placeholderFile}`],
];

/** nginx would obey these response headers, with which a backend could reach internal locations. */
const accelHeaders = ["Redirect", "Expires", "Limit-Rate", "Buffering", "Charset"].map(
  (each) => `X-Accel-${each}`,
);

const backendSide = [
  ["proxy_http_version 1.1", "proxy_buffering off", "proxy_request_buffering off", "proxy_redirect off"],
  ["proxy_headers_hash_max_size 1024", "proxy_headers_hash_bucket_size 256"],
  ["proxy", "grpc"].map((module) =>
    [
      "connect_timeout 3s",
      "read_timeout 1h",
      "send_timeout 1h",
      "ssl_protocols TLSv1.2 TLSv1.3",
      `ignore_headers ${accelHeaders.join(" ")}`,
      ...[...accelHeaders, "X-Pad"].map((name) => `pass_header ${name}`),
    ].map((each) => `${module}_${each}`),
  ),
  // Block upgrades to h2c, after which a client could request any path from its backend.
  block("map $http_upgrade $trivet_upgrade", "default $http_upgrade", '"" ""', '~*h2 ""'),
  block("map $trivet_upgrade $trivet_connection", "default upgrade", '"" ""'),
];

function server(port: Port, listen: (port: number, options: string) => Lines, locations: Lines): string {
  const { port: number, shownAs = number, isTls } = port;
  const options = isTls ? " ssl http2" : "";
  const unixListeners = isTls ? { https: options } : { h1: "", h2: " http2" };
  const sniPrefix = isTls ? `"sni ${number} "` : "nil";
  const site = `"${shownAs}", "site ${number} ", ${sniPrefix}`;
  const forwarded = {
    Host: "$http_host",
    ...Object.fromEntries(reservedHeaders.map((name) => [name, '""'])),
    ...forwardingHeaders(isTls ? "https" : "http", shownAs),
  };
  return block(
    "server",
    !needsPreread(port) && listen(number, options),
    // Listen on the sockets even without a stream server: after a reload, old workers briefly keep forwarding to them.
    Object.entries(unixListeners).map(
      ([name, each]) => `listen ${socketOf(number, name)} proxy_protocol${each}`,
    ),
    ["set_real_ip_from unix:", "real_ip_header proxy_protocol"],
    isTls && lua("ssl_certificate", `Proxy.certificate(${sniPrefix})`),
    block(
      "location /",
      `set_by_lua_block $trivet_route { return Proxy.route(${site}) }`,
      lua("header_filter", "Proxy.respond()"),
      isTls && block("if ($http2)", lua("body_filter", "Proxy.end_early()")),
      block(
        "if ($trivet_route = slow)",
        lua("rewrite", "Proxy.slow_path()"),
        lua("header_filter", "Exchanges.respond()"),
      ),
      hopHeaders,
      Object.entries(forwarded).map(([name, value]) => `proxy_set_header ${name} ${value}`),
      // This is long enough to retry after connect timeouts, but a request that a backend was slow to answer is not
      // resent.
      "proxy_next_upstream_timeout 10s",
      "proxy_pass http://plain",
    ),
    resendPage,
    block("location @resend", lua("content", `Proxy.resend(${site})`)),
    block(
      "location @failed",
      lua("content", "Exchanges.send_failure()"),
      lua("header_filter", "Exchanges.respond()"),
    ),
    locations,
  );
}
