/** Writes continuously through failures, and computes the gaps that a fault causes in acknowledged writes. */
import { setTimeout as delay } from "node:timers/promises";
import { monotonicMs } from "#lab/processes.ts";
import { resolvesWithin } from "#lib/async/wait.ts";
import type { WriteClient } from "./client.ts";

export interface SteadyWrites {
  writers: number;
  durationMs: number;
  /** How long a writer waits for a response before it sends the next write. Unlimited if undefined. */
  requestTimeoutMs: number | undefined;
}

export interface Acknowledged {
  key: string;
  /** Both times are on the host's monotonic clock. */
  startedMs: number;
  endedMs: number;
}

/** The prefix is reserved for these writers. Each write uses a new key. */
export const steadyPrefix = "/steady/";
const writeIntervalMs = 2;

/** Resolves after `durationMs` with the acknowledged writes, in order of acknowledgement. */
export async function steadyWrites(client: WriteClient, settings: SteadyWrites): Promise<Acknowledged[]> {
  const acknowledged: Acknowledged[] = [];
  const value = new Uint8Array(100);
  const endMs = monotonicMs() + settings.durationMs;
  let isStopped = false;
  async function put(key: string): Promise<boolean> {
    const written = client.put(key, value);
    if (settings.requestTimeoutMs !== undefined) return resolvesWithin(written, settings.requestTimeoutMs);
    await written;
    return true;
  }
  async function write(writer: number): Promise<void> {
    while (!isStopped) {
      const startedMs = monotonicMs();
      const key = `${steadyPrefix}${process.pid}-${writer}-${startedMs}`;
      try {
        const isAcknowledged = await put(key);
        const endedMs = monotonicMs();
        if (isAcknowledged && endedMs <= endMs) acknowledged.push({ key, startedMs, endedMs });
      } catch {
        // The write was rejected or its outcome is unknown, so it need not be verified.
      }
      await delay(writeIntervalMs);
    }
  }
  for (let writer = 0; writer < settings.writers; writer++) void write(writer);
  await delay(settings.durationMs);
  isStopped = true;
  return acknowledged;
}

/**
 * Returns the time from the fault to the next acknowledgement. In-flight writes that complete within 100 ms are
 * ignored, because messages that the failed member had already sent can complete them.
 */
export function pauseAfter(writes: Acknowledged[], faultMs: number): number {
  const next = writes.find(({ startedMs, endedMs }) => startedMs > faultMs || endedMs > faultMs + 100);
  return next === undefined ? Infinity : next.endedMs - faultMs;
}

/** Returns the longest interval without an acknowledgement between `fromMs` and `toMs`. */
export function longestGap(writes: Acknowledged[], fromMs: number, toMs: number): number {
  const acknowledgedMs = writes.map(({ endedMs }) => endedMs).filter((atMs) => atMs > fromMs && atMs < toMs);
  const timesMs = [fromMs, ...acknowledgedMs, toMs];
  return Math.max(...timesMs.slice(1).map((atMs, index) => atMs - (timesMs[index] ?? atMs)));
}
