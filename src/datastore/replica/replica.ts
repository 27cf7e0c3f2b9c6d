/**
 * A replica is one node's member of the built-in datastore, comparable to an etcd member. It connects the Raft core to
 * the log, the store and the peers. Every event (a tick, a frame from a peer, a finished flush, a proposal) updates
 * Raft and schedules the Raft loop, which processes Raft's output.
 *
 * The replica guarantees the ordering: an entry is durable before it is acknowledged and applied before its client gets
 * a response, and state changes happen one at a time. All I/O goes through `ReplicaPorts`, so the simulator runs the
 * same code.
 */

import { assert } from "#lib/base/assert.ts";
import type {
  Leadership,
  RangeRequest,
  RangeResult,
  Transaction,
  TransactionResult,
  Watch,
  WatchRequest,
  WatchSink,
} from "#lib/backend/backend.ts";
import { StatusError, toError } from "#lib/base/errors.ts";
import type { Timer } from "#lib/base/ports.ts";
import { validateTransaction } from "#lib/backend/transaction.ts";
import { WatchHub } from "#lib/backend/watch-hub.ts";
import { Raft } from "#datastore/raft/raft.ts";
import type { ConfChange, ConfState, NodeId, RaftStatus } from "#datastore/raft/types.ts";
import { ProposalDroppedError } from "#datastore/raft/types.ts";
import type { Command } from "#datastore/store/command.ts";
import { asCorruption, corruptError } from "#datastore/store/corruption.ts";
import type { Applied, Store } from "#datastore/store/store.ts";
import { AgreedClock } from "./agreed-clock.ts";
import type { ApplyOutcome } from "./applier.ts";
import { Applier } from "./applier.ts";
import { PeerRpc } from "./peers/peer-rpc.ts";
import type { ClusterState } from "./cluster-state.ts";
import { diskFullError, stoppedError } from "./errors.ts";
import { FormatUpgrader } from "./roles/format-upgrader.ts";
import type { Frame } from "./peers/frames.ts";
import { encodeFrame } from "./peers/frames.ts";
import { Housekeeping } from "./housekeeping.ts";
import { LatencyTracker } from "./latency.ts";
import { bestSuccessor, LeadershipFeed } from "./leadership-feed.ts";
import { ReplicaLog } from "./log/log.ts";
import { formatMemberId, parseMemberId } from "./member-id.ts";
import { FrameDispatcher } from "./peers/frame-dispatcher.ts";
import type { ReplicaPorts } from "./ports.ts";
import { Proposals, withCorrectedTime } from "./proposals.ts";
import { RaftLoop } from "./raft-loop.ts";
import { ReadPacer } from "./read-pacer.ts";
import { LinearizableReads } from "./linearizable-reads.ts";
import type { ReplicaConfig, ReplicaHooks } from "./replica-config.ts";
import { raftLimits } from "./replica-config.ts";
import { ReplicaState } from "./replica-state.ts";
import { RollbackGuard } from "./damage/rollback-guard.ts";
import { TailGuard } from "./damage/tail-guard.ts";
import { Scrubber } from "./damage/scrubber.ts";
import { SnapshotReceiver, SnapshotSender } from "./snapshot-transfer.ts";

export class Replica {
  readonly id: NodeId;
  readonly config: ReplicaConfig;
  readonly ports: ReplicaPorts;
  readonly rpc: PeerRpc;
  readonly latency: LatencyTracker;
  readonly agreedClock: AgreedClock;
  readonly proposals: Proposals;
  readonly reads: LinearizableReads;
  readonly hub: WatchHub;
  /** Invariant: the log contains every applied entry that is not yet durable in the store. */
  readonly log: ReplicaLog;
  readonly scrubber: Scrubber;
  readonly #hooks: ReplicaHooks;
  /** Invariant: durable index <= applied index <= Raft's commit index. */
  readonly #state: ReplicaState;
  readonly #node: Raft;
  readonly #applier: Applier;
  readonly #loop: RaftLoop;
  readonly #frames: FrameDispatcher;
  readonly #readPacer: ReadPacer;
  readonly #tailGuard: TailGuard;
  readonly #housekeeping: Housekeeping;
  readonly #formatUpgrader: FormatUpgrader;
  readonly #snapshotSender: SnapshotSender;
  readonly #snapshotReceiver: SnapshotReceiver;
  /** Invariant: `leading` is true only after this leader has applied an entry of its term, and so all earlier entries. */
  readonly #leadership = new LeadershipFeed();
  #watchCatchUpScheduled = false;
  #timer: Timer | undefined;
  /** Once true, it stays true. A restart creates a new Replica. */
  #stopped = false;
  #diskFull = false;
  #loggedLeader: NodeId = 0;

  /** Opens the log and the store. Throws FatalError if they are corrupt or do not match. */
  constructor(config: ReplicaConfig, ports: ReplicaPorts, hooks: ReplicaHooks) {
    this.config = config;
    this.ports = ports;
    this.#hooks = hooks;
    this.id = parseMemberId(config.memberId);
    const { clock, random, transport, logger } = ports;
    this.#state = new ReplicaState(ports.state, config.formats, {
      onReleased: () => this.#loop.schedule(),
      retryLater: (retry) => void clock.setTimer(1000, retry),
      onCorruption: (error) => hooks.onCorruption(error),
      onFatal: (error) => this.#fail(error),
    });
    this.latency = this.#createLatencyTracker();
    this.log = this.#openLog();
    const incarnation = Buffer.from(random.bytes(6)).readUIntBE(0, 6);
    this.#node = this.#createRaft();
    this.rpc = new PeerRpc(clock, transport, {
      ...hooks.handlers,
      probe: () => this.latency.serveProbe(),
      logEnd: () => this.#tailGuard.serve(),
      formats: () => this.#formatUpgrader.serve(),
      chunk: (from, body) => this.#snapshotSender.chunk(from, body),
      snapshotFailed: (from, token) => {
        // A receiver that names the snapshot has no space for it. It gets another when its transfer has timed out.
        if (token.length > 0) this.#snapshotSender.release(from, Buffer.from(token).toString());
        else this.#node.onSnapshotFailed(from);
        return new Uint8Array(0);
      },
    });
    this.agreedClock = new AgreedClock(clock);
    this.proposals = new Proposals(clock, this.#route(), incarnation);
    this.reads = new LinearizableReads(
      clock,
      `${config.memberId}-${incarnation.toString(16)}`,
      () => this.#node.member.leader !== 0,
      (context) => {
        this.#node.readIndex(context);
        this.#loop.schedule();
      },
    );
    this.#readPacer = new ReadPacer(clock);
    this.#snapshotSender = new SnapshotSender(clock, random, config.snapshotChunkBytes);
    this.#snapshotReceiver = new SnapshotReceiver(clock, this.rpc, ports.state, logger);
    this.hub = new WatchHub(this.#state.history(), () => this.#scheduleWatchCatchUp());
    this.#applier = new Applier(this.#state, clock, {
      applyConfChange: (change) => this.#node.applyConfChange(change),
      onApplied: (outcomes) => this.#publish(outcomes),
      onMembershipChange: () => this.#onMembershipChange(),
      onDone: () => {
        this.#node.onApplied();
        this.#loop.schedule();
      },
      onFull: () => this.#yieldLeadership(),
      onRetry: () => this.#loop.schedule(),
    });
    this.#loop = this.#createRaftLoop();
    this.#tailGuard = this.#createTailGuard();
    this.#frames = this.#createFrameDispatcher();
    this.#formatUpgrader = new FormatUpgrader({
      id: this.id,
      formats: config.formats,
      isHeld: () => config.holdsFormat?.() === true,
      clock,
      logger,
      calls: this.rpc,
      state: this.#state,
      isLeading: () => this.leadership.leading,
      upgrade: async (format) => {
        await this.propose({ type: "note", timeMs: clock.nowMs(), name: "format", value: String(format) });
      },
    });
    this.#housekeeping = new Housekeeping({
      node: this.#node,
      state: this.#state,
      log: this.log,
      sender: this.#snapshotSender,
      keptLogBytes: config.keptLogBytes,
    });
    this.scrubber = this.#createScrubber();
  }

  /** Closes the store if the log cannot be used with it. */
  #openLog(): ReplicaLog {
    const { clock, disk, logger } = this.ports;
    let log: ReplicaLog | undefined;
    try {
      log = new ReplicaLog({
        disk,
        logger,
        segmentBytes: this.config.segmentBytes,
        formats: this.config.formats,
        onFatal: (error) => this.#fail(error),
        timeFlush: () => this.latency.timeFlush(),
        onFull: (full) => this.#onDiskFull(full),
        retryLater: (retry) => void clock.setTimer(1000, retry),
      });
      if (this.config.hasLog === true && log.isEmpty) throw corruptError("the Raft log is missing or empty");
      log.setFormat(this.#state.format);
      this.#state.reconcile(log);
      return log;
    } catch (error) {
      log?.close();
      this.store.close();
      throw error;
    }
  }

  #createTailGuard(): TailGuard {
    const { clock, logger } = this.ports;
    const peers = () => {
      const members = this.cluster?.members.map(({ id }) => parseMemberId(id)) ?? [];
      // The member list may be out of date.
      return [...new Set([...members, ...this.lastContactMs.keys()])].filter((id) => id !== this.id);
    };
    return new TailGuard({ clock, logger, node: this.#node, log: this.log, rpc: this.rpc, peers });
  }

  #createRaft(): Raft {
    const { random, logger } = this.ports;
    return new Raft({
      id: this.id,
      electionTicks: this.config.timing.electionTicks,
      heartbeatTicks: this.config.timing.heartbeatTicks,
      limits: raftLimits,
      storedLog: this.log,
      recovered: {
        hardState: this.#state.hardState(this.log),
        appliedIndex: this.store.position.index,
        confState: this.confState,
      },
      takeSnapshot: () => this.#snapshotSender.take(this.store),
      randomInteger: (bound) => random.integer(bound),
      trace: (line) => logger.debug(line),
    });
  }

  #createLatencyTracker(): LatencyTracker {
    const { clock, transport } = this.ports;
    return new LatencyTracker({
      id: this.id,
      clock,
      call: (...request) => this.rpc.call(...request),
      isConnected: (id) => transport.isConnected(id),
      voters: () => this.confState.voters,
    });
  }

  #createRaftLoop(): RaftLoop {
    const { clock } = this.ports;
    return new RaftLoop({
      clock,
      node: this.#node,
      log: this.log,
      applier: this.#applier,
      send: (to, messages) => this.send(to, "raft", { type: "raft", messages }),
      onBegin: () => this.reads.startRound(),
      onReads: (reads) => {
        for (const { context, index } of reads)
          this.reads.onReadState(context, index, this.store.position.index);
      },
      onLeaderChange: () => {
        this.#logLeaderChange();
        this.#updateLeadership();
        this.proposals.onLeaderChange();
        this.#hooks.onChange();
      },
      onSnapshot: (token) => this.#installSnapshot(token),
      onError: (error) => this.#fail(error),
    });
  }

  #createFrameDispatcher(): FrameDispatcher {
    const { clock, logger } = this.ports;
    return new FrameDispatcher({
      id: this.id,
      clock,
      logger,
      node: this.#node,
      state: this.#state,
      calls: this.rpc,
      proposals: this.proposals,
      snapshots: this.#snapshotReceiver,
      rollbackGuard: new RollbackGuard(clock),
      tailGuard: this.#tailGuard,
      propose: (from, data) => this.#proposeForwarded(from, data),
      onOther: (from, frame, reply) => this.#hooks.onFrame(from, frame, reply),
      scheduleRaftLoop: () => this.#loop.schedule(),
      onError: (error) => this.#fail(error),
    });
  }

  #createScrubber(): Scrubber {
    const { clock, disk, logger } = this.ports;
    return new Scrubber({
      clock,
      disk,
      state: this.#state,
      log: this.log,
      onCorruptRow: (error) => this.#hooks.onCorruption(error),
      onCorruptSegment: ({ name, lastIndex }) => {
        logger.error("Raft log segment is corrupt; it will be discarded once its entries are applied", {
          name,
        });
        this.#housekeeping.discardLogUpTo(lastIndex);
      },
    });
  }

  start(): void {
    this.ports.logger.info("starting datastore member", {
      member: this.config.memberId,
      term: this.#node.member.term,
      appliedIndex: this.store.position.index,
      lastIndex: this.log.lastIndex,
    });
    this.ports.transport.start({
      onFrame: (from, frame, reply) => this.#frames.receive(from, frame, reply),
      onUnreachable: (peer) => this.#onUnreachable(peer),
    });
    this.#state.checkpoint("now");
    this.#updatePeers();
    this.#scheduleTick();
    // The only voter does not need to wait for an election timeout, because no other member can be the leader.
    const { voters, votersOutgoing } = this.confState;
    if (voters.length === 1 && voters[0] === this.id && votersOutgoing.length === 0) this.#node.campaign();
    this.#loop.start();
  }

  get store(): Store {
    return this.#state.store;
  }

  /** The storage and wire format version that the cluster currently uses. */
  get format(): number {
    return this.#state.format;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** The Raft configuration as of the applied index. */
  get confState(): ConfState {
    return this.#state.confState;
  }

  /** The replicated member list. On a joining replica, it is undefined until the first snapshot is installed. */
  get cluster(): ClusterState | undefined {
    return this.#state.cluster;
  }

  /** When the last frame from each member arrived, on the monotonic clock. */
  get lastContactMs(): Map<NodeId, number> {
    return this.#frames.lastContactMs;
  }

  /** When each member last accepted a message that this replica sent as leader, on the monotonic clock. */
  get respondedMs(): ReadonlyMap<NodeId, number> {
    return this.#frames.respondedMs;
  }

  /** The end of the log, including entries that are not flushed yet. */
  get lastAppendedIndex(): number {
    return this.#node.member.log.lastIndex;
  }

  get raftStatus(): RaftStatus {
    return this.#node.status();
  }

  get leadership(): Leadership {
    return this.#leadership.current;
  }

  /** Why this replica cannot write, or undefined if it can. */
  get writeProblem(): string | undefined {
    const isFull =
      this.#diskFull || this.#applier.full || this.#snapshotReceiver.lacksSpace(this.store.position.index);
    return isFull ? diskFullError().message : undefined;
  }

  /** Resolves when the transaction is durable on a quorum and applied locally. */
  async transact(transaction: Transaction): Promise<TransactionResult> {
    validateTransaction(transaction);
    const applied = await this.propose({ type: "transact", timeMs: this.ports.clock.nowMs(), transaction });
    assert(applied.result !== undefined, "an applied transaction must have a result");
    return applied.result;
  }

  async compact(revision: number): Promise<void> {
    await this.propose({ type: "compact", timeMs: this.ports.clock.nowMs(), revision });
  }

  /** If `leaderTerm` is set, this replica must be the leader of that term. See `Proposals.propose`. */
  async propose(command: Command, leaderTerm?: number): Promise<Applied> {
    if (this.#stopped) throw stoppedError();
    if (this.writeProblem !== undefined && this.#node.role === "leader") throw diskFullError();
    const promise = this.proposals.propose(command, this.config.timeoutMs, leaderTerm);
    this.#loop.schedule();
    const applied = await promise;
    if (applied.error !== undefined) throw applied.error;
    return applied;
  }

  async range(request: RangeRequest): Promise<RangeResult> {
    validateTransaction({ compare: [], success: [{ type: "range", request }], failure: [] });
    if (request.serializable !== true) await this.readBarrier();
    while (this.#readPacer.pause !== undefined) await this.#readPacer.pause;
    if (this.#stopped) throw stoppedError();
    const result = this.store.read(request);
    this.#readPacer.record(result);
    return result;
  }

  async readRevision(): Promise<number> {
    await this.readBarrier();
    return this.store.revision;
  }

  /** Resolves when every write that was acknowledged before the call is applied locally. */
  async readBarrier(): Promise<void> {
    if (this.#stopped) throw stoppedError();
    const promise = this.reads.read(this.config.timeoutMs);
    this.#loop.schedule();
    try {
      await promise;
    } catch (error) {
      // A replica that cannot store the leader's entries times out like one that has no leader.
      throw this.#stopped || this.writeProblem === undefined ? error : diskFullError();
    }
  }

  watch(request: WatchRequest, sink: WatchSink): Watch {
    if (this.#stopped) throw stoppedError();
    return this.hub.watch(request, sink);
  }

  onLeadership(callback: (leadership: Leadership) => void): () => void {
    return this.#leadership.watch(callback);
  }

  /** Leader only. Throws ProposalDroppedError if Raft drops the change. Poll `confState` to see it take effect. */
  proposeConfChange(change: ConfChange): void {
    this.#node.proposeConfChange(change);
    this.#loop.schedule();
  }

  transferLeadership(to: NodeId): void {
    this.#node.transferLeadership(to);
    this.#loop.schedule();
  }

  /** Frees memory that only helps under load. */
  releaseCaches(): void {
    if (this.#stopped) return;
    this.log.releaseCaches();
    this.store.releaseCaches();
  }

  /** Stops immediately, without transferring leadership. No callback runs afterwards. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#timer?.cancel();
    this.proposals.close();
    this.reads.close();
    this.rpc.close();
    this.#applier.close();
    this.#loop.close();
    this.#frames.close();
    this.hub.fail(stoppedError());
    this.#snapshotSender.close();
    this.#snapshotReceiver.close();
    this.log.close();
    this.#leadership.set({ leading: false, term: this.#leadership.current.term });
    this.store.close();
  }

  /** Sends a frame to a member. Returns false if the frame was dropped. */
  send(to: NodeId, channel: "raft" | "bulk", frame: Frame): boolean {
    return this.ports.transport.send(to, channel, encodeFrame(frame));
  }

  #route() {
    return {
      leadership: () => {
        const { leader, term } = this.#node.member;
        return { leader, term, self: leader === this.id };
      },
      proposeHere: (data: Uint8Array) => this.#proposeHere(data),
      forward: (leader: NodeId, term: number, floor: number, data: Uint8Array) =>
        this.send(leader, "raft", { type: "forward", term, floor, data }),
    };
  }

  #proposeHere(data: Uint8Array): boolean {
    try {
      this.#node.propose(withCorrectedTime(data, (timeMs) => this.agreedClock.correct(timeMs)));
      return true;
    } catch (error) {
      if (!(error instanceof ProposalDroppedError)) throw error;
      return false;
    }
  }

  /** Proposes a write that `peer` forwarded. Its client waits until the entry is applied on that peer. */
  #proposeForwarded(peer: NodeId, data: Uint8Array): boolean {
    if (this.writeProblem !== undefined || !this.#proposeHere(data)) return false;
    this.#loop.trackProposal(peer, this.#node.member.log.lastIndex);
    return true;
  }

  #scheduleTick(): void {
    const { tickMs, heartbeatTicks } = this.config.timing;
    // A wake-up costs an idle node more than a tick. Only an election needs a finer time than the heartbeat interval.
    const ticks = this.#node.role === "leader" ? heartbeatTicks : 1;
    this.#timer = this.ports.clock.setTimer(ticks * tickMs, () => {
      if (this.#stopped) return;
      this.#scheduleTick();
      try {
        for (let tick = 0; tick < ticks && !this.#stopped; tick++) this.#tick();
      } catch (error) {
        this.#fail(toError(error));
      }
    });
  }

  #tick(): void {
    const { commitMs, roundTripMs } = this.latency;
    this.#node.tick(this.#extraElectionTicks());
    this.reads.tick(commitMs, roundTripMs);
    this.proposals.tick(commitMs);
    this.#housekeeping.tick(!this.#applier.full);
    this.#snapshotReceiver.dropUpTo(this.store.position.index);
    this.#tailGuard.tick();
    this.scrubber.tick();
    this.#formatUpgrader.tick();
    this.#hooks.onTick();
    this.#loop.schedule();
  }

  /**
   * A healthy member can be silent for one flush, if that blocks its thread, and for a retransmission. Half of the
   * configured timeout is available for this, so the timeout of a fast cluster is not extended.
   */
  #extraElectionTicks(): number {
    const { tickMs, electionTicks } = this.config.timing;
    const { flushMs, roundTripMs } = this.latency;
    return Math.max(0, Math.ceil((flushMs + 2 * roundTripMs) / tickMs - electionTicks / 2));
  }

  /** Replaces the store with a received snapshot. Watches would miss the skipped events, so they fail. */
  #installSnapshot(token: string): void {
    const writer = this.#snapshotReceiver.claim(token);
    assert(writer !== undefined, "Raft must only restore a snapshot that was fully received");
    this.hub.fail(
      new StatusError("ServiceUnavailable", "the replica was restored from a snapshot; restart the watch"),
    );
    this.#state.installSnapshot(writer);
    this.ports.logger.info("applied database snapshot", { index: this.store.position.index });
    this.proposals.onSnapshotInstalled();
    this.reads.onApplied(this.store.position.index);
    this.#onMembershipChange();
  }

  #onMembershipChange(): void {
    this.#updatePeers();
    // If this member failed before the others learned of the commit, they would keep using the old configuration.
    this.#loop.flushCommitUpdates();
    this.#hooks.onChange();
  }

  /** Notifies watches, then proposers, then readers. A client's watch therefore sees its write before the response. */
  #publish(outcomes: ApplyOutcome[]): void {
    assert(
      this.store.position.index <= this.#node.member.log.commitIndex,
      "only committed entries may be applied",
    );
    const events = outcomes.flatMap(({ applied }) => applied.events);
    if (events.length > 0) this.hub.publish(events, this.store.revision);
    for (const { entry, record, applied } of outcomes) this.proposals.onApplied(entry.term, record, applied);
    this.reads.onApplied(this.store.position.index);
    this.#updateLeadership();
  }

  #onDiskFull(full: boolean): void {
    const { logger } = this.ports;
    if (full && !this.#diskFull)
      logger.error("datastore disk is full; writes are paused until space is freed");
    if (!full) logger.info("datastore disk has free space again; resuming writes");
    this.#diskFull = full;
    if (full) this.#yieldLeadership();
  }

  /** Transfers leadership if possible, because this replica cannot write. */
  #yieldLeadership(): void {
    const best = this.bestSuccessor();
    if (best !== undefined) this.transferLeadership(best);
  }

  /**
   * Returns the live voter with the longest log, or undefined if this replica is not the leader or has no such voter.
   */
  bestSuccessor(): NodeId | undefined {
    const { tickMs, electionTicks } = this.config.timing;
    const sinceMs = this.ports.clock.monotonicMs() - tickMs * (electionTicks + this.#extraElectionTicks());
    const isLive = (id: NodeId) =>
      (this.respondedMs.get(id) ?? -Infinity) >= sinceMs && this.#hooks.isFitToLead(id);
    return bestSuccessor(this.id, this.#node.status(), this.cluster, isLive);
  }

  #logLeaderChange(): void {
    const { leader, term } = this.#node.member;
    if (leader === this.#loggedLeader) return;
    const id = formatMemberId(leader === 0 ? this.#loggedLeader : leader);
    this.#loggedLeader = leader;
    const name = this.cluster?.members.find((member) => member.id === id)?.name ?? id;
    this.ports.logger.info(leader === 0 ? "lost leader" : "elected leader", { leader: name, term });
  }

  #updateLeadership(): void {
    const { term } = this.#node.member;
    this.#leadership.set({
      leading: this.#node.role === "leader" && this.store.position.term === term,
      term,
    });
  }

  #updatePeers(): void {
    this.#state.readMembership();
    this.log.setFormat(this.#state.format);
    const { cluster } = this;
    if (cluster === undefined) return;
    this.ports.transport.setPeers(
      cluster.members
        .map(({ id, address, name }) => ({ id: parseMemberId(id), address, name }))
        .filter((peer) => peer.id !== this.id),
    );
  }

  #scheduleWatchCatchUp(): void {
    if (this.#watchCatchUpScheduled) return;
    this.#watchCatchUpScheduled = true;
    this.ports.clock.setTimer(0, () => {
      this.#watchCatchUpScheduled = false;
      if (!this.#stopped && this.hub.advance()) this.#scheduleWatchCatchUp();
    });
  }

  #onUnreachable(peer: NodeId): void {
    if (this.#stopped) return;
    this.#node.onUnreachable(peer);
    this.rpc.onPeerLost(peer);
    this.#hooks.onPeerLost(peer);
    this.#loop.schedule();
  }

  #fail(error: Error): void {
    if (this.#stopped) return;
    this.ports.logger.error("stopping replica after a fatal error", { error: error.stack ?? String(error) });
    this.stop();
    this.#hooks.onFatal(asCorruption(error) ?? error);
  }
}
