/** When a node frees room: annotations of its Node, with the names, notations and defaults of the kubelet's flags. */
import { tryParseQuantity, quantityValue } from "#kinds/quantity.ts";
import { parseDuration } from "#kinds/time.ts";

export const signals = [
  "memory.available",
  "nodefs.available",
  "nodefs.inodesFree",
  "pid.available",
] as const;
export type Signal = (typeof signals)[number];
export type Threshold = { amount: number } | { fraction: number };

export interface UpkeepSettings {
  /** Of the disk in use: images are removed from the high mark on, down to the low one. */
  imageHighPercent: number;
  imageLowPercent: number;
  /** An image that was not used for so long is removed in any case. 0: never. */
  imageMaximumAgeMs: number;
  /** With less than this available the node is under pressure. */
  thresholds: Readonly<Record<Signal, Threshold>>;
  /** One sentence for each annotation that was not understood. Its default holds. */
  faults: string[];
}

export const diskPressureFraction = 0.1;

const defaultThresholds: UpkeepSettings["thresholds"] = {
  "memory.available": { amount: 100 * 1024 * 1024 },
  "nodefs.available": { fraction: diskPressureFraction },
  "nodefs.inodesFree": { fraction: 0.05 },
  "pid.available": { amount: 1000 },
};

export function upkeepSettings(annotations: Readonly<Record<string, string>> = {}): UpkeepSettings {
  const faults: string[] = [];
  const read = <T>(flag: string, parse: (text: string) => T, fallback: T): T => {
    const text = annotations[`trivet.dev/${flag}`];
    try {
      return text === undefined ? fallback : parse(text);
    } catch (error) {
      faults.push(`Annotation trivet.dev/${flag} is ignored: ${(error as Error).message}`);
      return fallback;
    }
  };
  const imageHighPercent = read("image-gc-high-threshold", percent, 85);
  return {
    imageHighPercent,
    imageLowPercent: Math.min(read("image-gc-low-threshold", percent, 80), imageHighPercent),
    imageMaximumAgeMs: read("image-maximum-gc-age", age, 0),
    thresholds: { ...defaultThresholds, ...read("eviction-hard", thresholds, {}) },
    faults,
  };
}

function percent(text: string): number {
  if (/^\d+(\.\d+)?%?$/.test(text) && parseFloat(text) <= 100) return parseFloat(text);
  throw new RangeError(`${JSON.stringify(text)} is no percentage`);
}

function age(text: string): number {
  if (text.startsWith("-")) throw new RangeError(`${JSON.stringify(text)} is negative`);
  return parseDuration(text);
}

function thresholds(text: string): Partial<UpkeepSettings["thresholds"]> {
  const entries = text.split(",").map((entry): [string, Threshold] => {
    const [, signal = "", limit = ""] = /^([\w.]+)<([\d.].*)$/.exec(entry.trim()) ?? [];
    if (!signals.includes(signal as Signal))
      throw new RangeError(`${JSON.stringify(entry)} is not SIGNAL<AMOUNT with one of ${signals.join(", ")}`);
    // As for the kubelet, all or nothing means never.
    if (limit.endsWith("%")) return [signal, { fraction: (percent(limit) % 100) / 100 }];
    const quantity = tryParseQuantity(limit);
    if (typeof quantity === "string") throw new RangeError(`${JSON.stringify(limit)} is no quantity`);
    return [signal, { amount: quantityValue(quantity) }];
  });
  return Object.fromEntries(entries);
}
