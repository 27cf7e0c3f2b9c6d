/**
 * Periodically samples node and pod usage, and this API server's request counters, into the ring buffer behind the
 * dashboard's charts.
 */
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { Sample } from "./metrics-ring.ts";
import { MetricsRing } from "./metrics-ring.ts";
import { sampleNodes } from "./node-samples.ts";

export interface SamplerOptions {
  client: ApiClient;
  clock: Clock;
  logger: Logger;
  requestTotals: Readonly<{ requests: number; failures: number; seconds: number }>;
  /** Called when clients have read the metrics, but none has done so for a minute. */
  onIdle(): void;
}

/** The sampling interval while no client reads the metrics. It is enough to show the hour before a page was opened. */
export const idleSampleIntervalMs = 60_000;
const activeSampleIntervalMs = 29_000;
/** A rate needs two samples and a graph needs two rates, so the first samples are taken quickly. */
const firstIntervalsMs = [2_000, 3_000, 10_000];
/** Covers at least an hour, and takes 2 KiB per pod. */
const slots = 128;
const maxTargets = 4_000;

export class Sampler {
  readonly #ring = new MetricsRing(slots, maxTargets);
  readonly #options: SamplerOptions;
  readonly #intervalsMs = [...firstIntervalsMs];
  #totals: SamplerOptions["requestTotals"];
  /** Undefined while sampling is in progress, and after `close`. */
  #timer: Timer | undefined;
  #lastSampleMs = 0;
  #wasRead = false;
  #closed = false;

  constructor(options: SamplerOptions) {
    this.#options = options;
    this.#totals = { ...options.requestTotals };
    void this.#collect();
  }

  /**
   * Returns the buffer, keyed by "api", "node/NAME" and "pod/NAMESPACE/NAME". Reading it increases the sampling rate.
   */
  read(): MetricsRing {
    this.#wasRead = true;
    if (
      this.#timer !== undefined &&
      this.#options.clock.monotonicMs() - this.#lastSampleMs >= activeSampleIntervalMs
    )
      void this.#collect();
    return this.#ring;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #collect(): Promise<void> {
    const { client, clock, logger } = this.#options;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#lastSampleMs = clock.monotonicMs();
    const samples = new Map<string, { sample: Sample; atMs: number }>();
    const record = (key: string, sample: Sample) => samples.set(key, { sample, atMs: clock.monotonicMs() });
    record("api", this.#sampleRequests());
    // An unreachable node just gets a gap in its graphs. The problem list reports the failure.
    await sampleNodes(client, record, (error) =>
      logger.debug("failed to collect dashboard metrics", { error: String(error) }),
    );
    if (this.#closed) return;
    this.#ring.add(clock.nowMs(), samples);
    this.#timer = clock.setTimer(this.#intervalsMs.shift() ?? idleSampleIntervalMs, () => this.#onTimer());
  }

  #onTimer(): void {
    if (this.#wasRead) this.#options.onIdle();
    this.#wasRead = false;
    void this.#collect();
  }

  #sampleRequests(): Sample {
    const [before, now] = [this.#totals, { ...this.#options.requestTotals }];
    this.#totals = now;
    const latency = (now.seconds - before.seconds) / (now.requests - before.requests);
    return { requests: now.requests, failures: now.failures, latency };
  }
}
