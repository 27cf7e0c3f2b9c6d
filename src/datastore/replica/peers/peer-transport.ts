/**
 * Connects datastore members (replicas) over TCP with mutual TLS. Each side dials two connections per peer, one for
 * Raft messages and one for bulk data, and sends on those. A response returns on the connection of its request. A
 * connection starts with a handshake message, the hello.
 *
 * A certificate from the peer CA proves that a node is a peer, and its hello says which member it is. So addresses
 * may change, and a wrong node at an address is detected. To prevent impersonation, the certificate must have the name
 * of the member in the hello. A removed node's certificate is rejected under every member ID.
 */

import { randomUUID } from "node:crypto";
import { createServer, connect } from "node:tls";
import type { Server, TLSSocket } from "node:tls";
import { joinHostPort, splitHostPort } from "#lib/base/host-port.ts";
import type { Logger } from "#lib/base/ports.ts";
import { duplicateNodeError, FatalError } from "#lib/base/errors.ts";
import { nextBackoffMs } from "#lib/base/backoff.ts";
import { minimumCapability, ownCapability } from "#lib/base/capability.ts";
import { explainTooOld } from "#lib/base/old-releases.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import type { FormatRange } from "#datastore/store/format.ts";
import { supportedFormats } from "#datastore/store/format.ts";
import { rolledBackError } from "../damage/rollback-guard.ts";
import { formatMemberId } from "../member-id.ts";
import { AddressBook } from "./address-book.ts";
import { PeerConnection, protocolVersion } from "./peer-connection.ts";
import { PeerTrust } from "./peer-trust.ts";
import type { Peer, PeerTransport, PeerTransportEvents } from "../ports.ts";
import type { Revocations } from "./revocations.ts";
import { clientContextOf, tlsOptions } from "./secure-context.ts";
import { createHello, exchangeHellos, successionOf } from "./succession.ts";
import type { PeerTls } from "../types.ts";
import type { Hello, Succession } from "./peer-messages.ts";

export interface TlsTransportOptions {
  id: NodeId;
  clusterId: string;
  listen: { host: string; port: number };
  tls: PeerTls;
  revocations?: Revocations;
  logger: Logger;
  /** The formats that this release supports. */
  formats?: FormatRange;
  /** The host:port that peers connect to. Defaults to the listen address. */
  address?: string;
  /** Peer addresses that are not in the member records yet. */
  addresses?: AddressBook;
  /**
   * Returns the information to send to members of clusters that this cluster superseded in a restore or quorum
   * recovery.
   */
  successor?(): Succession | undefined;
  /** Called when a peer's cluster supersedes this node's cluster. */
  onSuperseded?(succession: Succession): void;
  /** Whether the ID belonged to a member that was removed or replaced. */
  isRemoved?(id: NodeId): boolean;
  hasLeader?(): boolean;
  /** Called when a peer rejects this replica's identity. The replica must stop. */
  onRejected?(error: FatalError): void;
  /**
   * Another service on the same port. It receives the connections with its TLS server name and authorizes them itself.
   */
  guest?: { serverName: string; accept(socket: TLSSocket): void } | undefined;
}

type Channel = "raft" | "bulk";
const channels: Channel[] = ["raft", "bulk"];
const connectTimeoutMs = 3000;
const dialBackoff = { initialMs: 50, maxMs: 1000 };
/**
 * Limits the immediate redials that hellos trigger. One is too few, because a starting member sends its hello before it
 * listens. Without a limit, members that have swapped addresses would dial each other in a loop.
 */
const maxRedials = 4;
/** How long a rejected peer has to read the reason before the connection is closed. */
const rejectionLingerMs = 1000;
/** Twice the time that a peer needs to notice the death of this member's previous process. */
const duplicateTimeoutMs = 10_000;

/** An outgoing connection that is redialled when it breaks. */
interface Link {
  /** The peer, with the address from its member record. */
  peer: Peer;
  /** The address that is being dialled. */
  address: string;
  channel: Channel;
  connection: PeerConnection | undefined;
  /** Whether the handshake is complete, so that frames may be sent. */
  open: boolean;
  retryMs: number;
  /** The number of immediate redials since the link was last open. */
  redials: number;
  timer: NodeJS.Timeout | undefined;
  closed: boolean;
  /** The connection failures that have been logged. Each is logged once per outage. */
  loggedFailures: Set<string>;
  /** The instance ID from the peer's last hello. */
  instance?: string | undefined;
  /** When the peer first rejected this node as a duplicate. */
  rejectedSinceMs?: number | undefined;
  /** Whether the last connection was closed because of the peer's release. */
  isTooOld?: boolean;
}

export class TlsTransport implements PeerTransport {
  readonly #options: TlsTransportOptions;
  readonly #server: Server;
  readonly #instance = randomUUID();
  readonly #links = new Map<string, Link>();
  /** Names of the known members. */
  #names = new Map<NodeId, string>();
  readonly #incoming = new Set<PeerConnection>();
  readonly #otherServiceSockets = new Set<TLSSocket>();
  readonly #addresses: AddressBook;
  /** The peers from `setPeers`, with the addresses from their member records. */
  #peers: Peer[] = [];
  readonly #formats: FormatRange;
  readonly #trust: PeerTrust;
  #events: PeerTransportEvents | undefined;
  #closed = false;

  private constructor(options: TlsTransportOptions) {
    this.#options = options;
    this.#formats = options.formats ?? supportedFormats;
    this.#trust = new PeerTrust(options.tls, options.revocations);
    this.#addresses = options.addresses ?? new AddressBook();
    this.#server = createServer({ ...tlsOptions(options.tls), requestCert: true, rejectUnauthorized: true });
    this.#server.on("secureConnection", (socket) => this.#accept(socket));
    connectionGuard.protect(this.#server);
    this.#server.on("tlsClientError", (error) => {
      options.logger.debug("rejected connection on peer port", { error: error.message });
    });
  }

  /**
   * Starts listening. Peers are dialled and frames delivered only after `start`. Throws FatalError if listening fails.
   */
  static async listen(options: TlsTransportOptions): Promise<TlsTransport> {
    const transport = new TlsTransport(options);
    const { host, port } = options.listen;
    await new Promise<void>((resolve, reject) => {
      transport.#server.once("error", (error: NodeJS.ErrnoException) => {
        const inUse = error.code === "EADDRINUSE";
        const reason = inUse ? "address already in use" : error.message;
        reject(
          new FatalError(
            inUse ? "portTaken" : "unsupported",
            `failed to listen for datastore peers on ${joinHostPort(host, port)}: ${reason}`,
          ),
        );
      });
      transport.#server.listen(port, host, resolve);
    });
    return transport;
  }

  get port(): number {
    const address = this.#server.address();
    return typeof address === "object" && address !== null ? address.port : 0;
  }

  start(events: PeerTransportEvents): void {
    this.#events = events;
    for (const link of this.#links.values()) this.#connect(link);
  }

  setPeers(peers: Peer[]): void {
    this.#peers = peers;
    const desired = new Map(peers.map((peer) => [peer.id, peer]));
    this.#names = new Map(peers.flatMap(({ id, name }) => (name === undefined ? [] : [[id, name] as const])));
    for (const [key, link] of this.#links) {
      const peer = desired.get(link.peer.id);
      if (peer !== undefined && peer.name === link.peer.name && this.#isLinkCurrent(link, peer))
        link.peer = peer;
      else this.#removeLink(key, link);
    }
    for (const peer of peers) {
      for (const channel of channels) {
        const key = `${peer.id}/${channel}`;
        if (this.#links.has(key)) continue;
        const link: Link = {
          peer,
          address: this.#addresses.current(peer),
          channel,
          connection: undefined,
          open: false,
          retryMs: dialBackoff.initialMs,
          redials: 0,
          timer: undefined,
          closed: false,
          loggedFailures: new Set(),
        };
        this.#links.set(key, link);
        if (this.#events !== undefined) this.#connect(link);
      }
    }
  }

  isConnected(to: NodeId): boolean {
    return this.#links.get(`${to}/raft`)?.open === true;
  }

  isTooOld(peer: NodeId): boolean {
    return this.#links.get(`${peer}/raft`)?.isTooOld === true;
  }

  send(to: NodeId, channel: Channel, frame: Uint8Array): boolean {
    const link = this.#links.get(`${to}/${channel}`);
    return link !== undefined && link.open && link.connection !== undefined && link.connection.send(frame);
  }

  /** Moves the open connections to the new certificate, and closes those of CAs that have left the bundle. */
  setTls(tls: PeerTls): void {
    this.#server.setSecureContext(tlsOptions(tls));
    this.#trust.setTls(tls);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    for (const link of this.#links.values()) this.#closeLink(link);
    this.#links.clear();
    const closed = new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
    });
    for (const connection of this.#incoming) connection.close("this node is shutting down");
    for (const socket of this.#otherServiceSockets) socket.destroy();
    await closed;
  }

  #connect(link: Link): void {
    link.timer = undefined;
    if (link.closed || this.#closed) return;
    link.address = this.#addresses.current(link.peer);
    const { host, port } = splitHostPort(link.address);
    const socket = connect({
      host,
      port,
      secureContext: clientContextOf(this.#trust.tls),
      // The CA proves that the server is a peer. Its name is checked against the hello instead of the host name.
      checkServerIdentity: () => undefined,
      servername: "trivet-replica",
    });
    const connectTimer = setTimeout(
      () => socket.destroy(new Error("connection timed out")),
      connectTimeoutMs,
    );
    let isTooOld = false;
    const connection = new PeerConnection(
      socket,
      {
        onHello: (hello) => {
          clearTimeout(connectTimer);
          if (this.#handleRejection(link, hello) || !this.#isExpected(link, hello, socket)) return;
          link.isTooOld = isTooOld = !isRecent(hello);
          if (isTooOld) return connection.close(explainTooOld(link.peer.name ?? link.address));
          this.#trust.onOpen(socket, (frame) => connection.send(frame));
          link.instance = hello.instance;
          link.rejectedSinceMs = undefined;
          link.open = true;
          link.retryMs = dialBackoff.initialMs;
          link.redials = 0;
          link.loggedFailures.clear();
          this.#addresses.learn(link.peer, link.address);
          this.#learnMovedPeers(hello);
        },
        onFrame: (frame) => {
          if (!this.#trust.consume(socket, frame))
            this.#events?.onFrame(link.peer.id, frame, (reply) => connection.send(reply));
        },
        onClose: (reason) => {
          clearTimeout(connectTimer);
          link.isTooOld = isTooOld;
          this.#onLinkClosed(link, connection, reason);
        },
      },
      this.#formats,
    );
    link.connection = connection;
    socket.once("secureConnect", () => {
      if (this.#trust.admit(socket) && !this.#trust.closeIfRevoked(socket))
        connection.sendHello(this.#hello(link.channel));
    });
  }

  #handleRejection(link: Link, { clusterId, duplicateOf, replaced }: Hello): boolean {
    if (clusterId !== this.#options.clusterId || (duplicateOf === undefined && replaced !== true))
      return false;
    link.connection?.close("the peer knows another instance of this node");
    link.rejectedSinceMs ??= performance.now();
    if (duplicateOf === undefined) this.#options.onRejected?.(rolledBackError("its member ID was replaced"));
    else if (performance.now() - link.rejectedSinceMs > duplicateTimeoutMs)
      this.#options.onRejected?.(duplicateNodeError(duplicateOf));
    return true;
  }

  /** Returns why the connecting process must not act as the member in its certificate. The first instance wins. */
  #identityConflict(
    { id, instance, address }: Hello,
    socket: TLSSocket,
  ): Pick<Hello, "duplicateOf" | "replaced"> | undefined {
    const subject = socket.getPeerCertificate().subject?.CN;
    const member = this.#peers.find(({ name }) => name === subject);
    if (member === undefined || instance === undefined) return undefined;
    const link = this.#links.get(`${member.id}/raft`);
    if (link?.open === true && link.instance !== instance) return { duplicateOf: link.address };
    // At another address, the process may be a removed node whose name was reused for a new node.
    const isReplaced =
      member.id !== id && member.address === address && this.#options.isRemoved?.(id) === true;
    return isReplaced ? { replaced: true } : undefined;
  }

  #isExpected(link: Link, hello: Hello, socket: TLSSocket): boolean {
    const idsMatch = hello.id === link.peer.id && hello.clusterId === this.#options.clusterId;
    if (idsMatch && this.#certificateMatches(hello.id, socket)) return true;
    const succession = successionOf(hello, this.#options.clusterId);
    if (succession !== undefined && !this.#closed && this.#certificateMatches(hello.id, socket))
      this.#options.onSuperseded?.(succession);
    const isForeign = hello.clusterId !== this.#options.clusterId;
    link.connection?.close(
      isForeign
        ? "cluster ID mismatch: the address belongs to a node of another cluster"
        : `member mismatch: the address belongs to member ${formatMemberId(hello.id)}`,
    );
    return false;
  }

  /** Whether the certificate has the member's name. A member that this node does not know yet is accepted. */
  #certificateMatches(id: NodeId, socket: TLSSocket): boolean {
    const name = this.#names.get(id);
    const subject = socket.getPeerCertificate().subject?.CN;
    if (name === undefined || name === subject) return true;
    this.#options.logger.warn("rejected peer whose certificate does not match its member name", {
      peer: formatMemberId(id),
      name,
      certificate: String(subject),
    });
    return false;
  }

  #onLinkClosed(link: Link, connection: PeerConnection, reason: string): void {
    if (link.connection !== connection) return;
    const wasOpen = link.open;
    link.connection = undefined;
    link.open = false;
    if (wasOpen) {
      const peer = formatMemberId(link.peer.id);
      this.#options.logger.debug("lost connection to peer", { peer, channel: link.channel, reason });
    }
    if (!wasOpen && !link.closed && link.channel === "raft") {
      this.#logFailureOnce(link, reason);
      this.#addresses.markFailed(link.peer, link.address);
    }
    if (!link.closed) {
      link.timer = setTimeout(() => this.#connect(link), link.retryMs);
      link.retryMs = nextBackoffMs(dialBackoff, link.retryMs);
    }
    if (!this.#closed) this.#events?.onUnreachable(link.peer.id);
  }

  #logFailureOnce({ peer, address, loggedFailures }: Link, reason: string): void {
    if (loggedFailures.has(`${address} ${reason}`)) return;
    loggedFailures.add(`${address} ${reason}`);
    const { id, name } = peer;
    this.#options.logger.warn("failed to connect to peer", {
      member: name ?? formatMemberId(id),
      address,
      reason,
    });
  }

  /**
   * Whether a link can be kept for the peer's latest record. Moving on to another candidate address does not invalidate
   * it.
   */
  #isLinkCurrent(link: Link, peer: Peer): boolean {
    return peer.address === link.peer.address || this.#addresses.current(peer) === link.address;
  }

  /** Redials the peers whose address has changed in the address book. */
  #redialMovedPeers(): void {
    for (const [key, link] of this.#links)
      if (this.#addresses.current(link.peer) !== link.address) this.#removeLink(key, link);
    this.setPeers(this.#peers);
  }

  #removeLink(key: string, link: Link): void {
    this.#links.delete(key);
    this.#closeLink(link);
  }

  #closeLink(link: Link): void {
    link.closed = true;
    clearTimeout(link.timer);
    link.connection?.close("no longer needed");
  }

  #accept(socket: TLSSocket): void {
    if (this.#closed || !this.#trust.admit(socket)) {
      socket.destroy();
      return;
    }
    const { guest } = this.#options;
    if (guest !== undefined && socket.servername === guest.serverName) {
      this.#otherServiceSockets.add(socket);
      socket.on("error", () => socket.destroy()).on("close", () => this.#otherServiceSockets.delete(socket));
      if (!this.#trust.closeIfRevoked(socket)) guest.accept(socket);
      return;
    }
    let from: NodeId | undefined;
    const admit = (hello: Hello, isAccepted: boolean): void => {
      if (!isAccepted || socket.destroyed) return connection.close("the peer's release is too old");
      // A hello without an address is a query, after which no frames are accepted from a release that is not known.
      if (hello.address !== undefined || hello.capability !== undefined) from = hello.id;
      connection.sendHello({
        ...this.#hello(hello.channel),
        hasLeader: this.#options.hasLeader?.() === true,
      });
      this.#trust.onOpen(socket, (frame) => connection.send(frame));
      this.#learnAddress(hello);
      this.#learnMovedPeers(hello);
      this.#redialNow(hello);
    };
    const connection = new PeerConnection(
      socket,
      {
        onHello: (hello) => {
          if (hello.clusterId !== this.#options.clusterId) {
            this.#rejectOtherCluster(connection, hello);
            return;
          }
          // This comes second, because removed members of a superseded cluster must learn that they have to stop.
          if (this.#trust.closeIfRevoked(socket)) return;
          if (!this.#certificateMatches(hello.id, socket)) {
            connection.close("certificate does not match the member name");
            return;
          }
          const conflict = this.#identityConflict(hello, socket);
          if (conflict !== undefined) {
            connection.sendHello({ ...this.#hello(hello.channel), ...conflict });
            setTimeout(() => connection.close("duplicate instance of a member"), rejectionLingerMs);
            return;
          }
          if (hello.capability !== undefined) admit(hello, isRecent(hello));
          else void this.#callBack(hello).then((isAccepted) => admit(hello, isAccepted));
        },
        onFrame: (frame) => {
          if (from !== undefined && !this.#trust.consume(socket, frame))
            this.#events?.onFrame(from, frame, (reply) => connection.send(reply));
        },
        onClose: () => this.#incoming.delete(connection),
      },
      this.#formats,
    );
    this.#incoming.add(connection);
  }

  /** Capability 5 differs from earlier ones only in its response, so this asks the peer for one. Never rejects. */
  async #callBack({ id, address, instance }: Hello): Promise<boolean> {
    if (address === undefined) return true;
    if (instance !== undefined && this.#links.get(`${id}/raft`)?.instance === instance) return true;
    const query = createHello(this.#options.id, this.#options.clusterId);
    const response = await exchangeHellos(address, query, this.#trust.tls, connectTimeoutMs).catch(
      () => undefined,
    );
    return response?.id === id && isRecent(response);
  }

  /**
   * Redials without waiting for the backoff. A restarted member blocks its clients until the leader has connected to
   * it.
   */
  #redialNow({ id, channel }: Hello): void {
    const link = this.#links.get(`${id}/${channel}`);
    if (link?.timer === undefined || link.redials >= maxRedials) return;
    link.redials++;
    clearTimeout(link.timer);
    this.#connect(link);
  }

  /** Rejects a member of another cluster. If this cluster supersedes that cluster, the response says so. */
  #rejectOtherCluster(connection: PeerConnection, hello: Hello): void {
    const successor = this.#options.successor?.();
    const isFormer = successor?.formerIds.includes(hello.clusterId) === true;
    connection.sendHello({ ...this.#hello(hello.channel), ...(isFormer ? { successor } : {}) });
    setTimeout(() => connection.close("cluster ID mismatch"), rejectionLingerMs);
  }

  /** Learns a peer's address from its hello, but only if its certificate could be checked against a known name. */
  #learnAddress({ id, address }: Hello): void {
    const peer = this.#peers.find((each) => each.id === id);
    if (peer?.name === undefined || address === undefined || this.#addresses.current(peer) === address)
      return;
    this.#options.logger.info("peer address changed", { peer: peer.name, address });
    this.#addresses.learn(peer, address);
    this.#redialMovedPeers();
  }

  #learnMovedPeers({ moved = [] }: Hello): void {
    const unreachable = this.#peers.filter(({ id }) => !this.isConnected(id));
    if (this.#addresses.addCandidates(moved, unreachable)) this.#redialMovedPeers();
  }

  #hello(channel: Channel): Hello {
    const moved = this.#addresses.moved(this.#peers);
    const { clusterId, id, listen } = this.#options;
    const address = this.#options.address ?? joinHostPort(listen.host, this.port);
    return {
      version: protocolVersion,
      capability: ownCapability,
      clusterId,
      id,
      channel,
      address,
      formats: this.#formats,
      instance: this.#instance,
      ...(moved.length === 0 ? {} : { moved }),
    };
  }
}

/** Capability 5 does not send its number, but is the first whose response has `hasLeader`. */
function isRecent({ capability, hasLeader }: Hello): boolean {
  return capability === undefined ? hasLeader !== undefined : capability >= minimumCapability;
}
