/** Formats metrics in the Prometheus text exposition format, version 0.0.4. */

export interface MetricFamily {
  name: string;
  help: string;
  type: "counter" | "gauge" | "histogram";
  samples: Sample[];
}

export interface Sample {
  /** Appended to the family's name, such as "_bucket". Defaults to "". */
  suffix?: string;
  labels?: Record<string, string>;
  value: number;
}

export function gauge(name: string, help: string, value: number | Sample[]): MetricFamily {
  return { name, help, type: "gauge", samples: typeof value === "number" ? [{ value }] : value };
}

export function counter(name: string, help: string, value: number | Sample[]): MetricFamily {
  return { ...gauge(name, help, value), type: "counter" };
}

/** Omits families that have no samples. */
export function formatExposition(families: readonly MetricFamily[]): string {
  let text = "";
  for (const { name, help, type, samples } of families) {
    if (samples.length === 0) continue;
    text += `# HELP ${name} ${help.replaceAll("\\", "\\\\").replaceAll("\n", "\\n")}\n# TYPE ${name} ${type}\n`;
    for (const { suffix = "", labels, value } of samples)
      text += `${name}${suffix}${formatLabels(labels)} ${formatNumber(value)}\n`;
  }
  return text;
}

/** A Prometheus histogram with fixed buckets. */
export class Histogram {
  readonly #bounds: readonly number[];
  readonly #counts: number[];
  #sum = 0;
  #count = 0;

  /** `bounds` are the buckets' upper bounds in ascending order. The +Inf bucket is added automatically. */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = bounds.map(() => 0);
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  observe(value: number): void {
    this.#sum += value;
    this.#count++;
    for (let bucket = 0; bucket < this.#bounds.length; bucket++)
      if (value <= this.#bounds[bucket]!) {
        this.#counts[bucket]!++;
        return;
      }
  }

  samples(labels: Record<string, string> = {}): Sample[] {
    let cumulative = 0;
    const buckets = this.#bounds.map((bound, at) => {
      cumulative += this.#counts[at]!;
      return { suffix: "_bucket", labels: { ...labels, le: formatNumber(bound) }, value: cumulative };
    });
    return [
      ...buckets,
      { suffix: "_bucket", labels: { ...labels, le: "+Inf" }, value: this.#count },
      { suffix: "_sum", labels, value: this.#sum },
      { suffix: "_count", labels, value: this.#count },
    ];
  }
}

/** Returns `count` bounds, each `factor` times the previous one. */
export function exponentialBounds(start: number, factor: number, count: number): number[] {
  return Array.from({ length: count }, (_, at) => start * factor ** at);
}

function formatLabels(labels: Record<string, string> = {}): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escapeValue(value)}"`);
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
}

function escapeValue(value: string): string {
  return value.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
}

function formatNumber(value: number): string {
  if (value === Infinity) return "+Inf";
  return value === -Infinity ? "-Inf" : String(value);
}
