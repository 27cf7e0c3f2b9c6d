/**
 * Implements a node's `Backend` (Trivet's key-value storage interface) on the built-in datastore. A Raft voter or
 * learner (standby) serves requests from its own store. A member without data (a spare) proxies requests to another
 * member. When a node switches between the two modes, its watches fail and clients must restart them.
 */

import type {
  Backend,
  BackendStatus,
  Leadership,
  RangeRequest,
  RangeResult,
  Transaction,
  TransactionResult,
  Watch,
  WatchRequest,
  WatchSink,
} from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Leases } from "#lib/backend/leases.ts";
import { remoteLeases, runLeaseCall } from "#lib/backend/leases.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import { BackendClient } from "./backend-client.ts";
import { BackendServer } from "./backend-server.ts";
import type { ClusterView } from "../roles/cluster-view.ts";
import { readFromPeers } from "../damage/peer-reads.ts";
import { noLeaderError } from "../errors.ts";
import type { Frame } from "../peers/frames.ts";
import { encodeFrame } from "../peers/frames.ts";
import type { Reply } from "../ports.ts";
import type { Replica } from "../replica.ts";

const idleTimeoutMs = 5000;

interface Session {
  number: number;
  target: NodeId;
  client: BackendClient;
}

interface ServedSession {
  server: BackendServer;
  lastReceivedMs: number;
}

export class NodeBackend implements Backend {
  readonly #replica: Replica;
  readonly #view: ClusterView;
  /** On a spare, the session with the member that serves its requests. */
  #session: Session | undefined;
  #lastSessionNumber: number;
  #lastTarget: NodeId | undefined;
  #replicated: boolean;
  /** The sessions that this member serves for spares, by peer and session number. */
  readonly #served = new Map<string, ServedSession>();

  readonly leases: Leases;

  constructor(replica: Replica, view: ClusterView, lessor: Leases) {
    this.leases = remoteLeases((call) =>
      this.#replicates()
        ? runLeaseCall(lessor, call)
        : this.#remote((remote) => runLeaseCall(remote.leases, call)),
    );
    this.#replica = replica;
    this.#view = view;
    this.#replicated = view.replicates;
    // Start at a random number, because another member may still hold a session from before a restart.
    this.#lastSessionNumber = Buffer.from(replica.ports.random.bytes(4)).readUInt32BE(0) * 1000;
  }

  range(request: RangeRequest): Promise<RangeResult> {
    return this.#replicates()
      ? this.#replica
          .range(request)
          .catch((error: unknown) => readFromPeers(this.#replica, this.#view, request, error))
      : this.#remote((remote) => remote.range(request));
  }

  transact(transaction: Transaction): Promise<TransactionResult> {
    if (!this.#replicates()) return this.#remote((remote) => remote.transact(transaction));
    return (transaction.obeysQuota ? this.#view.quota : this.#replica).transact(transaction);
  }

  readRevision(): Promise<number> {
    return this.#replicates()
      ? this.#replica.readRevision()
      : this.#remote((remote) => remote.readRevision());
  }

  compact(revision: number): Promise<void> {
    return this.#replicates()
      ? this.#replica.compact(revision)
      : this.#remote((remote) => remote.compact(revision));
  }

  watch(request: WatchRequest, sink: WatchSink): Watch {
    return this.#replicates() ? this.#replica.watch(request, sink) : this.#proxyClient().watch(request, sink);
  }

  async status(): Promise<BackendStatus> {
    return this.#view.backendStatus();
  }

  onLeadership(callback: (leadership: Leadership) => void): () => void {
    return this.#replica.onLeadership(callback);
  }

  async close(): Promise<void> {
    this.#endSession(new StatusError("ServiceUnavailable", "the datastore has been closed"));
    for (const { server } of this.#served.values()) server.close();
    this.#served.clear();
  }

  /** Must be called once a second. */
  tick(): void {
    this.#syncRole();
    this.#session?.client.tick(idleTimeoutMs);
    const now = this.#replica.ports.clock.monotonicMs();
    for (const [key, { server, lastReceivedMs }] of this.#served) {
      if (!server.closed && now - lastReceivedMs < idleTimeoutMs) continue;
      server.close();
      this.#served.delete(key);
    }
  }

  onPeerLost(peer: NodeId): void {
    if (this.#session?.target === peer) {
      this.#endSession(new StatusError("ServiceUnavailable", "the connection to the datastore was lost"));
    }
  }

  onFrame(from: NodeId, frame: Frame & { type: "session" }, reply: Reply): void {
    if (frame.toServer) this.#serve(from, frame, reply);
    else if (this.#session?.number === frame.session && this.#session.target === from) {
      if (frame.body.length === 0) this.onPeerLost(from);
      else this.#session.client.receive(frame.body);
    }
  }

  #replicates(): boolean {
    this.#syncRole();
    return this.#replicated;
  }

  #syncRole(): void {
    const replicates = this.#view.replicates;
    if (replicates === this.#replicated) return;
    this.#replicated = replicates;
    const error = new StatusError(
      "ServiceUnavailable",
      "this node's datastore role has changed; restart the watch",
    );
    if (replicates) this.#endSession(error);
    else {
      this.#replica.hub.fail(error);
      for (const { server } of this.#served.values()) server.close();
    }
  }

  /**
   * Proxies a request. It is not retried if the session is lost, because only the caller knows whether that is safe.
   */
  async #remote<T>(call: (remote: Backend) => Promise<T>): Promise<T> {
    return call(this.#proxyClient());
  }

  #proxyClient(): BackendClient {
    if (this.#session !== undefined && this.#session.client.failure === undefined)
      return this.#session.client;
    const target = this.#chooseTarget();
    if (target === undefined) throw noLeaderError();
    const number = ++this.#lastSessionNumber;
    const { clock } = this.#replica.ports;
    const client = new BackendClient(
      {
        send: (body) =>
          this.#replica.send(target, "bulk", { type: "session", session: number, toServer: true, body }),
        later: (flush) => void clock.setTimer(0, flush),
      },
      () => clock.monotonicMs(),
    );
    this.#session = { number, target, client };
    return client;
  }

  /** Picks the first connected member. The member that failed last is tried last. */
  #chooseTarget(): NodeId | undefined {
    const probe: Frame = { type: "alive", text: "" };
    const last = this.#session?.target ?? this.#lastTarget;
    return this.#view
      .proxyTargets()
      .toSorted((a, b) => Number(a === last) - Number(b === last))
      .find((target) => this.#replica.send(target, "bulk", probe));
  }

  #endSession(error: Error): void {
    const session = this.#session;
    this.#session = undefined;
    this.#lastTarget = session?.target ?? this.#lastTarget;
    session?.client.fail(error);
  }

  #serve(from: NodeId, frame: Frame & { type: "session" }, reply: Reply): void {
    const { session } = frame;
    const key = `${from}/${session}`;
    let served = this.#served.get(key);
    if (served?.server.closed === true) {
      this.#served.delete(key);
      served = undefined;
    }
    // A session's first message starts with sequence number 1. Any other message belongs to a closed session.
    if (served === undefined && (frame.body[0] !== 1 || !this.#replicates())) {
      reply(encodeFrame({ type: "session", session, toServer: false, body: new Uint8Array(0) }));
      return;
    }
    const { clock } = this.#replica.ports;
    if (served === undefined) {
      const server = new BackendServer(this, {
        send: (body) => reply(encodeFrame({ type: "session", session, toServer: false, body })),
        later: (flush) => void clock.setTimer(0, flush),
      });
      this.#served.set(key, (served = { server, lastReceivedMs: 0 }));
    }
    served.lastReceivedMs = clock.monotonicMs();
    served.server.receive(frame.body);
  }
}
