/**
 * Deletes the conntrack entries that no longer match the proxy's rules. conntrack.ts decides which entries are stale.
 */
import { networkInterfaces } from "node:os";

import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { isAbandoned, staleFlowTest, targetsOf, changedTargets } from "./conntrack.ts";
import type { Target } from "./endpoint-groups.ts";
import { deleteFlows } from "#network/kernel/flows.ts";
import type { Avoidance } from "#network/liveness/reachability-tracker.ts";
import type { Protocol } from "#network/state/objects.ts";
import type { PortChange, ServiceTable } from "./service-table.ts";

export class StaleFlows {
  readonly #family: IpFamily;
  readonly #protocol: Protocol;
  readonly #table: ServiceTable;
  /** Maps the addresses that may have stale flows to their valid endpoints. */
  readonly #pending = new Map<string, readonly Target[]>();
  #lastAvoidance: Avoidance | undefined;

  constructor(family: IpFamily, protocol: Protocol, table: ServiceTable) {
    this.#family = family;
    this.#protocol = protocol;
    this.#table = table;
  }

  /** Must be called for every change of the table. */
  recordChange({ before, after }: PortChange): void {
    const targets = targetsOf(after, this.#protocol);
    for (const [address, allowed] of targets)
      if (this.#pending.has(address)) this.#pending.set(address, allowed);
    for (const each of changedTargets(targetsOf(before, this.#protocol), targets)) this.#pending.set(...each);
  }

  /** Marks all addresses, because flows that started while the rules were missing or different can have any target. */
  markAll(): void {
    this.recordChange({ before: [], after: this.#table.allPorts() });
  }

  /**
   * Call this after the table is applied. If it fails, the next call repeats the work. `avoidance` matches the
   * addresses on unreachable nodes.
   */
  async deleteStale(avoidance: Avoidance): Promise<void> {
    const protocol = this.#protocol;
    // Connections may still use endpoints that were removed long before their node failed.
    if (avoidance.dropsConnections && avoidance !== this.#lastAvoidance) this.markAll();
    if (this.#pending.size > 0) {
      const addresses = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
      const isStale = staleFlowTest(this.#pending, new Set(addresses.map(({ address }) => address)));
      await deleteFlows(
        { family: this.#family, protocol, onlyUnanswered: protocol !== "udp" && !avoidance.dropsConnections },
        (flow) => isStale(flow) && (protocol === "udp" || isAbandoned(flow, avoidance)),
      );
    }
    this.#pending.clear();
    this.#lastAvoidance = avoidance;
  }
}
