/**
 * Keeps repeated warnings and errors from flooding a log. A message is logged in full at most ten times a minute, and at
 * most three times with the same text fields until it has been absent for a minute. Further occurrences are reported
 * within a minute by one summary, which is the latest occurrence with two more fields:
 *
 * - `leftOut` counts the other occurrences.
 * - `leftOutValues` lists the values of each text field that varied, such as the names of the affected objects.
 */
import { ExpiringMap } from "./expiring-map.ts";
import type { Clock, Logger, Timer } from "./ports.ts";

type Level = "warn" | "error";
type Fields = Record<string, unknown>;

const periodMs = 60_000;
const linesPerPeriod = 10;
const identicalLinesMax = 3;
/** These limit the memory, and the length of a summary. */
const messagesMax = 256;
const variantsMax = 32;
const valueLengthMax = 300;
const listLengthMax = 2000;

/** A message that has occurred within the last period. */
interface RecentMessage {
  lastMs: number;
  periodStartMs: number;
  linesInPeriod: number;
  /** How often each combination of text fields was logged. */
  variants: ExpiringMap<number>;
}

interface Summary {
  level: Level;
  message: string;
  latest: Fields;
  count: number;
  lists: Map<string, ValueList>;
}

export class SummarizingLogger implements Logger {
  readonly #output: Logger;
  readonly #clock: Pick<Clock, "monotonicMs" | "setTimer">;
  readonly #recent = new ExpiringMap<RecentMessage>(messagesMax, ({ lastMs }) => lastMs + periodMs);
  readonly #summaries = new Map<string, Summary>();
  /** Set only while a summary is pending. */
  #timer: Timer | undefined;

  constructor(output: Logger, clock: Pick<Clock, "monotonicMs" | "setTimer">) {
    this.#output = output;
    this.#clock = clock;
  }

  readonly debug: Logger["debug"] = (message, fields) => this.#output.debug(message, fields);
  readonly info: Logger["info"] = (message, fields) => this.#output.info(message, fields);
  readonly warn: Logger["warn"] = (message, fields = {}) => this.#log("warn", message, fields);
  readonly error: Logger["error"] = (message, fields = {}) => this.#log("error", message, fields);

  /** Writes the pending summaries. Call it before the thread exits. */
  flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const { level, message, latest, count, lists } of this.#summaries.values()) {
      const varied = [...lists].filter(([name, list]) => !list.isWithin(textsOf(latest[name])));
      const leftOutValues = Object.fromEntries(varied.map(([name, list]) => [name, list.toArray()]));
      this.#output[level](message, {
        ...latest,
        leftOut: count - 1,
        ...(varied.length === 0 ? {} : { leftOutValues }),
      });
    }
    this.#summaries.clear();
  }

  #log(level: Level, message: string, fields: Fields): void {
    const key = `${level} ${message}`;
    // A line with `leftOut` is the summary of another thread.
    if ("leftOut" in fields || this.#admit(key, fields)) return this.#output[level](message, fields);
    const summary = this.#summaries.getOrInsert(key, {
      level,
      message,
      latest: fields,
      count: 0,
      lists: new Map(),
    });
    summary.latest = fields;
    summary.count++;
    for (const [name, value] of Object.entries(fields))
      for (const text of textsOf(value))
        summary.lists.getOrInsertComputed(name, () => new ValueList()).add(text);
    if (this.#summaries.size >= messagesMax) return this.flush();
    if (this.#timer !== undefined) return;
    this.#timer = this.#clock.setTimer(periodMs, () => this.flush());
    this.#timer.unref?.();
  }

  /** Returns true if this occurrence is to be logged in full. */
  #admit(key: string, fields: Fields): boolean {
    const nowMs = this.#clock.monotonicMs();
    const recent = this.#recent.get(key, nowMs) ?? {
      lastMs: nowMs,
      periodStartMs: nowMs,
      linesInPeriod: 0,
      variants: new ExpiringMap<number>(variantsMax, () => Infinity),
    };
    recent.lastMs = nowMs;
    this.#recent.set(key, recent);
    if (nowMs - recent.periodStartMs >= periodMs) {
      recent.periodStartMs = nowMs;
      recent.linesInPeriod = 0;
    }
    if (recent.linesInPeriod >= linesPerPeriod) return false;
    const variant = Object.values(fields).flatMap(textsOf).join("\n");
    const lines = recent.variants.get(variant, nowMs) ?? 0;
    if (lines >= identicalLinesMax) return false;
    recent.variants.set(variant, lines + 1);
    recent.linesInPeriod++;
    return true;
  }
}

/** The distinct values of one field, as far as they fit into a log line. */
class ValueList {
  readonly #values = new Set<string>();
  #length = 0;
  #unlisted = 0;

  add(value: string): void {
    if (this.#values.has(value)) return;
    if (this.#length >= listLengthMax) {
      this.#unlisted++;
      return;
    }
    this.#values.add(value);
    this.#length += value.length;
  }

  isWithin(values: string[]): boolean {
    return this.#unlisted === 0 && this.#values.isSubsetOf(new Set(values));
  }

  toArray(): string[] {
    return this.#unlisted === 0 ? [...this.#values] : [...this.#values, `(${this.#unlisted} more)`];
  }
}

/** Numbers, such as durations and attempts, differ on most lines and do not tell objects apart. */
function textsOf(value: unknown): string[] {
  return [value].flat().flatMap((each) => (typeof each === "string" ? each.slice(0, valueLengthMax) : []));
}
