/**
 * The interfaces (ports, as in "ports and adapters") through which a replica (a node's member of the Raft datastore)
 * does all I/O: disk, peers, store, time and randomness. The real implementations are in `log/disk.ts`,
 * `peers/peer-transport.ts` and `store/state-directory.ts`; the simulator has its own. Everything is single-threaded,
 * and callbacks are never invoked synchronously.
 */

import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import type { StateDirectory } from "#datastore/store/state-directory.ts";

/** A flat directory for the log files. Methods throw Node.js errors, with a `code` such as "ENOSPC". */
export interface Disk {
  /** Returns the file names in no particular order. */
  list(): string[];
  /** Opens a file, and creates it if it is missing. */
  open(name: string): DiskFile;
  rename(from: string, to: string): void;
  remove(name: string): void;
  /** Flushes the directory, which makes all earlier file creations, renames and removals durable. */
  flushNames(done: (error: Error | undefined) => void): void;
}

export interface DiskFile {
  readonly sizeBytes: number;
  /** Returns fewer bytes at the end of the file. */
  read(position: number, length: number): Uint8Array;
  /** The write is visible immediately and durable after the next flush. Until then, a power cut may tear or lose it. */
  write(position: number, bytes: Uint8Array): void;
  /** Makes all earlier writes durable. After an error their state is unknown, and the file must not be used again. */
  flush(done: (error: Error | undefined) => void): void;
  close(): void;
}

/** An address book entry of the transport. */
export interface Peer {
  id: NodeId;
  /** host:port */
  address: string;
  /** The name that the member's certificate must have. If undefined, any peer certificate is accepted. */
  name?: string;
}

/** Replies on the request's connection. Returns false if the connection is closed or its send queue is full. */
export type Reply = (frame: Uint8Array) => boolean;

export interface PeerTransportEvents {
  onFrame(from: NodeId, frame: Uint8Array, reply: Reply): void;
  /** Called when an outgoing connection breaks or cannot be established. Frames in flight may be lost. */
  onUnreachable(peer: NodeId): void;
}

/**
 * Sends frames between replicas without blocking. Frames are ordered per peer and channel, and may be lost when a
 * connection breaks.
 */
export interface PeerTransport {
  start(events: PeerTransportEvents): void;
  /** Sets the peers to connect to, and closes the connections to all others. */
  setPeers(peers: Peer[]): void;
  /** Whether the outgoing connection for Raft messages is established. */
  isConnected(to: NodeId): boolean;
  /** Whether the peer is refused because its release is too old. */
  isTooOld?(peer: NodeId): boolean;
  /** Returns false if the peer is unknown or its send queue is full. "bulk" frames never delay "raft" frames. */
  send(to: NodeId, channel: "raft" | "bulk", frame: Uint8Array): boolean;
}

export interface ReplicaPorts {
  clock: Clock;
  random: Random;
  disk: Disk;
  state: StateDirectory;
  transport: PeerTransport;
  logger: Logger;
}
