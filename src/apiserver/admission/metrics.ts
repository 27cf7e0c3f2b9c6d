/** Latency metrics for admission plugins and steps, with kube-apiserver's names and labels. */
import { type MetricFamily, Histogram } from "#lib/base/exposition.ts";
import { Metrics } from "#lib/base/metrics.ts";
import type { Clock } from "#lib/base/ports.ts";

/** Upper bounds in seconds. */
const bounds = [0.005, 0.025, 0.1, 0.5, 1, 2.5];

export type Step = "admit" | "validate";

type Outcomes = readonly [passed: Histogram, rejected: Histogram];

/** Keyed by plugin name. The key "" stands for the whole step. */
type PluginDurations = Map<string, Outcomes>;

export class AdmissionMetrics {
  /** The metrics that plugins register themselves. */
  readonly ofPlugins = new Metrics();
  readonly #clock: Clock;
  /**
   * Keyed by operation. The maps are nested to avoid building a key for each of some thirty plugin calls per request.
   */
  readonly #durations: Readonly<Record<Step, Map<string, PluginDurations>>> = {
    admit: new Map(),
    validate: new Map(),
  };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts timing a step. */
  start(step: Step, operation: string): Stopwatch {
    return new Stopwatch(
      this.#clock,
      this.#durations[step].getOrInsertComputed(operation, newPluginDurations),
    );
  }

  families(): MetricFamily[] {
    const all = Object.entries(this.#durations).flatMap(([type, operations]) =>
      [...operations].flatMap(([operation, plugins]) =>
        [...plugins].flatMap(([name, outcomes]) =>
          outcomes
            .map((durations, index) => ({
              labels: { name, operation, rejected: String(index === 1), type },
              durations,
            }))
            .filter(({ durations }) => !durations.isEmpty),
        ),
      ),
    );
    return [
      ...this.ofPlugins.families(),
      {
        name: "apiserver_admission_controller_admission_duration_seconds",
        help: "Latency of each admission plugin, in seconds.",
        type: "histogram",
        samples: all
          .filter(({ labels }) => labels.name !== "")
          .flatMap(({ labels, durations }) => durations.samples(labels)),
      },
      {
        name: "apiserver_admission_step_admission_duration_seconds",
        help: "Latency of each admission step, in seconds.",
        type: "histogram",
        samples: all.flatMap(({ labels: { name, ...rest }, durations }) =>
          name === "" ? durations.samples(rest) : [],
        ),
      },
    ];
  }
}

/** Times one step of one request. A plugin's time starts when the previous plugin ends. */
export class Stopwatch {
  readonly #clock: Clock;
  readonly #durations: PluginDurations;
  readonly #startedMs: number;
  #lastMs: number;

  constructor(clock: Clock, pluginDurations: PluginDurations) {
    this.#clock = clock;
    this.#durations = pluginDurations;
    this.#startedMs = this.#lastMs = clock.monotonicMs();
  }

  lap(plugin: string, isRejected: boolean): void {
    const nowMs = this.#clock.monotonicMs();
    this.#observe(plugin, isRejected, nowMs - this.#lastMs);
    this.#lastMs = nowMs;
  }

  /** Records the duration of the step, up to the last lap. */
  stop(isRejected: boolean): void {
    this.#observe("", isRejected, this.#lastMs - this.#startedMs);
  }

  #observe(name: string, isRejected: boolean, durationMs: number): void {
    this.#durations.getOrInsertComputed(name, newOutcomes)[isRejected ? 1 : 0].observe(durationMs / 1000);
  }
}

function newPluginDurations(): PluginDurations {
  return new Map();
}

function newOutcomes(): Outcomes {
  return [new Histogram(bounds), new Histogram(bounds)];
}
