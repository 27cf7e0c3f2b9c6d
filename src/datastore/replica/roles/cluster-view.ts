/**
 * Provides a read-only view of the datastore's members and health. It uses the local store, or the leader's last
 * periodic status report if this replica has no current data. On the leader, it builds that report. A member is a
 * voter, a standby (Raft learner) or a spare (without a copy of the data).
 */

import type { BackendStatus, MemberStatus } from "#lib/backend/backend.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import { LivenessTracker, offlineMs } from "./liveness-tracker.ts";
import type { ClusterState } from "../cluster-state.ts";
import { findDivergedSide } from "../damage/divergence.ts";
import { formatMemberId, parseMemberId } from "../member-id.ts";
import { Quota } from "../quota/quota.ts";
import type { Replica } from "../replica.ts";
import type { KnownMembers, ReplicaMemberStatus, ReplicaRole, ReplicaStatus, RoleTargets } from "../types.ts";
import type { LeaderReport } from "../peers/peer-messages.ts";
import { commitsWithout, failuresToQuorumLoss } from "./fault-tolerance.ts";
import { ReplicationMonitor } from "./replication-monitor.ts";

/** After three missed reports, the leader itself may be the node that has failed. */
const overdueMs = 1500;

export class ClusterView {
  readonly liveness = new LivenessTracker();
  readonly replication: ReplicationMonitor;
  readonly quota: Quota;
  /** When each member's offer to hold the virtual IP expires. Only the leader knows the offers of other members. */
  readonly virtualIpOfferExpiryMs = new Map<NodeId, number>();
  readonly #replica: Replica;
  readonly #seeds: ClusterState;
  readonly #targets: RoleTargets;
  #lastReport: { report: LeaderReport; receivedMs: number } | undefined;

  /** `seeds` is the cluster record that this node received when it joined. */
  constructor(replica: Replica, seeds: ClusterState, targets: RoleTargets) {
    this.#replica = replica;
    this.replication = new ReplicationMonitor(replica);
    this.quota = new Quota(replica);
    this.#seeds = seeds;
    this.#targets = targets;
  }

  /** Whether this replica has or is receiving a copy of the data. A spare has none and proxies its requests. */
  get replicates(): boolean {
    const own = formatMemberId(this.#replica.id);
    const fresh = this.#freshReport();
    const reported = fresh?.members.find((member) => member.id === own)?.role;
    if (
      reported === "spare" &&
      fresh !== undefined &&
      fresh.committedIndex >= this.#replica.store.position.index
    ) {
      return false;
    }
    const { voters, learners, votersOutgoing } = this.#replica.confState;
    return [...voters, ...learners, ...votersOutgoing].includes(this.#replica.id);
  }

  /** Returns the members that a spare can proxy requests to, starting with the leader. */
  proxyTargets(): NodeId[] {
    const cluster = this.#freshReport()?.cluster ?? this.cluster();
    const leader = this.#lastReport?.report.leader;
    const spares = new Set(
      this.#lastReport?.report.members.filter(({ role }) => role === "spare").map(({ id }) => id),
    );
    return cluster.members
      .filter(({ id }) => parseMemberId(id) !== this.#replica.id && !spares.has(id))
      .toSorted((a, b) => Number(b.id === leader) - Number(a.id === leader))
      .map(({ id }) => parseMemberId(id));
  }

  cluster(): ClusterState {
    const own = this.#replica.cluster;
    const reported = this.#lastReport?.report.cluster;
    if (reported !== undefined && (own === undefined || !this.replicates)) return reported;
    return own ?? this.#seeds;
  }

  /** Returns the member list to save in `replica.json`, in case the store is unreadable at the next start. */
  knownMembers(): KnownMembers {
    const cluster = this.cluster();
    const reported = this.#lastReport?.report;
    const { members } = cluster;
    if (cluster === this.#seeds) return { members, asOf: 0 };
    return {
      members,
      asOf: cluster === reported?.cluster ? reported.committedIndex : this.#replica.store.position.index,
    };
  }

  /** Stores the latest report from the leader. */
  setReport(report: LeaderReport): void {
    this.#lastReport = { report, receivedMs: this.#replica.ports.clock.monotonicMs() };
    this.quota.onReport(report);
  }

  status(): ReplicaStatus {
    const { store, log, writeProblem } = this.#replica;
    const { term, commitIndex, leader: raftLeader } = this.#replica.raftStatus;
    const report = this.#replica.leadership.leading ? this.ownReport() : this.#freshReport();
    const cluster = this.cluster();
    const isOutdated = report !== undefined && !this.#replica.leadership.leading && this.#isOutdated(report);
    const failures = Math.min(report?.failuresToQuorumLoss ?? -1, isOutdated ? 0 : Infinity);
    const leader = raftLeader === 0 ? report?.leader : formatMemberId(raftLeader);
    return {
      ready: leader !== undefined && report !== undefined && writeProblem === undefined,
      clusterId: cluster.clusterId,
      memberId: formatMemberId(this.#replica.id),
      leaderId: leader,
      term: Math.max(term, report?.term ?? 0),
      revision: this.replicates ? store.revision : (report?.revision ?? 0),
      compactRevision: store.compactRevision,
      appliedIndex: store.position.index,
      committedIndex: Math.max(commitIndex, report?.committedIndex ?? 0),
      databaseBytes: store.databaseBytes,
      logBytes: log.diskBytes,
      quota: this.quota.status(this.replicates),
      failuresToQuorumLoss: failures,
      highlyAvailable: failures >= 1,
      members: cluster.members.map((member) => {
        const assessment = report?.members.find((each) => each.id === member.id);
        const flushMs = this.#replica.latency.flushMsOf(parseMemberId(member.id));
        return {
          ...member,
          ...assessment,
          ...(flushMs > 0 && { flushMs }),
          ...(isOutdated && assessment?.role === "voter" && { mayFail: false }),
          role: assessment?.role ?? this.roleOf(parseMemberId(member.id)),
          online: assessment?.online ?? member.id === formatMemberId(this.#replica.id),
          lagEntries: assessment?.lagEntries ?? -1,
          isLeader: member.id === leader,
        };
      }),
      voterTarget: this.voterTarget(cluster),
      decisions: cluster.decisions,
      format: report?.format,
      writeProblem,
    };
  }

  backendStatus(): BackendStatus {
    const { ready, memberId, leaderId, term, revision, appliedIndex, committedIndex, ...rest } =
      this.status();
    const members: MemberStatus[] = rest.members.map(toMemberStatus);
    const { compactRevision, databaseBytes } = rest;
    return {
      ready,
      memberId,
      leaderId,
      term,
      revision,
      appliedIndex,
      committedIndex,
      compactRevision,
      databaseBytes,
      members,
    };
  }

  voterTarget(cluster: ClusterState): number {
    return cluster.voters ?? this.#targets.voters;
  }

  roleOf(id: NodeId): ReplicaRole {
    const { voters, learners, learnersNext, votersOutgoing } = this.#replica.confState;
    if (voters.includes(id)) return "voter";
    if (learners.includes(id) || learnersNext.includes(id)) return "standby";
    return votersOutgoing.includes(id) ? "voter" : "spare";
  }

  /** Builds the report that this replica sends as the leader. */
  ownReport(): LeaderReport {
    const now = this.#replica.ports.clock.monotonicMs();
    const { progress, term, commitIndex } = this.#replica.raftStatus;
    const last = this.#replica.log.lastIndex;
    const cluster = this.cluster();
    const { replication } = this;
    replication.sample();
    const evidence = replication.evidence();
    const comparison = replication.comparison();
    const isDecided = findDivergedSide(comparison, this.#replica.confState) === "differing";
    const stateMismatch = isDecided ? ("outvoted" as const) : ("undecided" as const);
    const members = cluster.members.map(({ id }) => {
      const node = parseMemberId(id);
      const own = node === this.#replica.id;
      const match = progress.get(node)?.match;
      const online = own || this.liveness.get(node, now).online;
      // A new leader does not know the progress of a member that has been offline since before the election.
      const unknown = match === undefined || (match === 0 && !online);
      return {
        id,
        role: this.roleOf(node),
        online,
        lagEntries: own ? 0 : unknown ? -1 : Math.max(last - match, 0),
        replicating: replication.isReplicating(node),
        mayFail: commitsWithout(evidence, [node]),
        problem: replication.problem(node),
        unreachable: this.#unreachableVoters(node),
        clockOffsetSeconds: replication.clockOffsetSeconds(node),
        ...(comparison.differing.includes(node) && { stateMismatch }),
        ...((this.virtualIpOfferExpiryMs.get(node) ?? 0) > now && { standsForApi: true }),
      };
    });
    // A single voter cannot lose its quorum. A disk fault is reported in the member's `problem` instead.
    const isAlone = evidence.voterSets.flat().length === 1;
    return {
      term,
      leader: formatMemberId(this.#replica.id),
      revision: this.#replica.store.revision,
      committedIndex: commitIndex,
      members,
      cluster,
      failuresToQuorumLoss: isAlone ? 0 : failuresToQuorumLoss(evidence),
      format: this.#replica.format,
      ...this.quota.reportFields,
    };
  }

  #unreachableVoters(from: NodeId): string[] | undefined {
    const isReplicatingVoter = (id: NodeId) =>
      this.roleOf(id) === "voter" && this.replication.isReplicating(id);
    if (!isReplicatingVoter(from)) return undefined;
    const names = this.cluster().members.flatMap(({ id, name }) => {
      const to = parseMemberId(id);
      return isReplicatingVoter(to) && !this.replication.canConnect(from, to) ? name : [];
    });
    return names.length === 0 ? undefined : names;
  }

  /** Whether the leader that sent the report may have failed since. */
  #isOutdated({ leader, term }: LeaderReport): boolean {
    const { ports, raftStatus } = this.#replica;
    return (
      ports.clock.monotonicMs() - (this.#lastReport?.receivedMs ?? -Infinity) > overdueMs ||
      term < raftStatus.term ||
      !ports.transport.isConnected(parseMemberId(leader))
    );
  }

  #freshReport(): LeaderReport | undefined {
    const latest = this.#lastReport;
    if (latest === undefined) return undefined;
    return this.#replica.ports.clock.monotonicMs() - latest.receivedMs < offlineMs
      ? latest.report
      : undefined;
  }
}

function toMemberStatus(member: ReplicaMemberStatus): MemberStatus {
  const { id, name, address, role, online, lagEntries, failureDomain, isLeader, apiAddress } = member;
  return { id, name, address, role, online, lagEntries, failureDomain, isLeader, apiAddress };
}
