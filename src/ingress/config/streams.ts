/**
 * Generates the `stream` block for ports whose connections are dispatched before any request is read: by SNI for TLS
 * passthrough, and by protocol for h2c. Connections are forwarded to Unix sockets, with the client's address in a PROXY
 * protocol header.
 */
import type { Port, Stream } from "../plan/model.ts";
import { isHostname } from "../plan/patterns.ts";
import { block, sessionCache } from "./directives.ts";
import type { Lines } from "./directives.ts";
import { backendTlsDirectives } from "./locations.ts";

export function needsPreread({ streams, takesH2c }: Port): boolean {
  return takesH2c || streams.length > 0;
}

export function socketOf(port: number, name: string): string {
  return `unix:run/${port}-${name}.sock`;
}

/** `listen` returns the `listen` directives for a port's external addresses. */
export function streamBlock(ports: Port[], listen: (port: number) => Lines, prefaceScript: string): string {
  return block(
    "stream",
    [
      "map_hash_bucket_size 512",
      "map_hash_max_size 65536",
      "preread_timeout 30s",
      "proxy_connect_timeout 3s",
    ],
    ["proxy_timeout 1h", "proxy_half_close on", "ssl_protocols TLSv1.2 TLSv1.3", sessionCache("streams")],
    ports.some(({ takesH2c }) => takesH2c) && [
      `js_import preface from ${prefaceScript}`,
      "js_var $trivet_protocol h1",
    ],
    ports.map((each) => (each.takesH2c ? dispatchByProtocol : dispatchByServerName)(each, listen(each.port))),
  );
}

function dispatchByProtocol({ port }: Port, listen: Lines): Lines {
  const pass = `proxy_pass ${socketOf(port, "${trivet_protocol}")}`;
  return [block("server", listen, "js_preread preface.sniff", "proxy_protocol on", pass)];
}

function dispatchByServerName({ port, streams, httpsHostnames }: Port, listen: Lines): Lines {
  const validStreams = streams.filter(({ hostname }) => isHostname(hostname));
  const destinations = new Map([
    ...["*", ...httpsHostnames.filter(isHostname)].map((each) => [each, socketOf(port, "https")] as const),
    ...validStreams.map(({ hostname, id }) => [hostname, socketOf(port, id)] as const),
  ]);
  return [
    block(
      `map $ssl_preread_server_name $trivet_socket_${port}`,
      "hostnames",
      // The backslash prevents nginx from reading a hostname such as "include" as a directive.
      [...destinations].map(
        ([hostname, destination]) => `${hostname === "*" ? "default" : `\\\\${hostname}`} ${destination}`,
      ),
    ),
    block("server", listen, "ssl_preread on", "proxy_protocol on", `proxy_pass $trivet_socket_${port}`),
    validStreams.map((stream) => streamServer(stream, port, stream.id)),
    validStreams.some(({ closedWeight }) => closedWeight) &&
      block("server", `listen ${socketOf(port, "closed")}`, 'return ""'),
  ];
}

function streamServer(
  { endpoints, closedWeight, certificate, tls }: Stream,
  from: number,
  id: string,
): Lines {
  const [name, socket] = [`stream-${from}-${id}`, socketOf(from, id)];
  if (endpoints.length === 0) return [block("server", `listen ${socket} proxy_protocol`, 'return ""')];
  const servers = endpoints.map(
    ({ ip, port, weight }) => `server ${ip.includes(":") ? `[${ip}]` : ip}:${port} weight=${weight}`,
  );
  if (closedWeight) servers.push(`server ${socketOf(from, "closed")} weight=${closedWeight} max_fails=0`);
  return [
    block(`upstream ${name}`, servers),
    block(
      "server",
      `listen ${socket} proxy_protocol${certificate ? " ssl" : ""}`,
      certificate && [`ssl_certificate files/${certificate}`, `ssl_certificate_key files/${certificate}`],
      tls && [
        "proxy_ssl on",
        // nginx would retry a closed connection as a failed handshake.
        closedWeight !== undefined && "proxy_next_upstream off",
        "proxy_ssl_protocols TLSv1.2 TLSv1.3",
        backendTlsDirectives({ isHttp2: false, tls }),
      ],
      `proxy_pass ${name}`,
    ),
  ];
}
