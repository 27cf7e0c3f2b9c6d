/** Decides from samples of a pull's progress when to report it, and when it has stalled. */
import { formatMebibytes } from "#lib/async/progress.ts";
import type { PullProgress } from "./pull-lease.ts";

/** The interval doubles, because a pod may only record a burst of events and then one every five minutes. */
const reportInterval = { initialMs: 10_000, maxMs: 600_000 };

export class PullWatchdog {
  readonly #stallTimeoutMs: number;
  #previous: PullProgress | undefined;
  #advancedAtMs = 0;
  #reportAtMs = reportInterval.initialMs;

  constructor(stallTimeoutMs: number) {
    this.#stallTimeoutMs = stallTimeoutMs;
  }

  /** `progress` is undefined before the manifest has arrived. */
  observe(elapsedMs: number, progress: PullProgress | undefined): { isStalled: boolean; report?: string } {
    if (progress && isAdvancing(this.#previous, progress)) this.#advancedAtMs = elapsedMs;
    this.#previous = progress ?? this.#previous;
    const isStalled = elapsedMs - this.#advancedAtMs >= this.#stallTimeoutMs;
    if (elapsedMs < this.#reportAtMs) return { isStalled };
    this.#reportAtMs = elapsedMs + Math.min(elapsedMs + reportInterval.initialMs, reportInterval.maxMs);
    return { isStalled, report: describe(this.#previous) };
  }
}

function isAdvancing(previous: PullProgress | undefined, current: PullProgress): boolean {
  // Unpacking does not depend on the registry, and would only start over.
  if (current.phase === "unpacking" || current.receivedBytes !== previous?.receivedBytes) return true;
  // containerd 2 can queue a download behind those of other pulls.
  return current.phase === "waiting" && current.nodeBytes !== previous.nodeBytes;
}

function describe(progress: PullProgress | undefined): string {
  if (!progress) return "waiting for the registry";
  const { phase, receivedBytes, totalBytes } = progress;
  if (phase === "unpacking") return `unpacking ${formatMebibytes(totalBytes)}`;
  const percent = Math.floor((100 * receivedBytes) / totalBytes);
  return `${formatMebibytes(receivedBytes)} of ${formatMebibytes(totalBytes)} (${percent}%)`;
}
