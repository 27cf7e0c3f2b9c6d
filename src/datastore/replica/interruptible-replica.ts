/**
 * Wraps a replica (a node's member of the Raft datastore) so that it can restart in place, behind the same backend object.
 * Requests wait while it reopens with a new identity, and are rejected during an outage that `trivet drill` injects. A
 * replica that stops for any other reason, or that fails to restart, is reported as failed.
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
import { StatusError, toError } from "#lib/base/errors.ts";
import { remoteLeases, runLeaseCall } from "#lib/backend/leases.ts";
import { everySecond } from "./every-second.ts";
import { LeadershipFeed } from "./leadership-feed.ts";
import type { OpenReplica } from "./open-replica.ts";
import type { PeerTls, ReplicaStatus } from "./types.ts";

/** Opens the replica. A restart passes the original port and the latest certificate. */
export type ReplicaOpener = (port: number | undefined, tls: PeerTls | undefined) => Promise<OpenReplica>;

interface Observer {
  onStatus(status: ReplicaStatus): void;
  /** The replica will never run again. It may already have reported the cause itself. */
  onFailure(error: Error): void;
}

export class InterruptibleReplica {
  readonly backend: Backend;
  readonly #open: ReplicaOpener;
  readonly #observer: Observer;
  readonly #stopWatchdog: () => void;
  readonly #leadership = new LeadershipFeed();
  #opened: OpenReplica;
  /** The renewed certificate, or undefined if the initial certificate still applies. */
  #tls: PeerTls | undefined;
  /** Why the replica is not running, while it restarts. */
  #downReason: string | undefined;
  #reopening: Promise<void> | undefined;
  #stopped = false;
  #stopLeadership: () => void = () => undefined;

  static async open(open: ReplicaOpener, observer: Observer): Promise<InterruptibleReplica> {
    return new InterruptibleReplica(open, observer, await open(undefined, undefined));
  }

  private constructor(open: ReplicaOpener, observer: Observer, opened: OpenReplica) {
    this.#open = open;
    this.#observer = observer;
    this.#opened = opened;
    this.backend = this.#createBackend();
    this.#attach();
    // A replica reports a failure after it has cleaned up, and the clean-up can fail for the same reason.
    this.#stopWatchdog = everySecond(() => {
      if (this.#downReason === undefined && this.#opened.node.replica.stopped)
        this.#fail(new Error("the replica has stopped unexpectedly"));
    });
  }

  /** Throws ServiceUnavailable while the replica restarts. */
  get opened(): OpenReplica {
    if (this.#downReason !== undefined)
      throw new StatusError("ServiceUnavailable", `the datastore of this node is ${this.#downReason}`);
    return this.#opened;
  }

  /** Calls `use` immediately, or once `reopen` has finished. Rejects during an outage. */
  async withOpened<T>(use: (opened: OpenReplica) => T | Promise<T>): Promise<T> {
    while (this.#reopening !== undefined) await this.#reopening;
    return use(this.opened);
  }

  /** See `ReplicaHandle.setTls`. Safe to call during an outage. */
  setTls(tls: PeerTls): void {
    this.#opened.setTls(tls);
    this.#tls = tls;
  }

  /** Simulates `kill -9`, waits, and restarts from disk. Resolves when the replica is open again. */
  outage(durationMs: number): Promise<void> {
    return this.#interrupt("stopped for a drill", durationMs);
  }

  /** Restarts from disk, where the replica may find a new member ID and cluster ID. */
  reopen(): Promise<void> {
    this.#reopening ??= this.#interrupt("restarting to rejoin its cluster", 0).finally(
      () => (this.#reopening = undefined),
    );
    return this.#reopening;
  }

  async #interrupt(reason: string, durationMs: number): Promise<void> {
    const { port } = this.opened;
    this.#downReason = reason;
    try {
      await this.#restart(port, durationMs);
    } catch (error) {
      this.#fail(toError(error));
      throw error;
    }
  }

  /** Safe to call during an outage. */
  releaseCaches(): void {
    this.#opened.node.replica.releaseCaches();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#stopWatchdog();
    await this.#opened.stop();
  }

  async #restart(port: number, durationMs: number): Promise<void> {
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
    this.#downReason = undefined;
    this.#attach();
  }

  #fail(error: Error): void {
    this.#stopWatchdog();
    if (!this.#stopped) this.#observer.onFailure(error);
  }

  #attach(): void {
    const { node } = this.#opened;
    node.onStatus((status) => this.#observer.onStatus(status));
    this.#stopLeadership = node.backend.onLeadership((leadership) => this.#leadership.set(leadership));
  }

  #createBackend(): Backend {
    const call = <T>(use: (backend: Backend) => Promise<T>) => this.withOpened(({ backend }) => use(backend));
    return {
      range: (request: RangeRequest) => call((backend) => backend.range(request)),
      transact: (transaction: Transaction) => call((backend) => backend.transact(transaction)),
      readRevision: () => call((backend) => backend.readRevision()),
      compact: (revision: number) => call((backend) => backend.compact(revision)),
      watch: (request: WatchRequest, sink: WatchSink): Watch => this.opened.backend.watch(request, sink),
      status: () => call((backend) => backend.status()),
      onLeadership: (callback: (leadership: Leadership) => void) => this.#leadership.watch(callback),
      leases: remoteLeases((lease) => call(({ leases }) => runLeaseCall(leases, lease))),
      close: () => call((backend) => backend.close()),
    };
  }
}
