/**
 * Resolves the eviction and image garbage collection settings. They come from the kubelet's configuration file and can
 * be overridden by Node annotations, which use the names and syntax of upstream's kubelet flags.
 */
import type { AgentSettings } from "#node/config/settings.ts";
import { parsePercent, parseThreshold, signals } from "#node/config/thresholds.ts";
import type { Signal, Threshold } from "#node/config/thresholds.ts";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import { errorMessage } from "#lib/base/errors.ts";

/** An eviction threshold. The node is under pressure if less than `threshold` is available. */
export interface EvictionRule {
  signal: Signal;
  threshold: Threshold;
  /** A threshold that is met stays met until this additional amount is available. */
  minimumReclaim: Threshold;
  /** How long the threshold must be met before pods are evicted. 0 for a hard threshold. */
  graceMs: number;
  /** True if the administrator did not configure this threshold. */
  isDefault: boolean;
}

export interface PressureSettings {
  /** Image garbage collection starts when disk usage reaches the high percentage, and stops at the low percentage. */
  imageHighPercent: number;
  imageLowPercent: number;
  /** An image that was used more recently than this is never removed. */
  imageMinimumAgeMs: number;
  /** An image that has been unused for this long is removed regardless of disk usage. 0 disables this. */
  imageMaximumAgeMs: number;
  /** Ordered like `signals`, with each hard threshold before the soft one. */
  rules: EvictionRule[];
  /** One message for each invalid annotation. Invalid annotations are ignored. */
  warnings: string[];
}

type Thresholds = Partial<Record<Signal, Threshold>>;

export const diskPressureFraction = 0.1;

/** The defaults if eviction is disabled. Nothing frees disk space then, so the node reports pressure early. */
export const warningThresholds: Thresholds = {
  "memory.available": { amount: 100 * 2 ** 20 },
  "nodefs.available": { fraction: diskPressureFraction },
  "nodefs.inodesFree": { fraction: 0.05 },
  "pid.available": { amount: 1000 },
};

/** Capped at an absolute amount, because 10% of a large disk is too much free space to justify an eviction. */
const minFreeBytes = { fraction: diskPressureFraction, amount: 2 * 2 ** 30 };
const minFreeInodes = { fraction: 0.05, amount: 100_000 };
const evictionThresholds: Thresholds = {
  ...warningThresholds,
  "nodefs.available": minFreeBytes,
  "nodefs.inodesFree": minFreeInodes,
  "imagefs.available": minFreeBytes,
  "imagefs.inodesFree": minFreeInodes,
};

export function pressureSettings(
  settings: AgentSettings,
  annotations: Readonly<Record<string, string>> = {},
  isEvictionEnabled = false,
): PressureSettings {
  const warnings: string[] = [];
  const read = <T>(flag: string, parse: (text: string) => T, fallback: T): T => {
    const text = annotations[`trivet.dev/${flag}`];
    try {
      return text === undefined ? fallback : parse(text);
    } catch (error) {
      warnings.push(`Annotation trivet.dev/${flag} is ignored: ${errorMessage(error)}`);
      return fallback;
    }
  };
  const high = read("image-gc-high-threshold", parsePercent, settings.imageGCHighThresholdPercent);
  const low = read("image-gc-low-threshold", parsePercent, settings.imageGCLowThresholdPercent);
  const defaults = isEvictionEnabled ? evictionThresholds : warningThresholds;
  return {
    imageHighPercent: high,
    imageLowPercent: Math.min(low, high),
    imageMinimumAgeMs: settings.imageMinimumGCAge,
    imageMaximumAgeMs: read("image-maximum-gc-age", parseAge, settings.imageMaximumGCAge),
    rules: rulesOf(settings, defaults, read("eviction-hard", parseThresholdFlag, {})),
    warnings,
  };
}

/** As in upstream, setting any hard threshold drops all defaults, unless mergeDefaultEvictionSettings is true. */
export function hardThresholds(settings: AgentSettings, defaults: Thresholds): Thresholds {
  const keepsDefaults = settings.evictionHard === undefined || settings.mergeDefaultEvictionSettings;
  return { ...(keepsDefaults && defaults), ...thresholdsOf(settings.evictionHard) };
}

function rulesOf(settings: AgentSettings, defaults: Thresholds, annotated: Thresholds): EvictionRule[] {
  const hard = { ...hardThresholds(settings, defaults), ...annotated };
  const soft = thresholdsOf(settings.evictionSoft);
  const reclaims = thresholdsOf(settings.evictionMinimumReclaim);
  return signals.flatMap((signal) => {
    // The threshold for the host's memory also applies to allocatable memory.
    const source = signal === "allocatableMemory.available" && !hard[signal] ? "memory.available" : signal;
    const rule = (threshold: Threshold | undefined, graceMs: number): EvictionRule[] => {
      const minimumReclaim = reclaims[source] ?? { amount: 0 };
      const isDefault = threshold === defaults[source];
      return threshold ? [{ signal, threshold, minimumReclaim, graceMs, isDefault }] : [];
    };
    const graceMs = parseGoDurationMs(settings.evictionSoftGracePeriod[signal] ?? "0");
    return [...rule(hard[source], 0), ...rule(soft[signal], graceMs)];
  });
}

function parseAge(text: string): number {
  if (text.startsWith("-")) throw new RangeError(`${JSON.stringify(text)} is negative`);
  return parseGoDurationMs(text);
}

function thresholdsOf(texts: Readonly<Record<string, string>> = {}): Thresholds {
  return Object.fromEntries(Object.entries(texts).map(([signal, text]) => [signal, parseThreshold(text)]));
}

function parseThresholdFlag(text: string): Thresholds {
  const entries = text.split(",").map((entry) => {
    const [, signal = "", limit = ""] = /^([\w.]+)<([\d.].*)$/.exec(entry.trim()) ?? [];
    if (!signals.includes(signal as Signal))
      throw new RangeError(
        `${JSON.stringify(entry)} must have the form SIGNAL<AMOUNT, where SIGNAL is one of ${signals.join(", ")}`,
      );
    return [signal, limit] as const;
  });
  return thresholdsOf(Object.fromEntries(entries));
}
