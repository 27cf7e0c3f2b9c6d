/**
 * Simulates one node's liveness probes, which ping the other hosts both directly and through their peers. This is part
 * of the node failure simulation, in which a site is one cluster and a machine is one of its hosts.
 */

import type { HostReachability, Reachability } from "#kube/contracts/host-reachability.ts";
import type { Machine } from "./machine.ts";
import type { ProcessClock } from "./process-clock.ts";
import type { SiteContext } from "./site-context.ts";

const roundMs = 300;
const maxMissedRounds = 5;

export class Probes implements HostReachability {
  readonly #site: SiteContext;
  readonly #self: Machine;
  readonly #clock: ProcessClock;
  readonly #known = new Map<string, { reach: Reachability; missed: number }>();
  readonly #listeners = new Set<(nodeName: string) => void>();

  constructor(site: SiteContext, self: Machine, clock: ProcessClock) {
    this.#site = site;
    this.#self = self;
    this.#clock = clock;
  }

  start(): void {
    this.#clock.every(roundMs, () => {
      for (const other of this.#site.machines)
        if (other !== this.#self) this.#recordResult(other.name, this.#probe(other));
    });
  }

  reachOf(nodeName: string): Reachability | undefined {
    return this.#known.get(nodeName)?.reach;
  }

  onChange(callback: (nodeName: string) => void): () => void {
    this.#listeners.add(callback);
    return () => this.#listeners.delete(callback);
  }

  #probe(target: Machine): Reachability {
    const { network, machines } = this.#site;
    if (network.ping(this.#self, target)) return "direct";
    const neighbours = machines.filter((each) => each !== this.#self && each !== target);
    const isReachedByPeer = neighbours.some(
      (each) =>
        each.isServing && !each.isUpstream && network.ping(this.#self, each) && network.ping(each, target),
    );
    return isReachedByPeer ? "indirect" : "silent";
  }

  #recordResult(name: string, result: Reachability): void {
    const before = this.#known.get(name);
    if (before === undefined && result === "silent") return;
    const missed = result === "silent" ? (before?.missed ?? 0) + 1 : 0;
    const reach = before !== undefined && missed > 0 && missed < maxMissedRounds ? before.reach : result;
    this.#known.set(name, { reach, missed });
    if (reach !== before?.reach) for (const listener of this.#listeners) listener(name);
  }
}
