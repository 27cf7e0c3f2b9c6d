/**
 * Routes the API requests of a control-plane node's own components. They normally go to the in-process API server.
 * While a partition cuts this node off from the datastore's Raft leader but not from other nodes, they go to another
 * node's API server, as on a worker. Otherwise a healthy node would fail to renew its Lease and, if fencing is enabled,
 * would terminate its own pods so that they can restart elsewhere. They also go there while the local datastore's disk
 * is full, because the kubelet needs the API to decide what it may delete.
 */
import type { HttpHandler } from "#lib/base/http.ts";
import type { HostReachability } from "#kube/contracts/host-reachability.ts";
import type { Logger } from "#lib/base/ports.ts";
import type { HttpsTransport } from "#kube/client/https-transport.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";

export interface ApiFallbackOptions {
  onStatus(callback: (status: ReplicaStatus) => void): () => void;
  /** Reports whether each node responds to this node ("direct") or only to other nodes ("indirect"). */
  machines: HostReachability;
  /** Connects to the given API servers with this node's credentials. */
  connect(endpoints: string[]): HttpsTransport;
  logger: Logger;
}

export class ApiFallback {
  readonly #options: ApiFallbackOptions;
  readonly #subscriptions = new DisposableStack();
  /** These watches are aborted on a switch to a remote server, because they would otherwise stall without an error. */
  readonly #localWatches = new Set<AbortController>();
  #status: ReplicaStatus | undefined;
  #remote: HttpsTransport | undefined;

  constructor(options: ApiFallbackOptions) {
    this.#options = options;
    this.#subscriptions.defer(options.machines.onChange(() => this.#selectServer()));
    this.#subscriptions.defer(
      options.onStatus((status) => {
        this.#status = status;
        this.#selectServer();
      }),
    );
  }

  /** Wraps the local handler. Each switch of server closes the watches, and informers resume them on the new server. */
  wrap(local: HttpHandler): HttpHandler {
    return async (request) => {
      // A node that was removed meanwhile must not register again.
      const isRegistration = request.method === "POST" && request.path === "/api/v1/nodes";
      if (this.#remote !== undefined && !isRegistration) return this.#remote.handler(request);
      if (!/(^|&)watch=/.test(request.query)) return local(request);
      const watch = new AbortController();
      const response = await local({ ...request, signal: AbortSignal.any([request.signal, watch.signal]) });
      const { body } = response;
      return body instanceof Uint8Array
        ? response
        : { ...response, body: this.#streamWhileLocal(body, watch) };
    };
  }

  /** See `HttpsTransport.reconnect`. */
  async reconnect(): Promise<void> {
    await this.#remote?.reconnect();
  }

  async close(): Promise<void> {
    this.#subscriptions.dispose();
    await this.#remote?.close();
  }

  async *#streamWhileLocal(
    events: AsyncIterable<Uint8Array>,
    watch: AbortController,
  ): AsyncIterable<Uint8Array> {
    this.#localWatches.add(watch);
    if (this.#remote !== undefined) watch.abort();
    try {
      yield* events;
    } finally {
      this.#localWatches.delete(watch);
    }
  }

  #selectServer(): void {
    const { logger } = this.#options;
    const { ready = true, writeProblem } = this.#status ?? {};
    if (ready && this.#remote !== undefined) {
      logger.info("switched back to the local API server");
      void this.#remote.close();
      this.#remote = undefined;
    }
    if (ready || this.#remote !== undefined) return;
    const endpoints = this.#usableMembers(this.#status!).flatMap(({ apiAddress }) => apiAddress || []);
    if (endpoints.length === 0) return;
    const reason = writeProblem === undefined ? "leader is unreachable" : "datastore disk is full";
    logger.warn(`${reason}; switching to the API servers of other nodes`, { endpoints });
    this.#remote = this.#options.connect(endpoints);
    for (const watch of this.#localWatches) watch.abort();
  }

  #usableMembers({ members, memberId, writeProblem }: ReplicaStatus): ReplicaStatus["members"] {
    if (writeProblem !== undefined)
      return members.filter(({ id, replicating }) => replicating && id !== memberId);
    const reachOf = (name: string) => this.#options.machines.reachOf(name);
    if (!members.some(({ name }) => reachOf(name) === "indirect")) return [];
    return members.filter(({ name }) => reachOf(name) === "direct");
  }
}
