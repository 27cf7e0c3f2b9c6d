/**
 * Tracks the certificates at both ends of a replica's connections, and closes a connection when the peer's certificate
 * is no longer trusted.
 *
 * Reconnecting would lose frames and end the sessions of spares. So a node that gets a new key or a new CA presents its
 * certificate on each open connection instead, before the former one is revoked. It signs keying material of that TLS
 * session, which makes the proof useless on any other connection.
 */
import { sign, verify, X509Certificate } from "node:crypto";
import type { KeyObject } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { ByteReader, ByteWriter } from "#datastore/store/bytes.ts";
import { splitBundle } from "#lib/tls/credentials.ts";
import { isSameKey } from "#lib/tls/same-key.ts";
import type { PeerTls } from "../types.ts";
import type { Revocations } from "./revocations.ts";

interface Connection {
  peer: X509Certificate;
  /** The certificate by which the peer knows this node. */
  own: X509Certificate;
  /** Absent before the hellos, and for another service's connection. */
  send?: (frame: Uint8Array) => boolean;
}

/** The first byte of a proof. No frame in `frames.ts` starts with it. */
const proofType = 0xff;

export class PeerTrust {
  readonly #connections = new Map<TLSSocket, Connection>();
  readonly #revocations: Revocations | undefined;
  #tls: PeerTls;
  /** The certificate and the CAs' public keys of `#tls`. Parsing them is a large part of a connection's cost. */
  #own: X509Certificate | undefined;
  readonly #authorityKeys = new Map<string, KeyObject>();

  constructor(tls: PeerTls, revocations?: Revocations) {
    this.#revocations = revocations;
    revocations?.onChange(() => this.#connections.forEach((_, socket) => this.closeIfRevoked(socket)));
    this.#tls = tls;
  }

  get tls(): PeerTls {
    return this.#tls;
  }

  setTls(tls: PeerTls): void {
    this.#tls = tls;
    this.#own = undefined;
    this.#authorityKeys.clear();
    for (const [socket, connection] of this.#connections)
      if (this.#issuerOf(connection.peer) === undefined) socket.destroy();
      else this.#presentCertificate(socket, connection);
  }

  /** Call this after the TLS handshake, which may have begun with an earlier bundle. Closes the socket or returns true. */
  admit(socket: TLSSocket): boolean {
    if (socket.destroyed) return false;
    const peer = new X509Certificate(socket.getPeerCertificate().raw);
    this.#connections.set(socket, { peer, own: socket.getX509Certificate()! });
    socket.once("close", () => this.#connections.delete(socket));
    if (this.#issuerOf(peer) === undefined) socket.destroy();
    return !socket.destroyed;
  }

  /** Returns whether the socket is closed. */
  closeIfRevoked(socket: TLSSocket): boolean {
    const { peer } = this.#connections.get(socket)!;
    if (this.#revocations?.has(commonNameOf(peer), peer))
      socket.destroy(new Error("the peer was removed from the cluster"));
    return socket.destroyed;
  }

  /** Call this once the connection carries frames. */
  onOpen(socket: TLSSocket, send: (frame: Uint8Array) => boolean): void {
    const connection = this.#connections.get(socket)!;
    connection.send = send;
    this.#presentCertificate(socket, connection);
  }

  /** Returns false if the frame is for the replica. */
  consume(socket: TLSSocket, frame: Uint8Array): boolean {
    if (frame[0] !== proofType) return false;
    try {
      this.#acceptProof(socket, new ByteReader(frame.subarray(1)));
    } catch (cause) {
      socket.destroy(new Error("failed to verify the peer's new certificate", { cause }));
    }
    return true;
  }

  #presentCertificate(socket: TLSSocket, connection: Connection): void {
    if (socket.destroyed || connection.send === undefined) return;
    const own = (this.#own ??= new X509Certificate(this.#tls.cert));
    if (own.raw.equals(connection.own.raw)) return;
    const hasSameKey = isSameKey(own.publicKey, connection.own.publicKey);
    if (hasSameKey && this.#issuerOf(own) === this.#issuerOf(connection.own)) return;
    connection.own = own;
    const signature = sign("sha256", challengeFor(socket, own), this.#tls.key);
    const proof = new ByteWriter(1024).byte(proofType).bytes(own.raw).bytes(signature);
    if (!connection.send(proof.finish())) socket.destroy();
  }

  #acceptProof(socket: TLSSocket, proof: ByteReader): void {
    const connection = this.#connections.get(socket)!;
    const next = new X509Certificate(proof.bytes());
    const isValid =
      this.#issuerOf(next) !== undefined &&
      next.validToDate.getTime() > Date.now() &&
      commonNameOf(next) === commonNameOf(connection.peer) &&
      // The peer must not return this node's own proof.
      commonNameOf(next) !== commonNameOf(connection.own) &&
      verify("sha256", challengeFor(socket, next), next.publicKey, proof.bytes());
    if (!isValid) throw new Error("the proof is invalid");
    connection.peer = next;
  }

  #issuerOf(certificate: X509Certificate): string | undefined {
    const keyOf = (ca: string): KeyObject => new X509Certificate(ca).publicKey;
    return splitBundle(this.#tls.ca).find((ca) =>
      certificate.verify(this.#authorityKeys.getOrInsertComputed(ca, keyOf)),
    );
  }
}

function challengeFor(socket: TLSSocket, certificate: X509Certificate): Buffer {
  return socket.exportKeyingMaterial(32, "EXPORTER-trivet-peer-certificate", certificate.raw);
}

function commonNameOf({ subject }: X509Certificate): string {
  return /^CN=(.+)$/m.exec(subject)?.[1] ?? "";
}
