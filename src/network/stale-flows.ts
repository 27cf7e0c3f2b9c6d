/** Has the kernel forget the flows that the proxy's rules no longer mean. The shell around conntrack.ts. */
import { networkInterfaces } from "node:os";

import { isAbandoned, isStale, targetsOf, unsettledTargets } from "./conntrack.ts";
import type { Targets } from "./conntrack.ts";
import { deleteFlows } from "./kernel/flows.ts";
import type { Avoidance } from "./liveness/known-machines.ts";
import type { Protocol } from "./objects.ts";
import type { ServicePort } from "./service-port.ts";

export class StaleFlows {
  readonly #protocol: Protocol;
  #settled: Targets = new Map();
  #settledAvoidance: Avoidance | undefined;
  #isAllUnsettled = false;

  constructor(protocol: Protocol) {
    this.#protocol = protocol;
  }

  /** Flows that began while there were no rules, or other ones, can lead anywhere. */
  doubtAll(): void {
    this.#isAllUnsettled = true;
  }

  /** Call it when the rules for these ports stand. After a rejection the next call does this one's work too. */
  async forget(ports: readonly ServicePort[], avoidance: Avoidance): Promise<void> {
    const protocol = this.#protocol;
    const targets = targetsOf(ports, protocol);
    // Connections may lead to endpoints that were withdrawn long before their machine died.
    if (avoidance.endsConnections && avoidance !== this.#settledAvoidance) this.doubtAll();
    const unsettled = new Map([
      ...unsettledTargets(this.#settled, targets),
      ...(this.#isAllUnsettled ? targets : []),
    ]);
    if (unsettled.size > 0) {
      const addresses = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
      const nodeIPs = new Set(addresses.map(({ address }) => address));
      await deleteFlows(
        { protocol, onlyUnanswered: protocol !== "udp" && !avoidance.endsConnections },
        (flow) => isStale(flow, unsettled, nodeIPs) && (protocol === "udp" || isAbandoned(flow, avoidance)),
      );
    }
    this.#settled = targets;
    this.#settledAvoidance = avoidance;
    this.#isAllUnsettled = false;
  }
}
