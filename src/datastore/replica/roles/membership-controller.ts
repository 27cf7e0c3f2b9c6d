/**
 * Manages the datastore's membership on top of a `Replica` (this node's Raft member). The leader sends periodic
 * reports, adds and removes members, and executes role changes. The other members process its reports. `roles.ts` plans
 * the role changes, and `cluster-view.ts` holds the observed state. Consensus does not depend on this file. A standby
 * is a Raft learner, a spare has no copy of the data, and a witness is a tie-breaker node that runs only the datastore.
 */

import { StatusError } from "#lib/base/errors.ts";
import type { NodeId } from "#datastore/raft/types.ts";
import { corruptError } from "#datastore/store/corruption.ts";
import { offlineMs } from "./liveness-tracker.ts";
import { ClusterChanges } from "./cluster-changes.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { ClusterView } from "./cluster-view.ts";
import { DiscardLimiter, hasQuorumWithout } from "../damage/corruption-handler.ts";
import { findDivergedSide } from "../damage/divergence.ts";
import { noLeaderError } from "../errors.ts";
import { withDecision, withMember, withoutMember, withVoters } from "../cluster-state.ts";
import type { Frame } from "../peers/frames.ts";
import { encodeFrame } from "../peers/frames.ts";
import { commitsWithout } from "./fault-tolerance.ts";
import { PeriodicCompactor } from "./periodic-compactor.ts";
import { formatMemberId, newMemberId, parseMemberId } from "../member-id.ts";
import type { Reply } from "../ports.ts";
import type { Replica } from "../replica.ts";
import { bestStandby } from "./role-candidates.ts";
import type { RoleChange } from "./roles.ts";
import { planRemoval, planRoles, toConfChange } from "./roles.ts";
import type { JoinGrant, MemberRecord, ReplicaRole, RoleTargets } from "../types.ts";
import type { MemberHealth, NewMember, MemberUpdate } from "../peers/peer-messages.ts";
import type { RoleMember, RoleView } from "./role-view.ts";
import { encodeHealth, readHealth, readReport } from "../peers/peer-messages.ts";

const reportIntervalMs = 500;
/** Raft aborts a leadership transfer after an election timeout. */
const transferTimeoutMs = 1500;
const demotionTimeoutMs = 3000;
/** Within this time, a new leader has had contact with every live member. */
const newLeaderGraceMs = 4000;
const maxLagEntries = 1000;

/** If all copies differ, every leader is outnumbered. */
const outnumberedYieldIntervalMs = 60_000;

interface MembershipOptions {
  targets: RoleTargets;
  historyMs: number;
  /** Whether this replica has found corruption in its copy. */
  isCorrupt: () => boolean;
  onDiverged: (error: Error) => void;
}

export class MembershipController {
  readonly #replica: Replica;
  readonly #targets: RoleTargets;
  readonly #view: ClusterView;
  readonly #options: MembershipOptions;
  readonly #changes: ClusterChanges;
  readonly #compactor: PeriodicCompactor;
  #reportedMs = -Infinity;
  #changedMs: number;
  /** The term in which this replica leads, or 0 if it is not the leader. */
  #leaderTerm = 0;
  #leaderSinceMs = Infinity;
  #lastYieldMs = -Infinity;
  #lastOutnumberedMs = -Infinity;
  readonly #discardLimiter = new DiscardLimiter();

  constructor(replica: Replica, view: ClusterView, options: MembershipOptions) {
    this.#replica = replica;
    this.#view = view;
    this.#targets = options.targets;
    this.#options = options;
    this.#changes = new ClusterChanges(replica, () => view.cluster());
    this.#compactor = new PeriodicCompactor(replica, options.historyMs);
    this.#changedMs = replica.ports.clock.monotonicMs();
  }

  onTick(): void {
    const now = this.#replica.ports.clock.monotonicMs();
    this.#view.quota.tick();
    this.#trackLeadership(now);
    if (this.#leaderTerm === 0) return;
    this.#trackLiveness(now);
    this.#view.replication.sample();
    if (this.#yieldLeadershipIfUnfit(now)) return;
    this.#planRoles(now);
    if (now - this.#reportedMs < reportIntervalMs) return;
    this.#reportedMs = now;
    this.#sendReport();
    this.#compactor.tick(this.#view.quota.historyBudgetBytes);
    this.#yieldLeadershipIfOutnumbered(now);
  }

  onFrame(from: NodeId, frame: Frame, reply: Reply): void {
    const now = this.#replica.ports.clock.monotonicMs();
    const { virtualIpOfferExpiryMs: offerExpiryMs } = this.#view;
    if (frame.type === "alive" && frame.text !== "")
      offerExpiryMs.set(from, now + Math.min(Number(frame.text), offlineMs));
    if (frame.type === "alive" && frame.health !== undefined) {
      const health = readHealth(frame.health);
      this.#view.replication.setHealth(from, health);
      if (health.capacity !== undefined) this.#view.quota.setCapacity(formatMemberId(from), health.capacity);
    }
    if (frame.type !== "report") return;
    const report = readReport(frame.text);
    // A report replaces the peer list, so accept it only from the leader that it names.
    if (parseMemberId(report.leader) !== from) return;
    if (report.term < this.#replica.raftStatus.term && this.#view.replicates) return;
    this.#view.setReport(report);
    const untilMs = offerExpiryMs.get(this.#replica.id);
    const text = untilMs === undefined ? "" : (untilMs - now).toFixed(0);
    reply(encodeFrame({ type: "alive", text, health: encodeHealth(this.#health(report.cluster)) }));
    this.#replica.ports.transport.setPeers(
      report.cluster.members
        .map(({ id, address, name }) => ({ id: parseMemberId(id), address, name }))
        .filter((peer) => peer.id !== this.#replica.id),
    );
    const own = report.members.find(({ id }) => parseMemberId(id) === this.#replica.id);
    if (own?.stateMismatch === "outvoted")
      this.#options.onDiverged(
        corruptError("this member's state differs from that of a quorum of the voters"),
      );
  }

  /** Offers to hold the virtual IP for `durationMs`. Each response to a leader report carries the remaining time. */
  offerToHoldVirtualIp(durationMs: number): void {
    this.#view.virtualIpOfferExpiryMs.set(
      this.#replica.id,
      this.#replica.ports.clock.monotonicMs() + durationMs,
    );
    if (durationMs === 0) this.#reportedMs = -Infinity;
  }

  // The following methods run on the leader. `replica-node.ts` routes the calls here.

  async addMember(request: NewMember): Promise<JoinGrant> {
    const member: MemberRecord = {
      witness: false,
      ...request,
      id: request.id ?? newMemberId(this.#replica.ports.random),
    };
    await this.#changeCluster((cluster) => withMember(cluster, member));
    const { clusterId, members } = this.#view.cluster();
    return { clusterId, member, peers: members };
  }

  /** Replaces the member of a node that has discarded its data and rejoins with a new ID. Idempotent. */
  async replaceMember(oldId: string, member: MemberRecord): Promise<JoinGrant> {
    if (this.#view.cluster().members.some(({ id }) => id === member.id)) {
      const { clusterId, members } = this.#view.cluster();
      return { clusterId, member, peers: members };
    }
    // Also match by name: a node that loses its data again before it has recovered knows only its original ID.
    const former = this.#view
      .cluster()
      .members.filter(({ id, name }) => id === oldId || name === member.name);
    // Do not demote another voter to keep the count odd, because this node will vote again once it has caught up.
    for (const { id } of former) await this.#remove(id, () => [{ type: "remove", id }]);
    return this.addMember(member);
  }

  async updateMember(id: string, change: MemberUpdate): Promise<void> {
    await this.#changeCluster((cluster) => {
      const member = cluster.members.find((each) => each.id === id);
      if (member === undefined) throw new StatusError("NotFound", `member ${id} not found`);
      return withMember(cluster, { ...member, ...change, id });
    });
  }

  async removeMember(id: string): Promise<void> {
    await this.#remove(id, () => planRemoval(this.#roleView(), id));
  }

  /** Makes the checks of a removal, and changes nothing. */
  checkRemoval(id: string): void {
    if (parseMemberId(id) !== this.#replica.id)
      this.#checkedRemoval(id, () => planRemoval(this.#roleView(), id));
    else if (this.#replica.bestSuccessor() === undefined) this.#succeedingStandby({ isRemoval: true });
  }

  async #remove(id: string, plan: () => RoleChange["changes"]): Promise<void> {
    if (!this.#view.cluster().members.some((member) => member.id === id)) return;
    if (parseMemberId(id) === this.#replica.id)
      throw new StatusError("Conflict", "the leader cannot remove itself: transfer leadership first");
    await this.#changes.exclusively(async () => {
      await this.#changes.waitWhileJoint();
      const changes = this.#checkedRemoval(id, plan);
      if (changes.length > 0) {
        await this.#changes.configure(toConfChange(changes, parseMemberId));
        this.#changedMs = this.#replica.ports.clock.monotonicMs();
      }
      await this.#changes.writeCluster((cluster) => withoutMember(cluster, id));
    });
  }

  #checkedRemoval(id: string, plan: () => RoleChange["changes"]): RoleChange["changes"] {
    this.#view.replication.sample();
    const changes = this.#view.roleOf(parseMemberId(id)) === "spare" ? [] : plan();
    if (changes.length > 0 && !this.#keepsQuorum(changes))
      throw new StatusError(
        "ServiceUnavailable",
        'failed to remove the member: too few of the remaining voters are replicating to form a quorum; see "trivet status"',
      );
    return changes;
  }

  /**
   * Whether a corrupt member may discard its data now. Its new copy comes from the leader, which must therefore be above
   * suspicion. A new leader waits first, because it does not know which member the previous leader allowed to do so.
   */
  mayDiscardData(id: string): boolean {
    const { clock } = this.#replica.ports;
    const nowMs = clock.monotonicMs();
    if (!this.#replica.leadership.leading) throw noLeaderError();
    const comparison = this.#view.replication.comparison();
    const isDisputed =
      comparison.differing.some((each) => each !== parseMemberId(id)) &&
      findDivergedSide(comparison, this.#replica.confState) !== "differing";
    if (this.#options.isCorrupt() || isDisputed) return false;
    const { members } = this.#roleView();
    // A stand-in is not a member. Its node has already stopped voting, so it need not wait for its turn.
    if (!members.some((member) => member.id === id)) return hasQuorumWithout(id, members);
    return nowMs - this.#leaderSinceMs >= newLeaderGraceMs && this.#discardLimiter.allow(id, members, nowMs);
  }

  async setVoters(voters: number): Promise<void> {
    const { clock } = this.#replica.ports;
    await this.#changeCluster((cluster) => {
      if (this.#view.voterTarget(cluster) === voters) return cluster;
      return withDecision(withVoters(cluster, voters), {
        timeMs: clock.nowMs(),
        term: this.#replica.leadership.term,
        reason: "VotersSet",
        subjects: [],
        text: `the desired number of voters was set to ${voters}`,
      });
    });
  }

  /**
   * Transfers leadership to another voter. If this replica is the only voter, the best standby replaces it as the only
   * voter. A replica that is being removed also accepts a standby with recent outages, because it will not return. Throws
   * Conflict if no member can take over.
   */
  async handOver({ isRemoval = false } = {}): Promise<void> {
    if (this.#replica.bestSuccessor() !== undefined) return this.transferLeadership();
    const standby = this.#succeedingStandby({ isRemoval });
    const { ports, id } = this.#replica;
    await this.#changes.exclusively(async () => {
      const { name } = this.#view.cluster().members.find((member) => parseMemberId(member.id) === id) ?? {
        name: "",
      };
      // Two voters are more fragile than one, so the new leader's first decision demotes this replica.
      await this.#executeChange({
        changes: [{ type: "addVoter", id: standby.id }],
        reason: "HandedOver",
        subjects: [standby.name, name],
        text: `${standby.name} became the voter in place of ${name}, which is stopping or leaving`,
      });
      await this.transferLeadership(standby.id);
    });
    await this.#changes
      .until(() => !this.#replica.confState.voters.includes(id), demotionTimeoutMs)
      .catch(() => ports.logger.warn("timed out waiting for this node to be demoted to standby"));
  }

  #succeedingStandby({ isRemoval }: { isRemoval: boolean }): RoleMember {
    const { voters } = this.#replica.confState;
    const view = this.#roleView();
    const members = isRemoval ? view.members.map((each) => ({ ...each, outages: 0 })) : view.members;
    const standby =
      voters.length === 1 ? bestStandby({ ...view, members }, this.#withRole("voter")) : undefined;
    if (standby === undefined)
      throw new StatusError(
        "Conflict",
        "no other node is ready to take over: none is online and has a full copy",
      );
    return standby;
  }

  async transferLeadership(to?: string): Promise<void> {
    const target = to === undefined ? this.#replica.bestSuccessor() : parseMemberId(to);
    if (target === undefined)
      throw new StatusError("Conflict", "failed to transfer leadership: no other voter is available");
    if (target === this.#replica.id) return;
    if (!this.#replica.confState.voters.includes(target)) {
      throw new StatusError("Conflict", "failed to transfer leadership: the target is not a voter");
    }
    this.#replica.transferLeadership(target);
    await this.#changes.until(() => {
      const { leader } = this.#replica.raftStatus;
      return leader !== 0 && leader !== this.#replica.id;
    }, transferTimeoutMs);
  }

  #health({ members }: ClusterState): MemberHealth {
    const { id: own, ports, store, writeProblem } = this.#replica;
    const unreachable = members
      .map(({ id }) => parseMemberId(id))
      .filter((id) => id !== own && !ports.transport.isConnected(id));
    const { index } = store.position;
    const state = { index, checksum: store.stateChecksumAt(index) ?? 0 };
    const timeMs = Math.round(ports.clock.nowMs());
    return {
      unreachable,
      writeProblem,
      timeMs,
      state,
      capacity: this.#view.quota.ownCapacity,
      ...(this.#options.isCorrupt() && { isCorrupt: true }),
    };
  }

  /** Whether the cluster would commit writes with the voters that these changes leave. */
  #keepsQuorum(changes: RoleChange["changes"]): boolean {
    const voters = new Set(this.#replica.confState.voters);
    for (const { type, id } of changes) {
      if (type === "addVoter") voters.add(parseMemberId(id));
      else voters.delete(parseMemberId(id));
    }
    return commitsWithout({ ...this.#view.replication.evidence(), voterSets: [[...voters]] }, []);
  }

  #trackLeadership(now: number): void {
    const { leading, term } = this.#replica.leadership;
    const leaderTerm = leading ? term : 0;
    if (leaderTerm === this.#leaderTerm) return;
    this.#leaderTerm = leaderTerm;
    this.#compactor.reset();
    if (leaderTerm === 0) return;
    this.#view.liveness.reset(now);
    this.#leaderSinceMs = this.#changedMs = now;
  }

  #trackLiveness(now: number): void {
    const ids = this.#view.cluster().members.map(({ id }) => parseMemberId(id));
    for (const id of ids) this.#view.liveness.record(id, this.#replica.lastContactMs.get(id), now);
    this.#view.liveness.retain(new Set(ids));
  }

  /** Transfers leadership away from a witness or from a voter whose disk hangs. Returns whether a transfer started. */
  #yieldLeadershipIfUnfit(now: number): boolean {
    const own = formatMemberId(this.#replica.id);
    const { members } = this.#view.cluster();
    // A new leader's followers may flush before it does, so a short stall is not a fault.
    const timeoutMs = transferTimeoutMs + this.#replica.latency.commitMs;
    const isStalled = this.#view.replication.stalledMs(this.#replica.id) > timeoutMs;
    if (!isStalled && members.find(({ id }) => id === own)?.witness !== true) return false;
    const successor = this.#replica.bestSuccessor();
    if (successor === undefined || now - this.#lastYieldMs < timeoutMs) return false;
    const { name, witness } = members.find(({ id }) => parseMemberId(id) === successor) ?? { witness: true };
    if (witness && !isStalled) return false;
    this.#lastYieldMs = now;
    const reason = isStalled ? "this node fails to store writes" : "this node is a witness";
    this.#replica.ports.logger.info("transferring leadership", { to: name, reason });
    this.#replica.transferLeadership(successor);
    return true;
  }

  #yieldLeadershipIfOutnumbered(now: number): void {
    if (now - this.#lastOutnumberedMs < outnumberedYieldIntervalMs) return;
    if (findDivergedSide(this.#view.replication.comparison(), this.#replica.confState) !== "leader") return;
    this.#lastOutnumberedMs = now;
    const { logger } = this.#replica.ports;
    logger.error("most members' state differs from this leader's; transferring leadership");
    this.handOver().catch((error: unknown) =>
      logger.warn("failed to transfer leadership", { error: String(error) }),
    );
  }

  #planRoles(now: number): void {
    if (this.#changes.busy) return;
    const change = planRoles(this.#roleView());
    if (change === undefined || !this.#keepsQuorum(change.changes)) return;
    this.#changedMs = now;
    void this.#changes
      .exclusively(() => this.#executeChange(change))
      .catch((error: unknown) => {
        this.#replica.ports.logger.warn("failed to change member roles", { error: String(error) });
      });
  }

  async #executeChange(change: RoleChange): Promise<void> {
    const { clock, logger } = this.#replica.ports;
    const { reason, subjects, text } = change;
    logger.info("changing member roles", { reason, decision: text });
    await this.#changes.configure(toConfChange(change.changes, parseMemberId));
    this.#changedMs = clock.monotonicMs();
    const { term } = this.#replica.leadership;
    await this.#changes.writeCluster((cluster) =>
      withDecision(cluster, { timeMs: clock.nowMs(), term, reason, subjects, text }),
    );
  }

  #roleView(): RoleView {
    const now = this.#replica.ports.clock.monotonicMs();
    const { progress, commitIndex } = this.#replica.raftStatus;
    const { voters, votersOutgoing } = this.#replica.confState;
    const cluster = this.#view.cluster();
    const members = cluster.members.map((member) => {
      const id = parseMemberId(member.id);
      const isLeader = id === this.#replica.id;
      const match = progress.get(id)?.match ?? 0;
      const { silentMs, stableMs, outages } = this.#view.liveness.get(id, now);
      const { replication } = this.#view;
      const role = this.#view.roleOf(id);
      return {
        id: member.id,
        name: member.name,
        role,
        // A standby is not replaced for taking long to receive its copy.
        silentMs: isLeader ? 0 : Math.max(silentMs, role === "voter" ? replication.stalledMs(id) : 0),
        stableMs,
        outages: isLeader ? 0 : outages,
        caughtUp: replication.isReplicating(id) && (isLeader || match + maxLagEntries >= commitIndex),
        failureDomain: member.failureDomain,
        witness: member.witness,
        isLeader,
      };
    });
    return {
      members,
      targets: { ...this.#targets, voters: this.#view.voterTarget(cluster) },
      changing: votersOutgoing.length > 0 || voters.length === 0,
      sinceChangeMs: now - this.#changedMs,
    };
  }

  #withRole(role: ReplicaRole) {
    return this.#roleView().members.filter((member) => member.role === role);
  }

  #sendReport(): void {
    const report = this.#view.ownReport();
    this.#view.quota.onReport(report);
    const text = JSON.stringify(report);
    for (const member of this.#view.cluster().members) {
      const id = parseMemberId(member.id);
      if (id !== this.#replica.id) this.#replica.send(id, "raft", { type: "report", text });
    }
  }

  async #changeCluster(change: (cluster: ClusterState) => ClusterState): Promise<void> {
    await this.#changes.exclusively(async () => this.#changes.writeCluster(change));
    this.#reportedMs = -Infinity;
  }
}
