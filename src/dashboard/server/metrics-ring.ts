/**
 * A ring buffer with the latest metric samples of many targets, such as pods and nodes. It uses 4 bytes per value, and
 * converts counters to rates. Pure.
 */
import type { TimeSeries, SeriesName } from "../protocol.ts";

export type Sample = Partial<Record<SeriesName, number | undefined>>;

/** All other series are counters. */
const gauges: ReadonlySet<string> = new Set<SeriesName>(["memory", "latency"]);

interface Target {
  names: SeriesName[];
  /** Holds `slots` consecutive values for each name. */
  values: Float32Array;
  last: Sample;
  lastRound: number;
  lastMs: number;
}

export class MetricsRing {
  readonly #slots: number;
  readonly #maxTargets: number;
  readonly #times: number[] = [];
  readonly #targets = new Map<string, Target>();
  #round = -1;

  constructor(slots: number, maxTargets: number) {
    this.#slots = slots;
    this.#maxTargets = maxTargets;
  }

  /**
   * Adds one round of samples, each with the monotonic time at which it was taken. A target without a sample gets a
   * gap.
   */
  add(timeMs: number, samples: ReadonlyMap<string, { sample: Sample; atMs: number }>): void {
    const slot = ++this.#round % this.#slots;
    this.#times[slot] = Math.round(timeMs / 1000);
    for (const [key, target] of this.#targets) {
      for (const index of target.names.keys()) target.values[index * this.#slots + slot] = NaN;
      // When the buffer is full, drop vanished targets immediately, so that pod churn does not crowd out running pods.
      const retainedRounds = this.#targets.size < this.#maxTargets ? this.#slots : 1;
      if (!samples.has(key) && this.#round - target.lastRound >= retainedRounds) this.#targets.delete(key);
    }
    for (const [key, { sample, atMs }] of samples) {
      const target = this.#targets.get(key) ?? this.#create(key, sample);
      if (target === undefined) continue;
      const seconds = (atMs - target.lastMs) / 1000;
      for (const [index, name] of target.names.entries()) {
        const value = sample[name] ?? NaN;
        const rate = (value - (target.last[name] ?? NaN)) / seconds;
        // A counter that has decreased belongs to a new container.
        target.values[index * this.#slots + slot] = gauges.has(name) ? value : rate >= 0 ? rate : NaN;
      }
      Object.assign(target, { last: sample, lastRound: this.#round, lastMs: atMs });
    }
  }

  keys(): string[] {
    return [...this.#targets.keys()];
  }

  /** Returns a target's samples, oldest first, going back `spanMs` from the latest round. */
  seriesOf(key: string, spanMs = Infinity): TimeSeries {
    const length = Math.min(this.#round + 1, this.#slots);
    const sinceSeconds = this.#times[this.#round % this.#slots]! - spanMs / 1000;
    const slots = Array.from(
      { length },
      (_, offset) => (this.#round - length + 1 + offset) % this.#slots,
    ).filter((slot) => this.#times[slot]! >= sinceSeconds);
    const { names = [], values } = this.#targets.get(key) ?? {};
    const series = names.map((name, index) => [
      name,
      slots.map((slot) => rounded(values![index * this.#slots + slot]!)),
    ]);
    return {
      times: slots.map((slot) => this.#times[slot]!),
      series: Object.fromEntries(series) as TimeSeries["series"],
    };
  }

  /** Returns the values of the latest round. A new target has no rates yet. */
  latestOf(key: string): Sample {
    const { names = [], values } = this.#targets.get(key) ?? {};
    const valueOf = (index: number) => values![index * this.#slots + (this.#round % this.#slots)]!;
    return Object.fromEntries(names.map((name, index) => [name, rounded(valueOf(index)) ?? undefined]));
  }

  #create(key: string, sample: Sample): Target | undefined {
    if (this.#targets.size >= this.#maxTargets) return undefined;
    const names = Object.keys(sample) as SeriesName[];
    const values = new Float32Array(names.length * this.#slots).fill(NaN);
    const target = { names, values, last: {}, lastRound: 0, lastMs: 0 };
    this.#targets.set(key, target);
    return target;
  }
}

function rounded(value: number): number | null {
  return Number.isFinite(value) ? Number(value.toPrecision(4)) : null;
}
