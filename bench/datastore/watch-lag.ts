/**
 * Measures watch latency. A writer sends at a steady rate to one member, and watchers on another member record when
 * each event arrives. All times come from the host's monotonic clock, so they are comparable across processes.
 */
import { setTimeout as delay } from "node:timers/promises";
import { monotonicMs } from "#lab/processes.ts";
import type { Client } from "./client.ts";
import { percentile } from "./percentile.ts";

export interface WatchLoad {
  /** The prefix of all keys. Must be unique to the run. */
  prefix: string;
  /** When the first write is sent. The watches must be established by then. */
  startMs: number;
  watchers: number;
  writesPerSecond: number;
  durationMs: number;
  valueBytes: number;
  /** If true, every watcher sees every write. If false, the writes are divided evenly among the watchers. */
  shared: boolean;
}

/** Timestamps indexed by the write's sequence number. */
export interface PacedWrites {
  sentMs: Float64Array;
  respondedMs: Float64Array;
}

/** For each received event, the write's sequence number and the arrival time. */
export interface Observations {
  writes: Float64Array;
  seenMs: Float64Array;
}

export interface WatchLag {
  /** The achieved write rate. */
  writesPerSecond: number;
  /** The time from the write's response to the event. Negative if the event arrived first. */
  afterResponse: { p50Ms: number; p99Ms: number };
  /** The time from sending the write to the event. */
  afterSending: { p50Ms: number; p99Ms: number };
  /** Events still undelivered 10 s after the run. Any value but 0 indicates a problem. */
  missed: number;
}

const drainTimeoutMs = 10_000;

/** Sends writes on schedule, without waiting for earlier responses. */
export async function paceWrites(client: Client, load: WatchLoad): Promise<PacedWrites> {
  const { startMs, watchers, writesPerSecond, valueBytes, shared } = load;
  const count = writeCount(load);
  const sentMs = new Float64Array(count);
  const respondedMs = new Float64Array(count);
  const writes: Promise<void>[] = [];
  while (writes.length < count) {
    const due = Math.min(count, ((monotonicMs() - startMs) * writesPerSecond) / 1000);
    while (writes.length < due) {
      const index = writes.length;
      const value = new Uint8Array(valueBytes);
      new DataView(value.buffer).setUint32(0, index);
      const key = `${prefixOf(load, index % watchers)}${shared ? index % watchers : "key"}`;
      sentMs[index] = monotonicMs();
      const onResponse = () => void (respondedMs[index] = monotonicMs());
      writes.push(client.put(key, value).then(onResponse));
    }
    await delay(1);
  }
  await Promise.all(writes);
  return { sentMs, respondedMs };
}

/** Resolves once the watchers have received all events, or 10 s after the last write was due. */
export async function observe(client: Client, load: WatchLoad): Promise<Observations> {
  const expected = expectedEventCount(load);
  const writes = new Float64Array(expected);
  const seenMs = new Float64Array(expected);
  let seen = 0;
  const onValue = (value: Uint8Array) => {
    writes[seen] = new DataView(value.buffer, value.byteOffset).getUint32(0);
    seenMs[seen++] = monotonicMs();
  };
  const cancels = await Promise.all(
    Array.from({ length: load.watchers }, (_, watcher) => client.watch(prefixOf(load, watcher), onValue)),
  );
  if (monotonicMs() > load.startMs)
    throw new Error("the watches were not established before the first write");
  const deadlineMs = load.startMs + load.durationMs + drainTimeoutMs;
  while (seen < expected && monotonicMs() < deadlineMs) await delay(10);
  for (const cancel of cancels) cancel();
  return { writes: writes.subarray(0, seen), seenMs: seenMs.subarray(0, seen) };
}

export function lagOf(
  load: WatchLoad,
  { sentMs, respondedMs }: PacedWrites,
  observations: Observations,
): WatchLag {
  const since = (timesMs: Float64Array) => {
    const lagsMs = observations.seenMs.map(
      (atMs, index) => atMs - (timesMs[observations.writes[index] ?? NaN] ?? NaN),
    );
    return { p50Ms: percentile(lagsMs, 0.5), p99Ms: percentile(lagsMs, 0.99) };
  };
  const tookMs = (sentMs.at(-1) ?? NaN) - (sentMs[0] ?? NaN);
  return {
    writesPerSecond: ((sentMs.length - 1) / tookMs) * 1000,
    afterResponse: since(respondedMs),
    afterSending: since(sentMs),
    missed: expectedEventCount(load) - observations.seenMs.length,
  };
}

function prefixOf({ prefix, shared }: WatchLoad, watcher: number): string {
  return shared ? prefix : `${prefix}${watcher}/`;
}

function writeCount({ writesPerSecond, durationMs }: WatchLoad): number {
  return Math.floor((writesPerSecond * durationMs) / 1000);
}

function expectedEventCount(load: WatchLoad): number {
  return load.shared ? writeCount(load) * load.watchers : writeCount(load);
}
