/**
 * Tracks on the leader which datastore members are replicating. Receiving messages from a member is not enough, because
 * it may be unable to receive or to write. A member is replicating if it responds to the leader's Raft messages and has
 * flushed the entries that the leader had a few seconds ago.
 */

import type { NodeId } from "#datastore/raft/types.ts";
import type { Comparison } from "../damage/divergence.ts";
import type { MemberHealth } from "../peers/peer-messages.ts";
import type { Replica } from "../replica.ts";
import { offlineMs } from "./liveness-tracker.ts";
import type { QuorumEvidence } from "./fault-tolerance.ts";

/** Progress is sampled once per acknowledgement, so a member that always takes half of this time still counts. */
const maxLagMs = 5000;
/**
 * Beyond this offset, service account tokens are rejected. Message delays are shorter, because of the keepalive
 * timeout.
 */
const maxClockOffsetMs = 10_000;

interface Sample {
  /** The end of the log at `targetMs`, which the member has yet to reach. */
  targetIndex: number;
  targetMs: number;
  /** The member has everything that the leader had at this time. */
  currentAsOfMs: number;
  /** When the member was last replicating, or was first sampled. */
  healthyMs: number;
  problem: string | undefined;
}

export class ReplicationMonitor {
  readonly #replica: Replica;
  readonly #samples = new Map<NodeId, Sample>();
  readonly #health = new Map<NodeId, MemberHealth & { clockOffsetMs: number; agrees: boolean | undefined }>();
  #term = 0;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Leader only. The other methods describe the time of the last call. */
  sample(): void {
    const nowMs = this.#replica.ports.clock.monotonicMs();
    const { progress, term, commitIndex } = this.#replica.raftStatus;
    if (term !== this.#term) {
      this.#term = term;
      this.#samples.clear();
      this.#health.clear();
    }
    for (const id of this.#samples.keys()) if (!progress.has(id)) this.#samples.delete(id);
    const { lastAppendedIndex } = this.#replica;
    for (const [id, { match }] of progress) {
      const sample = this.#samples.get(id) ?? {
        targetIndex: commitIndex,
        targetMs: nowMs,
        currentAsOfMs: -Infinity,
        healthyMs: nowMs,
        problem: undefined,
      };
      this.#samples.set(id, sample);
      if (match >= sample.targetIndex) {
        sample.currentAsOfMs = match >= lastAppendedIndex ? nowMs : sample.targetMs;
        sample.targetIndex = lastAppendedIndex;
        sample.targetMs = nowMs;
      }
      sample.problem = this.#diagnose(id, sample, nowMs);
      if (sample.problem === undefined) sample.healthyMs = nowMs;
    }
  }

  /** Records the health that a member sent in reply to the leader's periodic status report. */
  setHealth(id: NodeId, health: MemberHealth): void {
    const { store, ports, agreedClock } = this.#replica;
    agreedClock.record(id, health.timeMs);
    const own = health.state && store.stateChecksumAt(health.state.index);
    const agrees = own === undefined ? undefined : own === health.state?.checksum;
    this.#health.set(id, { ...health, clockOffsetMs: health.timeMs - ports.clock.nowMs(), agrees });
  }

  /** Compares the state of the replicating members with the leader's, as far as their last reports allow. */
  comparison(): Comparison {
    const withResult = (agrees: boolean) =>
      [...this.#health].flatMap(([id, health]) =>
        health.agrees === agrees && this.isReplicating(id) ? id : [],
      );
    return { agreeing: [this.#replica.id, ...withResult(true)], differing: withResult(false) };
  }

  /** Whether the member replicates, and has found no corruption in its copy. */
  isFitToLead(id: NodeId): boolean {
    return this.isReplicating(id) && this.#health.get(id)?.isCorrupt !== true;
  }

  isReplicating(id: NodeId): boolean {
    return this.#samples.has(id) && this.problem(id) === undefined;
  }

  /** Why a voter or standby (Raft learner) does not replicate. */
  problem(id: NodeId): string | undefined {
    return this.#samples.get(id)?.problem;
  }

  /** For how long a voter or standby has not replicated. */
  stalledMs(id: NodeId): number {
    const sample = this.#samples.get(id);
    return sample?.problem === undefined ? 0 : this.#replica.ports.clock.monotonicMs() - sample.healthyMs;
  }

  canConnect(from: NodeId, to: NodeId): boolean {
    return this.#health.get(from)?.unreachable.includes(to) !== true;
  }

  /** How far the member's clock is ahead of the leader's; undefined if the difference is harmless or unknown. */
  clockOffsetSeconds(id: NodeId): number | undefined {
    const offsetMs = this.#health.get(id)?.clockOffsetMs ?? 0;
    return Math.abs(offsetMs) > maxClockOffsetMs ? Math.round(offsetMs / 1000) : undefined;
  }

  evidence(): QuorumEvidence {
    const { voters, votersOutgoing } = this.#replica.confState;
    return {
      leader: this.#replica.id,
      voterSets: votersOutgoing.length === 0 ? [voters] : [voters, votersOutgoing],
      replicating: [...this.#samples.keys()].filter((id) => this.isReplicating(id)),
      areConnected: (a, b) => this.canConnect(a, b) && this.canConnect(b, a),
    };
  }

  #diagnose(id: NodeId, { currentAsOfMs }: Sample, nowMs: number): string | undefined {
    const isSelf = id === this.#replica.id;
    if (!isSelf && nowMs - (this.#replica.respondedMs.get(id) ?? -Infinity) >= offlineMs)
      return "it does not respond to the leader; check its address and the firewall in both directions";
    const writeProblem = isSelf ? this.#replica.writeProblem : this.#health.get(id)?.writeProblem;
    const allowedLagMs = maxLagMs + 2 * this.#replica.latency.replicationMs(id);
    if (writeProblem !== undefined || nowMs - currentAsOfMs < allowedLagMs) return writeProblem;
    return "it has not stored the latest writes; if it does not catch up, check its disk and its log";
  }
}
