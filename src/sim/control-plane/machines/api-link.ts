/**
 * Simulates one process's connection to the API server. A control-plane node uses its own API server, which needs the
 * leader. A worker uses one control-plane node until that node fails. A request can be executed although its response
 * is lost or its caller has timed out. A partitioned watch stalls without an error, and delivers the missed events
 * later. This is part of the node failure simulation, in which a site is one cluster and a machine is one of its hosts.
 */

import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpRequest, HttpResponse } from "#lib/base/http.ts";
import { pipedWatch } from "../watch-pipe.ts";
import type { WatchPipe } from "../watch-pipe.ts";
import type { Machine } from "./machine.ts";
import type { ProcessClock } from "./process-clock.ts";
import type { SiteContext } from "./site-context.ts";

const pollIntervalMs = 100;
/** How long a replica holds a request while there is no leader. */
const leaderlessMs = 4000;
/** The maximum time until a worker abandons an unresponsive server. */
const deadConnectionMs = 6000;

export class ApiLink {
  readonly #watches = new Set<WatchPipe>();
  readonly #heldResources: string[] = [];
  readonly #site: SiteContext;
  readonly #machine: Machine;
  readonly #clock: ProcessClock;
  #server: Machine | undefined;
  #unresponsiveMs = 0;

  constructor(site: SiteContext, machine: Machine, clock: ProcessClock) {
    this.#site = site;
    this.#machine = machine;
    this.#clock = clock;
    if (machine.isWorker) clock.every(pollIntervalMs, () => this.#keepConnected());
    else this.#server = machine;
  }

  /** True if a request would currently get a response. */
  get isOpen(): boolean {
    const { network, quorum } = this.#site;
    const server = this.#server;
    return server !== undefined && network.connects(this.#machine, server) && quorum.serves(server);
  }

  /** True if the link is open, loses no packets and delays no watches. */
  get isHealthy(): boolean {
    const { network, quorum } = this.#site;
    const server = this.#server;
    if (server === undefined || !this.isOpen || this.#heldResources.length > 0) return false;
    return network.isLossless(this.#machine, server) && network.isLossless(server, quorum.leader ?? server);
  }

  readonly handler: HttpHandler = async (request) => {
    try {
      await this.#clock.sleep(0);
      await this.#transmit(leaderlessMs);
      if (request.query.includes("watch=1")) return await this.#watch(request);
      if (request.method !== "GET") await this.#flush();
      const response = await this.#site.world.api({ ...request, signal: new AbortController().signal });
      await this.#transmit(leaderlessMs);
      return response;
    } finally {
      // A paused process receives the response when it resumes. A killed process never does.
      await this.#clock.sleep(0);
    }
  };

  /** Watches of this resource deliver nothing until the returned function is called. */
  holdWatches(plural: string): () => void {
    this.#heldResources.push(plural);
    return () => this.#heldResources.splice(this.#heldResources.indexOf(plural), 1);
  }

  cutWatches(): void {
    for (const watch of this.#watches) watch.cut(unavailable());
  }

  /** A write waits for the rest of the flush in progress, and then for its own. */
  async #flush(): Promise<void> {
    const { flushMs } = this.#site.quorum;
    if (flushMs === 0) return;
    const { clock } = this.#site.world;
    await clock.sleep(2 * flushMs - (clock.monotonicMs() % flushMs));
  }

  async #transmit(timeoutMs: number): Promise<void> {
    const { world, network, quorum } = this.#site;
    const server = this.#server;
    if (server === undefined) throw unavailable();
    await world.clock.sleep(
      network.delayMs(this.#machine, server) + network.delayMs(server, quorum.leader ?? server),
    );
    for (let waitedMs = 0; this.#server === server && waitedMs < timeoutMs; waitedMs += pollIntervalMs) {
      if (this.isOpen) return;
      await this.#clock.sleep(pollIntervalMs);
    }
    throw unavailable();
  }

  async #watch(request: HttpRequest): Promise<HttpResponse> {
    const { api, clock } = this.#site.world;
    const response = await pipedWatch(api, request, clock, this.#watches);
    return response.body instanceof Uint8Array
      ? response
      : { ...response, body: this.#deliver(request.path, response.body) };
  }

  async *#deliver(path: string, body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of body) {
        await this.#transmit(Infinity);
        while (this.#heldResources.some((plural) => path.endsWith(plural)))
          await this.#clock.sleep(pollIntervalMs);
        await this.#clock.sleep(0);
        yield chunk;
      }
    } finally {
      await this.#clock.sleep(0);
    }
  }

  #keepConnected(): void {
    const { network, quorum, random } = this.#site;
    const responds = (server: Machine): boolean => network.connects(this.#machine, server);
    const working = quorum.voters.filter((each) => responds(each) && quorum.serves(each));
    this.#server ??= random.pick(working) ?? random.pick(quorum.voters.filter(responds));
    if (this.#server === undefined) return;
    const hasBetter = !this.isOpen && working.length > 0;
    this.#unresponsiveMs = responds(this.#server) && !hasBetter ? 0 : this.#unresponsiveMs + pollIntervalMs;
    const isReset = this.#server.process === undefined && network.canReach(this.#server, this.#machine);
    if (!isReset && this.#unresponsiveMs < deadConnectionMs) return;
    this.#server = undefined;
    this.cutWatches();
  }
}

function unavailable(): Error {
  return new StatusError("ServiceUnavailable", "simulated: the cluster is unreachable");
}
