/** Settings that all TLS servers of a node share. */
import { constants } from "node:crypto";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";

/**
 * Allows only cipher suites with forward secrecy and authenticated encryption, which includes all of TLS 1.3.
 * `setSecureContext` resets these options, so pass them again with every new certificate.
 */
export const strongTls = {
  minVersion: "TLSv1.2",
  ciphers: "ECDHE+AESGCM:ECDHE+CHACHA20",
  // A client could present another certificate in a renegotiation, and its socket would stay `authorized`.
  secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
} as const;

/** Returns the socket of the server's "connection" event. Node has no public property for it. */
export function tcpSocketOf(socket: TLSSocket): Socket {
  return Reflect.get(socket, "_parent") as Socket;
}

/** Rejects if the certificate of the node at the other end of the socket is revoked. */
export type VerifyNode = (name: string, socket: TLSSocket) => Promise<void>;
