/**
 * Runs one controller manager per leadership term. A deposed leader keeps running until it learns that it was deposed.
 */

import type { Leadership } from "#lib/backend/backend.ts";
import type { HttpHandler, HttpRequest } from "#lib/base/http.ts";
import type { Logger } from "#lib/base/ports.ts";
import { createClient } from "#kube/client/client.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import type { Manager } from "#control-plane/manager/manager.ts";
import { SeededRandom } from "../seeded-random.ts";
import { FaultyTransport, noFaults } from "./faulty-transport.ts";
import type { TransportRates } from "./faulty-transport.ts";
import type { SimulatedClock } from "./simulated-clock.ts";
import type { TermBackend } from "./term-backend.ts";
import type { WatchPipe } from "./watch-pipe.ts";

export interface LeadersOptions {
  api: HttpHandler;
  backend: TermBackend;
  clock: SimulatedClock;
  seed: number;
  logger: Logger;
  onLostResponse: (request: HttpRequest) => void;
  trace: (line: string) => void;
}

interface Leader {
  manager: Manager;
  transport: FaultyTransport;
  notify(leadership: Leadership): void;
}

export class Leaders {
  readonly #options: LeadersOptions;
  readonly #former = new Set<Leader>();
  #current: Leader | undefined;
  #rates: TransportRates = noFaults;

  constructor(options: LeadersOptions) {
    this.#options = options;
  }

  set rates(rates: TransportRates) {
    this.#rates = rates;
    for (const { transport } of this.#all()) transport.rates = rates;
  }

  *watches(): Iterable<WatchPipe> {
    for (const { transport } of this.#all()) yield* transport.watches;
  }

  elect(): void {
    const { backend, trace } = this.#options;
    backend.term++;
    trace(`term ${backend.term} begins`);
    this.#current = this.#start(backend.term);
  }

  /** Kills the leader in the middle of its work, and elects a new leader after `electionMs`. */
  crash(electionMs: number): void {
    const crashed = this.#current;
    if (crashed === undefined) return;
    this.#current = undefined;
    this.#options.trace("the leader crashes");
    crashed.transport.kill();
    void crashed.manager.close();
    this.#options.backend.term++;
    this.#options.clock.setTimer(electionMs, () => this.elect());
  }

  /** Elects a new leader immediately. The old leader keeps running for `unawareMs`. */
  depose(unawareMs: number): void {
    const deposed = this.#current;
    if (deposed === undefined) return;
    this.#options.trace(`the leader is deposed, and notices after ${Math.round(unawareMs)} ms`);
    this.#former.add(deposed);
    this.#options.clock.setTimer(unawareMs, () => {
      deposed.notify({ leading: false, term: this.#options.backend.term });
      this.#former.delete(deposed);
      void deposed.manager.close();
    });
    this.elect();
  }

  close(): void {
    for (const { manager, transport } of this.#all()) {
      transport.kill();
      void manager.close();
    }
  }

  *#all(): Iterable<Leader> {
    if (this.#current !== undefined) yield this.#current;
    yield* this.#former;
  }

  #start(term: number): Leader {
    const { api, clock, seed, logger, onLostResponse, trace } = this.#options;
    const random = new SeededRandom(seed, `leader ${term}`);
    const transport = new FaultyTransport({
      api,
      clock,
      random: new SeededRandom(seed, `transport ${term}`),
      onLostResponse,
      trace,
    });
    transport.rates = this.#rates;
    let notify: Leader["notify"] = () => undefined;
    const manager = startManager({
      client: createClient({
        transport: transport.handler,
        userAgent: "manager",
        user: { name: "system:admin", groups: ["system:masters"] },
        clock,
      }),
      onLeadership: (callback) => {
        notify = callback;
        callback({ leading: true, term });
        return () => undefined;
      },
      clock,
      random,
      logger,
      nodeName: "simulated",
      clusterCidr: "10.42.0.0/16",
      serviceCidr: "10.43.0.0/16",
      trust: { rootCa: () => "simulated" },
    });
    return { manager, transport, notify: (leadership) => notify(leadership) };
  }
}
