/** How long the plugins of admission take, and both of its steps, under the names and labels of upstream's API server. */
import { type Family, Histogram } from "#base/exposition.ts";
import type { Clock } from "#base/ports.ts";

/** Upper bounds in seconds. */
const bounds = [0.005, 0.025, 0.1, 0.5, 1, 2.5];

type Step = "admit" | "validate";

/** Of the requests that passed, and of those that were refused. */
type Outcomes = readonly [passed: Histogram, refused: Histogram];

export class AdmissionMeter {
  readonly #clock: Clock;
  /** By plugin and operation. Each request asks some twenty times: nothing is put together for that. */
  readonly #measured: Readonly<Record<Step, Map<string, Map<string, Outcomes>>>> = {
    admit: new Map(),
    validate: new Map(),
  };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Does the work of a plugin, or of the whole step where `plugin` is "". What works at once isn't made to wait. */
  timed(
    step: Step,
    operation: string,
    plugin: string,
    work: () => void | Promise<void>,
  ): void | Promise<void> {
    const outcomes = this.#of(step, operation, plugin);
    const startedMs = this.#clock.monotonicMs();
    const note = (histogram: Histogram): void =>
      histogram.observe((this.#clock.monotonicMs() - startedMs) / 1000);
    const refuse = (error: unknown): never => {
      note(outcomes[1]);
      throw error;
    };
    let pending: void | Promise<void>;
    try {
      pending = work();
    } catch (error) {
      return refuse(error);
    }
    if (pending !== undefined) return pending.then(() => note(outcomes[0]), refuse);
    note(outcomes[0]);
  }

  families(): Family[] {
    const all = Object.entries(this.#measured).flatMap(([type, plugins]) =>
      [...plugins].flatMap(([name, operations]) =>
        [...operations].flatMap(([operation, outcomes]) =>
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
      {
        name: "apiserver_admission_controller_admission_duration_seconds",
        help: "Time that each plugin of admission takes.",
        type: "histogram",
        samples: all
          .filter(({ labels }) => labels.name !== "")
          .flatMap(({ labels, durations }) => durations.samples(labels)),
      },
      {
        name: "apiserver_admission_step_admission_duration_seconds",
        help: "Time that each step of admission takes.",
        type: "histogram",
        samples: all.flatMap(({ labels: { name, ...rest }, durations }) =>
          name === "" ? durations.samples(rest) : [],
        ),
      },
    ];
  }

  #of(step: Step, operation: string, plugin: string): Outcomes {
    const plugins = this.#measured[step];
    let operations = plugins.get(plugin);
    if (operations === undefined) plugins.set(plugin, (operations = new Map()));
    let outcomes = operations.get(operation);
    if (outcomes === undefined) {
      outcomes = [new Histogram(bounds), new Histogram(bounds)];
      operations.set(operation, outcomes);
    }
    return outcomes;
  }
}
