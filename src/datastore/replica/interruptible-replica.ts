/**
 * Wraps a replica (a node's member of the Raft datastore) so that the failure injection command `trivet drill` can
 * crash and restart it in place. The API server keeps the same backend object, which rejects requests during the
 * outage.
 */

import type {
  Backend,
  Leadership,
  RangeRequest,
  Transaction,
  Watch,
  WatchRequest,
  WatchSink,
} from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { remoteLeases, runLeaseCall } from "#lib/backend/leases.ts";
import { LeadershipFeed } from "./leadership-feed.ts";
import type { OpenReplica } from "./open-replica.ts";
import type { PeerTls, ReplicaStatus } from "./types.ts";

/** Opens the replica. A restart passes the original port and the latest certificate. */
export type ReplicaOpener = (port: number | undefined, tls: PeerTls | undefined) => Promise<OpenReplica>;

export class InterruptibleReplica {
  readonly backend: Backend;
  readonly #open: ReplicaOpener;
  readonly #onStatus: (status: ReplicaStatus) => void;
  readonly #leadership = new LeadershipFeed();
  #opened: OpenReplica;
  /** The renewed certificate, or undefined if the initial certificate still applies. */
  #tls: PeerTls | undefined;
  #down = false;
  #stopped = false;
  #stopLeadership: () => void = () => undefined;

  static async open(
    open: ReplicaOpener,
    onStatus: (status: ReplicaStatus) => void,
  ): Promise<InterruptibleReplica> {
    return new InterruptibleReplica(open, onStatus, await open(undefined, undefined));
  }

  private constructor(open: ReplicaOpener, onStatus: (status: ReplicaStatus) => void, opened: OpenReplica) {
    this.#open = open;
    this.#onStatus = onStatus;
    this.#opened = opened;
    this.backend = this.#createBackend();
    this.#attach();
  }

  /** Throws ServiceUnavailable during an outage. */
  get opened(): OpenReplica {
    if (this.#down)
      throw new StatusError("ServiceUnavailable", "the datastore of this node is stopped for a drill");
    return this.#opened;
  }

  /** See `ReplicaHandle.setTls`. Safe to call during an outage. */
  setTls(tls: PeerTls): void {
    this.#opened.setTls(tls);
    this.#tls = tls;
  }

  /** Simulates `kill -9`, waits, and restarts from disk. Resolves when the replica is open again. */
  async outage(durationMs: number): Promise<void> {
    const { port } = this.opened;
    this.#down = true;
    this.#stopLeadership();
    this.#leadership.set({ leading: false, term: this.#leadership.current.term });
    this.#opened.node.kill();
    await this.#opened.node.backend.close();
    await this.#opened.stop();
    await new Promise((resolve) => {
      setTimeout(resolve, durationMs);
    });
    if (this.#stopped) return;
    this.#opened = await this.#open(port, this.#tls);
    // The certificate may have changed while the replica was opening.
    if (this.#tls !== undefined) this.#opened.setTls(this.#tls);
    this.#down = false;
    this.#attach();
  }

  /** Safe to call during an outage. */
  releaseCaches(): void {
    this.#opened.node.replica.releaseCaches();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#opened.stop();
  }

  #attach(): void {
    const { node } = this.#opened;
    node.onStatus(this.#onStatus);
    this.#stopLeadership = node.backend.onLeadership((leadership) => this.#leadership.set(leadership));
  }

  #createBackend(): Backend {
    const current = () => this.opened.backend;
    return {
      range: async (request: RangeRequest) => current().range(request),
      transact: async (transaction: Transaction) => current().transact(transaction),
      readRevision: async () => current().readRevision(),
      compact: async (revision: number) => current().compact(revision),
      watch: (request: WatchRequest, sink: WatchSink): Watch => current().watch(request, sink),
      status: async () => current().status(),
      onLeadership: (callback: (leadership: Leadership) => void) => this.#leadership.watch(callback),
      leases: remoteLeases(async (call) => runLeaseCall(current().leases, call)),
      close: async () => current().close(),
    };
  }
}
