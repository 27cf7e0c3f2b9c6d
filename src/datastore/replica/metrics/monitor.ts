/**
 * Collects the metrics of a replica (a node's member of the Raft datastore) in its thread. It instruments the I/O
 * interfaces (ports) and the key-value API (backend), records the round-trip time to each peer, detects event loop
 * delays, and renders the metrics for Prometheus.
 */

import { performance } from "node:perf_hooks";
import type { Backend } from "#lib/backend/backend.ts";
import { formatExposition } from "#lib/base/exposition.ts";
import { defaultSlowRequests, measuredBackend } from "./measured-backend.ts";
import type { SlowRequestOptions } from "./measured-backend.ts";
import { measuredPorts } from "./measured-ports.ts";
import { formatMemberId } from "../member-id.ts";
import { ReplicaMeter } from "./meter.ts";
import { replicaFamilies } from "./metrics.ts";
import type { ReplicaPorts } from "../ports.ts";
import type { ReplicaNode } from "../replica-node.ts";

/** The thread counts as blocked if a tick is this late. */
const lateMs = 25;
const activeMs = 5000;
/** Counting keys scans an index, so the count is cached across scrapes. */
const keyCountTtlMs = 15_000;

export class ReplicaMonitor {
  readonly meter = new ReplicaMeter();
  readonly ports: ReplicaPorts;
  #node: ReplicaNode | undefined;
  #lastTickMs: number;
  #leader: { id: number; term: number } = { id: 0, term: 0 };
  #keyCount = { keys: 0, atMs: -Infinity };
  #stopped = false;

  /** The replica must be constructed with the instrumented `this.ports`. */
  constructor(ports: ReplicaPorts) {
    this.ports = measuredPorts(ports, this.meter);
    this.#lastTickMs = ports.clock.monotonicMs();
  }

  start(node: ReplicaNode): void {
    this.#node = node;
    node.onTick(() => this.#onTick());
    node.replica.latency.onRoundTrip = (peer, tookMs) =>
      this.meter.peer(formatMemberId(peer)).roundTripSeconds.observe(tookMs / 1000);
  }

  /** Returns the backend instrumented with metrics. */
  backend<B extends Backend>(backend: B, options: SlowRequestOptions = defaultSlowRequests): B {
    const { clock, logger } = this.ports;
    const isAlone = () => this.#node?.view.cluster().members.length === 1;
    return measuredBackend(backend, this.meter, clock, logger, { ...options, isAlone });
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Renders the metrics in the Prometheus text format. */
  text(): string {
    const node = this.#node;
    if (node === undefined || node.replica.stopped) return "";
    const { replica } = node;
    const nowMs = this.ports.clock.monotonicMs();
    const status = node.status();
    return formatExposition(
      replicaFamilies(this.meter, {
        status,
        isLeader: replica.leadership.leading,
        isLearner: replica.confState.learners.includes(replica.id),
        keys: this.#countKeys(nowMs),
        watchers: replica.hub.size,
        activePeers: [...replica.lastContactMs]
          .filter(([, atMs]) => nowMs - atMs < activeMs)
          .map(([id]) => formatMemberId(id)),
        scrub: replica.scrubber.progress,
        threadActiveSeconds: performance.eventLoopUtilization().active / 1000,
      }),
    );
  }

  #onTick(): void {
    const replica = this.#node?.replica;
    if (this.#stopped || replica === undefined || replica.stopped) return;
    const tickMs = replica.config.timing.tickMs;
    const { spans } = this.meter;
    const before = this.#lastTickMs;
    const now = (this.#lastTickMs = this.ports.clock.monotonicMs());
    this.meter.threadDelaySeconds.observe(Math.max(0, now - before - tickMs) / 1000);
    if (now - before > tickMs + lateMs) spans.add("thread", before + tickMs, now);
    const { leader: id, term } = replica.raftStatus;
    const leader = { id, term };
    if (leader.id === 0) spans.add("no leader", before, now);
    else if (leader.id !== this.#leader.id || leader.term !== this.#leader.term) {
      this.meter.leaderChanges++;
      this.#leader = leader;
    }
  }

  #countKeys(nowMs: number): number {
    if (nowMs - this.#keyCount.atMs > keyCountTtlMs) {
      const { store } = this.#node!.replica;
      this.#keyCount = { keys: store.read({ key: "\0", end: "\0", countOnly: true }).count, atMs: nowMs };
    }
    return this.#keyCount.keys;
  }
}
