/** Reports conflicts between the host's network and the cluster's ranges as a condition of the Node. */
import { rangesOf } from "#cluster/state/range-overlaps.ts";
import type { RangeSettings } from "#cluster/state/range-overlaps.ts";
import { networkConditions } from "#kube/contracts/conditions.ts";
import type { Logger } from "#lib/base/ports.ts";
import type { RoutingWatch } from "#network/kernel/routing-watch.ts";
import { ProblemReporter } from "#network/state/problem-reporter.ts";
import type { ReporterOptions } from "#network/state/problem-reporter.ts";
import { readHostNetwork, readResolvers } from "./host-networks.ts";
import { rangeConflicts } from "./range-conflicts.ts";

interface RangeMonitorOptions extends ReporterOptions {
  settings: RangeSettings;
  nodeIP: string;
  routing: RoutingWatch;
}

export class RangeMonitor {
  readonly #options: RangeMonitorOptions;
  readonly #reporter: ProblemReporter;
  #checkedState: string | undefined;
  #problem: { reason: string; message: string } | undefined;

  constructor(options: RangeMonitorOptions) {
    this.#options = options;
    const subjects = { apiVersion: "v1", kind: "Node", informer: options.nodes };
    this.#reporter = new ProblemReporter(networkConditions.ranges, subjects, options);
  }

  /** `addedRanges` are the additional ServiceCIDRs. Never throws, so that it cannot delay a repair of the network. */
  check(addedRanges: readonly string[] = []): void {
    const { routing, logger } = this.#options;
    try {
      const state = [routing.version(), ...addedRanges, ...readResolvers()].join();
      if (state !== this.#checkedState) this.#update(addedRanges, logger);
      this.#checkedState = state;
      this.#reporter.report(this.#problem);
    } catch (error) {
      logger.warn("failed to compare the host's routes with the cluster's ranges", { error: String(error) });
    }
  }

  close(): Promise<void> {
    return this.#reporter.close();
  }

  #update(addedRanges: readonly string[], logger: Logger): void {
    const { settings, nodeIP } = this.#options;
    const ranges = rangesOf({ ...settings, serviceCidr: [settings.serviceCidr, ...addedRanges].join() });
    const conflicts = rangeConflicts(ranges, readHostNetwork(), nodeIP).filter(
      ({ reason }) => reason !== "PartialOverlap",
    );
    const causes = conflicts.map(({ cause }) => cause).join(", and ");
    const message = `${causes}; ${conflicts.map(({ nextStep }) => nextStep).join(" ")}`;
    const problem = conflicts[0] && { reason: conflicts[0].reason, message };
    if (problem !== undefined && message !== this.#problem?.message)
      logger.warn("the host's network conflicts with the cluster's ranges", { conflict: message });
    this.#problem = problem;
  }
}
