/** Metrics (with upstream's names) and rate-limited warnings for the configured authenticators and authorizers. */
import type { MetricFamily } from "#lib/base/exposition.ts";
import { Histogram } from "#lib/base/exposition.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";

export const authMetrics = {
  authentication_jwt_authenticator_latency_seconds: [
    "histogram",
    "Latency of authenticating an uncached JWT.",
  ],
  authentication_jwt_authenticator_jwks_fetch_last_timestamp_seconds: [
    "gauge",
    "Time of the last attempt to fetch an issuer's keys.",
  ],
  authorization_decisions_total: ["counter", "Number of requests allowed or denied, by authorizer."],
  authorization_match_condition_evaluation_errors_total: ["counter", "Number of match condition errors."],
  authorization_match_condition_evaluation_seconds: [
    "histogram",
    "Time to evaluate a webhook's match conditions.",
  ],
  authorization_match_condition_exclusions_total: [
    "counter",
    "Number of requests for which match conditions skipped a webhook.",
  ],
  authorization_webhook_duration_seconds: ["histogram", "Latency of authorization webhook calls."],
  authorization_webhook_evaluations_total: ["counter", "Number of authorization webhook calls."],
  authorization_webhook_evaluations_fail_open_total: [
    "counter",
    "Number of failed webhook calls treated as NoOpinion.",
  ],
} as const;

type Name = keyof typeof authMetrics;
type Labels = Record<string, string>;

const boundsSeconds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

export class Observer {
  readonly clock: Clock;
  readonly #logger: Logger;
  readonly #series = new Map<string, { name: Name; labels: Labels; value: number; histogram?: Histogram }>();

  constructor(clock: Clock, logger: Logger) {
    this.clock = clock;
    this.#logger = logger;
  }

  /** Increments a counter, sets a gauge, or adds an observation to a histogram. */
  record(name: Name, labels: Labels, value = 1): void {
    const key = `${name} ${Object.values(labels).join(" ")}`;
    const series = this.#series.getOrInsertComputed(key, () => ({ name, labels, value: 0 }));
    const [type] = authMetrics[name];
    if (type === "histogram") (series.histogram ??= new Histogram(boundsSeconds)).observe(value);
    else series.value = type === "gauge" ? value : series.value + value;
  }

  /** Returns a function that reports the elapsed seconds. */
  stopwatch(): () => number {
    const startedMs = this.clock.monotonicMs();
    return () => (this.clock.monotonicMs() - startedMs) / 1000;
  }

  /** `message` must be a constant, so that the logger can summarize what clients repeat. */
  warn(message: string, error: string): void {
    this.#logger.warn(message, { error: error.slice(0, 500) });
  }

  families(): MetricFamily[] {
    return Array.from(
      Map.groupBy(this.#series.values(), ({ name }) => name),
      ([name, series]) => {
        const [type, help] = authMetrics[name];
        const samples = series.flatMap(
          ({ labels, value, histogram }) => histogram?.samples(labels) ?? { labels, value },
        );
        return { name: `apiserver_${name}`, type, help, samples };
      },
    );
  }
}
