/** Replaces the certificate and the client CAs of a running TLS server. */
import { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import type { SecureContextOptions, Server, TLSSocket } from "node:tls";
import { strongTls, tcpSocketOf } from "./server.ts";

/** All in PEM. `ca` is the bundle that verifies the other side. */
export interface TlsCredentials {
  ca: string;
  cert: string;
  key: string;
}

/**
 * Returns a function that installs new credentials, and closes each connection, upgraded or not, whose client
 * certificate no CA of the new bundle has issued. Earlier sessions cannot be resumed, because each secure context has
 * its own ticket keys. Call this before the server listens, with the bundle that it was created with.
 *
 * A handshake that began before a replacement still uses the old bundle, so it is checked again when it completes.
 * Other "secureConnection" listeners can therefore receive a destroyed socket.
 */
export function replaceableCredentials(
  server: Server,
  initialCa: string,
): (next: TlsCredentials & SecureContextOptions) => void {
  let ca = initialCa;
  const bundleAtAccept = new WeakMap<Socket, string>();
  const authorized = new Set<TLSSocket>();
  server.on("connection", (socket: Socket) => bundleAtAccept.set(socket, ca));
  server.prependListener("secureConnection", (socket) => {
    if (!socket.authorized) return;
    authorized.add(socket);
    socket.once("close", () => authorized.delete(socket));
    if (bundleAtAccept.get(tcpSocketOf(socket)) !== ca) closeUntrusted([socket], ca);
  });
  return (next) => {
    server.setSecureContext({ ...strongTls, ...next });
    if (next.ca !== ca) closeUntrusted(authorized, next.ca);
    ({ ca } = next);
  };
}

/** Closes the established connections, incoming or outgoing, whose peer has no certificate from a CA of the bundle. */
export function closeUntrusted(sockets: Iterable<TLSSocket>, bundle: string): void {
  const keys = splitBundle(bundle).map((pem) => new X509Certificate(pem).publicKey);
  for (const socket of sockets) {
    if (socket.destroyed) continue;
    const { raw } = socket.getPeerCertificate() as { raw?: Buffer };
    const certificate = raw && new X509Certificate(raw);
    if (keys.some((key) => certificate?.verify(key))) continue;
    socket.authorized = false;
    socket.destroy();
  }
}

export function splitBundle(bundle: string): string[] {
  return bundle.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----\n?/g) ?? [];
}
