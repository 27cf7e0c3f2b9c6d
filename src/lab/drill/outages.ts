/** Computes the duration of a Service's outage after a simulated node failure, from individual connection attempts. */

export interface Attempt {
  /** The start time, relative to the fault. */
  atMs: number;
  answered: boolean;
}

/** A period in which some or all connections failed. It ends when the attempt after the last failure was due. */
export interface Span {
  fromMs: number;
  toMs: number;
  failed: number;
}

export interface Outage {
  /**
   * The time from the fault until connections stopped failing. It is 0 if none failed at first, and null if they still
   * fail.
   */
  outageMs: number | null;
  /** Failures after the Service had recovered. */
  later: Span[];
  connections: number;
  failed: number;
}

export const intervalMs = 100;
/**
 * A Service is healthy after this many consecutive successes. One is not enough, because it may have missed the dead
 * endpoint by chance.
 */
const successThreshold = 50;

/** `attempts` lists the attempts since the fault, in order of start time. */
export function outageOf(attempts: readonly Attempt[]): Outage {
  // Failures before the first run of successes are attributed to the fault.
  const first: Span = { fromMs: 0, toMs: 0, failed: 0 };
  const later: Span[] = [];
  let successes = 0;
  for (const { atMs, answered } of attempts) {
    if (answered) {
      successes++;
      continue;
    }
    if (successes >= successThreshold) later.push({ fromMs: atMs, toMs: atMs, failed: 0 });
    const span = later.at(-1) ?? first;
    span.toMs = atMs + intervalMs;
    span.failed++;
    successes = 0;
  }
  const failed = countFailed(attempts);
  const outageMs = failed === 0 || isHealthy(attempts) ? first.toMs : null;
  return { outageMs, later, connections: attempts.length, failed };
}

export function countFailed(attempts: readonly Attempt[]): number {
  return attempts.filter(({ answered }) => !answered).length;
}

export function isHealthy(attempts: readonly Attempt[], threshold = successThreshold): boolean {
  return attempts.length >= threshold && countFailed(attempts.slice(-threshold)) === 0;
}

/**
 * Reports whether the measurement is complete. A Service that recovers just before the deadline gets extra time to
 * confirm it. So does one that was healthy and fails briefly at the deadline.
 */
export function isMeasurementComplete(attempts: readonly Attempt[], deadlineMs: number): boolean {
  if (isHealthy(attempts)) return true;
  const wasHealthy = outageOf(attempts).later.length > 0;
  const limitMs = deadlineMs + (wasHealthy ? 2 * successThreshold * intervalMs : 0);
  return attempts.some(({ atMs, answered }) => !answered && atMs >= limitMs);
}
