/**
 * Measures how slow the members' disks and links are, so that timeouts can adapt. Each member times its own flushes,
 * and probes the others for their flush time and the round-trip time. Only liveness depends on these estimates.
 */

import type { Clock } from "#lib/base/ports.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import type { PeerRpc } from "./peers/peer-rpc.ts";
import { readProbeResponse } from "./peers/peer-messages.ts";

interface LatencyOptions {
  id: NodeId;
  clock: Clock;
  call: PeerRpc["call"];
  isConnected(id: NodeId): boolean;
  voters(): readonly NodeId[];
}

interface PeerLatency {
  flushMs: number;
  roundTripMs: number;
}

const probeIntervalMs = 5000;
const probeTimeoutMs = 4000;
const slowRoundTripMs = 100;
const flushSamples = 5;
/** Flush times are rounded down to this, so that the status of a fast member does not change with each flush. */
const flushResolutionMs = 50;
/** Timeouts adapt no further, so that a member whose disk is failing is still replaced. */
const limits: PeerLatency = { flushMs: 2500, roundTripMs: 1000 };

export class LatencyTracker {
  onRoundTrip: ((peer: NodeId, tookMs: number) => void) | undefined;
  readonly #options: LatencyOptions;
  /** The durations of the latest local flushes, oldest first. */
  readonly #flushesMs = Array<number>(flushSamples).fill(0);
  /** The peers that responded to their last probe. */
  readonly #peers = new Map<NodeId, PeerLatency>();
  readonly #nextProbeMs = new Map<NodeId, number>();

  constructor(options: LatencyOptions) {
    this.#options = options;
  }

  /** The round-trip time to the most distant voter. */
  get roundTripMs(): number {
    return this.#slowest("roundTripMs", 0);
  }

  /** The flush time of the slowest voter. The last local flush counts too, because a median lags behind a change. */
  get flushMs(): number {
    return this.#slowest("flushMs", Math.max(this.flushMsOf(this.#options.id), this.#flushesMs.at(-1) ?? 0));
  }

  /** How long a commit can take. An entry waits for the flush in progress, and then for its own. */
  get commitMs(): number {
    return 2 * this.flushMs + this.roundTripMs;
  }

  /** Like `commitMs`, until this member has stored the entry too. A standby can be slower than every voter. */
  replicationMs(id: NodeId): number {
    return Math.max(this.commitMs, 2 * Math.min(this.flushMsOf(id), limits.flushMs));
  }

  /** The median of a member's latest flushes, or 0 if it is negligible or unknown. */
  flushMsOf(id: NodeId): number {
    if (id !== this.#options.id) return this.#peers.get(id)?.flushMs ?? 0;
    return this.#flushesMs.toSorted((a, b) => a - b)[flushSamples >> 1] ?? 0;
  }

  /** Starts timing a local flush. Returns a function to call when it has finished. */
  timeFlush(): () => void {
    const { clock } = this.#options;
    const startedMs = clock.monotonicMs();
    return () => {
      const tookMs = clock.monotonicMs() - startedMs;
      this.#flushesMs.shift();
      this.#flushesMs.push(Math.floor(tookMs / flushResolutionMs) * flushResolutionMs);
    };
  }

  serveProbe(): Uint8Array {
    return Buffer.from(JSON.stringify({ flushMs: this.flushMsOf(this.#options.id) }));
  }

  /** Sends the probes that are due. A member is probed as soon as it connects, because an election may follow. */
  tick(members: readonly NodeId[]): void {
    const nowMs = this.#options.clock.monotonicMs();
    const connected = members.filter((id) => this.#options.isConnected(id));
    for (const byPeer of [this.#peers, this.#nextProbeMs])
      for (const id of byPeer.keys()) if (!connected.includes(id)) byPeer.delete(id);
    for (const id of connected) {
      if (nowMs < (this.#nextProbeMs.get(id) ?? -Infinity)) continue;
      this.#nextProbeMs.set(id, nowMs + probeIntervalMs);
      this.#measure(id).catch(() => this.#peers.delete(id));
    }
  }

  async #measure(id: NodeId): Promise<void> {
    const { roundTripMs } = await this.#probe(id);
    // Verify a slow response immediately, because a brief pause of either process looks the same.
    if (roundTripMs > slowRoundTripMs) await this.#probe(id);
  }

  async #probe(id: NodeId): Promise<PeerLatency> {
    const { clock, call } = this.#options;
    const startedMs = clock.monotonicMs();
    const body = await call(id, "probe", new Uint8Array(0), probeTimeoutMs);
    const latency = {
      roundTripMs: clock.monotonicMs() - startedMs,
      flushMs: readProbeResponse(body).flushMs,
    };
    this.#peers.set(id, latency);
    this.onRoundTrip?.(id, latency.roundTripMs);
    return latency;
  }

  #slowest(field: keyof PeerLatency, ownMs: number): number {
    const votersMs = this.#options.voters().map((id) => this.#peers.get(id)?.[field] ?? 0);
    return Math.min(Math.max(ownMs, ...votersMs), limits[field]);
  }
}
