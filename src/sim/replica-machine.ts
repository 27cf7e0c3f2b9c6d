/**
 * A simulated machine that runs the real replica with a simulated clock, disk, state database and network. It also
 * mirrors the startup logic of `open-replica.ts`: if its data is corrupt, or its cluster was replaced by a recovery, it
 * discards the data and rejoins with a new member ID. A replica is one member of Trivet's etcd-like datastore.
 */

import type { Backend } from "#lib/backend/backend.ts";
import { FatalError } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { Recovery } from "#datastore/replica/backup/force-new-cluster.ts";
import { applyWholeLog, forceNewCluster } from "#datastore/replica/backup/force-new-cluster.ts";
import type { ClusterState } from "#datastore/replica/cluster-state.ts";
import { isCorruptionError } from "#datastore/replica/errors.ts";
import { shouldSaveMembers } from "#datastore/replica/identity-updater.ts";
import { recoverLog } from "#datastore/replica/log/log-recovery.ts";
import { newMemberId, parseMemberId } from "#datastore/replica/member-id.ts";
import { announceAddress } from "#datastore/replica/peers/announce-address.ts";
import { createGreeting, successionOf, advertisedSuccession } from "#datastore/replica/peers/succession.ts";
import { ReplicaNode } from "#datastore/replica/replica-node.ts";
import type { MemberRecord, RoleTargets } from "#datastore/replica/types.ts";
import type { Applied, Store } from "#datastore/store/store.ts";
import type { Succession } from "#datastore/replica/peers/peer-messages.ts";
import { DurableLog } from "./durable-log.ts";
import type { SeededRandom } from "./seeded-random.ts";
import type { DiskHooks } from "./simulated-disk.ts";
import { CrashSignal, SimulatedDisk } from "./simulated-disk.ts";
import { SimulatedState } from "./simulated-state.ts";
import type { SimulatedTime } from "./simulated-time.ts";
import { SimulatedTransport } from "./simulated-transport.ts";
import type { SimulatedNetwork, TransportHooks } from "./simulated-transport.ts";

export interface ReplicaMachineEvents {
  onFatal(machine: ReplicaMachine, error: Error): void;
  onApplied(machine: ReplicaMachine, store: Store, term: number, applied: Applied): void;
  /** Called when an entry becomes durable. */
  onDurable(machine: ReplicaMachine, index: number, term: number, content: number): void;
  /** Called when the data of this member ID is discarded. */
  onDataLost(id: number, log: DurableLog): void;
  /** Called for every event that runs on the machine. */
  onStep(machine: ReplicaMachine): void;
  onReceive(machine: ReplicaMachine): void;
  /** Called when the machine learns that a recovered cluster has replaced its own. */
  onClusterReplaced(machine: ReplicaMachine): void;
  trace(line: string): void;
}

/** The settings that all machines of a run share. */
export interface MachineSettings {
  keptLogBytes: number;
  segmentBytes: number;
  snapshotChunkBytes: number;
  timeoutMs: number;
  targets: RoleTargets;
}

interface MachineOptions {
  time: SimulatedTime;
  random: SeededRandom;
  network: SimulatedNetwork;
  events: ReplicaMachineEvents;
  clusterId: string;
  settings: MachineSettings;
}

interface CrashPlan {
  operations: number;
  powerCut: boolean;
  restartAfterMs: number;
}

export class ReplicaMachine {
  /** Changes when the machine discards its data and rejoins. */
  memberId: string;
  /** Changes when a recovered cluster replaces the machine's cluster. */
  clusterId: string;
  /** The peer address. A change takes effect at the next start. */
  address: string;
  /**
   * Peer addresses by name that an administrator supplied after a move. They apply until the member records are
   * updated.
   */
  addressHints: ReadonlyMap<string, string> = new Map();
  readonly name: string;
  readonly number: number;
  readonly disk: SimulatedDisk;
  readonly state: SimulatedState;
  durableLog: DurableLog;
  node: ReplicaNode | undefined;
  isPaused = false;
  /** True if the machine was removed from the cluster and powered off. */
  isRemoved = false;
  /** True if the machine has lost its data and has not rejoined yet. */
  isRejoining = false;
  /** True if the machine went down in a quorum loss. It restarts after the recovery. */
  isLost = false;
  /** True if an injected disk fault may have corrupted the data. */
  mayBeCorrupt = false;
  /** True if the replica detected corruption while running. The next start discards the data. */
  isMarkedCorrupt = false;
  /** Incremented at each start and stop. Clients ignore responses from an earlier incarnation. */
  incarnation = 0;
  /** If set, the machine crashes during a disk or state operation, after the given number of operations. */
  crashPlan: CrashPlan | undefined;
  /** A deliberate bug: the machine keeps its member ID after losing its data. */
  keepsIdAfterDataLoss = false;
  /** The speed of the machine's clock, where 1 is accurate. */
  readonly clockRate: number;
  #clockErrorMs = 0;
  #deferred: (() => void)[] = [];
  #pendingCrash: { node: ReplicaNode | undefined; plan: CrashPlan } | undefined;
  /** The last known members, initially from the join grant. */
  #peers: MemberRecord[];
  /** The log index at which `#peers` was current. */
  #peersAsOf = 0;
  #replaces: MemberRecord | undefined;
  /** The replacement cluster that the machine learned of while running. */
  #succession: Succession | undefined;
  readonly #options: MachineOptions;

  constructor(
    member: { id: string; name: string; number: number; peers: MemberRecord[]; clockRate: number },
    options: MachineOptions,
  ) {
    this.memberId = member.id;
    this.clusterId = options.clusterId;
    this.address = `${member.name}:1`;
    this.name = member.name;
    this.number = member.number;
    this.clockRate = member.clockRate;
    this.#peers = member.peers;
    this.#options = options;
    this.disk = new SimulatedDisk(options.random);
    this.state = new SimulatedState(options.random);
    this.durableLog = this.#observeLog();
  }

  /** The Raft node ID. */
  get id(): number {
    return parseMemberId(this.memberId);
  }

  get isRunning(): boolean {
    return this.node !== undefined;
  }

  get backend(): Backend | undefined {
    return this.node?.backend;
  }

  get leads(): boolean {
    return this.node?.replica.leadership.leading === true;
  }

  /** Returns true if the entry is durable on this machine, in the log, a checkpoint or a snapshot. */
  holdsDurably(index: number, term: number): boolean {
    return this.durableLog.holds(index, term);
  }

  /** Starts the process. Corrupt data is discarded if an injected fault explains it; otherwise the error is thrown. */
  start(): void {
    this.incarnation++;
    this.isPaused = false;
    try {
      const succession = this.#findSuccession();
      if (succession !== undefined)
        this.discardData("the cluster was recovered without this member", succession);
      if (this.isMarkedCorrupt) this.#replaceIfPossible("corruption was detected at runtime");
      this.#open();
    } catch (error) {
      this.#options.network.detach(this.id);
      this.node = undefined;
      this.incarnation++;
      if (error instanceof CrashSignal) return;
      if (!isCorruptionError(error) || !this.mayBeCorrupt) throw error;
      this.discardData(String(error));
      this.#open();
    }
    this.#rejoin();
  }

  /** Kills the process. With `powerCut`, unflushed writes may also be lost or torn. */
  crash(powerCut: boolean): void {
    if (this.node === undefined) return;
    const { node } = this;
    this.#endProcess();
    node.kill();
    if (powerCut) this.#cutPower();
  }

  /** Stops the process gracefully. */
  async stop(): Promise<void> {
    const { node, incarnation } = this;
    await node?.stop();
    if (incarnation === this.incarnation) this.#endProcess();
  }

  /**
   * Completes a crash that started inside a disk operation. Returns the restart delay in milliseconds, or undefined if
   * no such crash is pending.
   */
  finishCrash(): number | undefined {
    const pendingCrash = this.#pendingCrash;
    if (pendingCrash === undefined) return undefined;
    this.#pendingCrash = undefined;
    pendingCrash.node?.kill();
    if (pendingCrash.plan.powerCut) this.#cutPower();
    return pendingCrash.plan.restartAfterMs;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const action of deferred) action();
  }

  /** Wall time jumps; monotonic time does not. */
  jumpClock(byMs: number): void {
    this.#clockErrorMs += byMs;
  }

  #replaceIfPossible(reason: string): void {
    this.isMarkedCorrupt = false;
    if (this.#peers.some(({ id }) => id !== this.memberId)) this.discardData(reason);
    else this.mayBeCorrupt = false;
  }

  #observeLog(): DurableLog {
    return new DurableLog((index, term, content) =>
      this.#options.events.onDurable(this, index, term, content),
    );
  }

  /** Returns true if this machine has the current address of `other`. */
  knows(other: ReplicaMachine): boolean {
    return this.#peers.some(
      ({ name, address }) => name !== this.name && (this.addressHints.get(name) ?? address) === other.address,
    );
  }

  /** Queries the reachable peers for a recovered cluster that has replaced this machine's cluster. */
  #findSuccession(): Succession | undefined {
    const greeting = createGreeting(this.id, this.clusterId);
    const responses = this.#peers
      .filter(({ id }) => id !== this.memberId && id !== this.#replaces?.id)
      .map(({ name, address }) =>
        this.#options.network.handshake(greeting, this.addressHints.get(name) ?? address),
      );
    const remembered =
      this.#succession?.formerIds.includes(this.clusterId) === true ? this.#succession : undefined;
    return (
      remembered ??
      responses
        .map((response) => (response === undefined ? undefined : successionOf(response, this.clusterId)))
        .find((succession) => succession !== undefined)
    );
  }

  /**
   * Turns this stopped machine into a new single-member cluster, as `recover.ts` does with a data directory. Calls
   * `onApplied` for each entry that was not yet applied. Returns the new cluster's initial state.
   */
  recover(recovery: Recovery, onApplied: ReplicaMachineEvents["onApplied"]): Store {
    const hooks = this.#processHooks();
    const log = recoverLog(this.disk.mount(hooks), this.#logger());
    const store = this.state
      .mount({ ...hooks, onApplied: (...applied) => onApplied(this, ...applied) })
      .open();
    applyWholeLog(store, log);
    store.flush();
    const cluster = JSON.parse(store.getMeta("cluster") ?? "null") as ClusterState;
    const state = this.state.rewrite((database) =>
      forceNewCluster(database, this.memberId, cluster, recovery),
    );
    this.disk.wipe();
    this.durableLog = this.#observeLog();
    this.clusterId = recovery.clusterId;
    [this.#peers, this.#peersAsOf] = [[], 0];
    return state;
  }

  /** Discards all data and the member ID in order to rejoin, as `open-replica.ts` does. */
  discardData(reason: string, succession?: Succession): void {
    this.trace(`discards its data: ${reason}`);
    const members = this.#peers;
    const ownRecord = members.find(({ id }) => id === this.memberId) ?? this.#replaces;
    if (ownRecord === undefined)
      throw new FatalError("corrupt", `${this.name} is missing from its own member list: ${reason}`);
    const peers =
      succession?.members ?? members.filter(({ id }) => id !== this.memberId && id !== ownRecord.id);
    if (peers.length === 0) throw new FatalError("corrupt", `no other member has the data: ${reason}`);
    this.disk.wipe();
    this.state.wipe();
    this.#options.events.onDataLost(this.id, this.durableLog);
    this.durableLog = this.#observeLog();
    if (this.keepsIdAfterDataLoss) return;
    this.clusterId = succession?.clusterId ?? this.clusterId;
    this.#replaces = ownRecord;
    [this.#peers, this.#peersAsOf] = [peers, 0];
    this.memberId = newMemberId(this.#options.random);
    this.isRejoining = true;
    this.mayBeCorrupt = false;
  }

  trace(line: string): void {
    this.#options.events.trace(`${this.name} ${line}`);
  }

  #open(): void {
    const { settings, network } = this.#options;
    const { incarnation, clusterId, address } = this;
    const hooks = this.#processHooks();
    const clock = this.#clock();
    const logger = this.#logger();
    const node = new ReplicaNode({
      config: {
        memberId: this.memberId,
        keptLogBytes: settings.keptLogBytes,
        segmentBytes: settings.segmentBytes,
        snapshotChunkBytes: settings.snapshotChunkBytes,
        timeoutMs: settings.timeoutMs,
      },
      ports: {
        clock,
        random: this.#options.random,
        disk: this.disk.mount(hooks),
        state: this.state.mount(hooks),
        transport: new SimulatedTransport({
          id: this.id,
          address,
          clusterId,
          addressHints: this.addressHints,
          savedAddresses: new Map(this.#peers.map((peer) => [peer.name, peer.address])),
          network,
          hooks,
          successor: () => advertisedSuccession(this.node?.view.cluster()),
          onClusterReplaced: (succession) => this.#onClusterReplaced(succession),
        }),
        logger,
      },
      targets: settings.targets,
      peers: this.#peers,
      clusterId,
      onFatal: (error) => {
        if (incarnation === this.incarnation) this.#onFatal(error);
      },
    });
    this.node = node;
    node.start();
    void announceAddress(node, this.memberId, { address }, { clock, logger });
  }

  /** The simulation restarts the process, which then joins the replacement cluster. */
  #onClusterReplaced(succession: Succession): void {
    this.#succession = succession;
    this.#options.events.onClusterReplaced(this);
  }

  #onFatal(error: Error): void {
    this.#options.events.onFatal(this, error);
  }

  /** Retries until the cluster has admitted this machine with its new ID. */
  #rejoin(): void {
    const old = this.#replaces;
    const { node, incarnation } = this;
    if (old === undefined || node === undefined) return;
    // A spare (a member outside the Raft group) has no data, and learns of its membership from the leader's report.
    const isMember = (): boolean => node.view.cluster().members.some(({ id }) => id === this.memberId);
    if (isMember()) {
      if (this.isRejoining) this.trace("rejoined the cluster");
      this.isRejoining = false;
      return;
    }
    const retry = (): void => this.#later(1000, () => incarnation === this.incarnation && this.#rejoin());
    node
      .admin("replaceMember", old.id, { ...old, id: this.memberId, address: this.address })
      .then(retry, (error: unknown) => {
        if (incarnation === this.incarnation) this.trace(`failed to rejoin: ${String(error)}`);
        retry();
      });
  }

  #processHooks(): DiskHooks & Parameters<SimulatedState["mount"]>[0] & TransportHooks {
    const { incarnation } = this;
    const { events } = this.#options;
    const isAlive = (): boolean => incarnation === this.incarnation;
    return {
      isAlive,
      isPaused: () => this.isPaused,
      later: (delayMs, action) => this.#later(delayMs, action),
      now: (action) => this.#run(incarnation, action),
      onOperation: (name) => {
        if (!isAlive()) throw new CrashSignal(name);
        this.#countOperation(name);
      },
      onDurable: (name, position, bytes) => this.durableLog.onDurable(name, position, bytes),
      onApplied: (store, term, applied) => events.onApplied(this, store, term, applied),
      onReceive: () => events.onReceive(this),
    };
  }

  #countOperation(name: string): void {
    const plan = this.crashPlan;
    if (plan === undefined || plan.operations-- > 0) return;
    this.crashPlan = undefined;
    this.trace(`crashes ${name}${plan.powerCut ? ", with a power cut" : ""}`);
    this.#pendingCrash = { node: this.node, plan };
    this.#options.events.onStep(this);
    this.#endProcess();
    throw new CrashSignal(name);
  }

  #endProcess(): void {
    // A real node saves the member list in its identity file while it runs.
    const known = this.node?.view.knownMembers();
    if (known !== undefined && shouldSaveMembers(known, { memberId: this.memberId, asOf: this.#peersAsOf }))
      [this.#peers, this.#peersAsOf] = [known.members, known.asOf];
    this.#options.network.detach(this.id);
    this.node = undefined;
    this.incarnation++;
    this.isPaused = false;
    this.#deferred = [];
    this.crashPlan = undefined;
  }

  #cutPower(): void {
    this.disk.powerCut();
    this.state.powerCut();
    this.durableLog.reread(this.disk.durableFiles());
  }

  #clock(): Clock {
    const { incarnation } = this;
    const { time } = this.#options;
    return {
      nowMs: () => 1_800_000_000_000 + Math.floor(time.nowMs * this.clockRate + this.#clockErrorMs),
      monotonicMs: () => time.nowMs * this.clockRate,
      setTimer: (delayMs, callback) => {
        const timer = time.after(delayMs / this.clockRate, () =>
          this.#run(incarnation, callback, () => isCancelled),
        );
        let isCancelled = false;
        return {
          cancel: () => {
            isCancelled = true;
            timer.cancel();
          },
        };
      },
    };
  }

  #later(delayMs: number, action: () => void): void {
    const { incarnation } = this;
    this.#options.time.after(delayMs, () => this.#run(incarnation, action));
  }

  #run(incarnation: number, action: () => void, isCancelled?: () => boolean): void {
    if (incarnation !== this.incarnation || isCancelled?.() === true) return;
    if (this.isPaused) {
      this.#deferred.push(() => this.#run(incarnation, action, isCancelled));
      return;
    }
    this.#options.time.steps++;
    this.#options.events.onStep(this);
    try {
      action();
    } catch (error) {
      if (!(error instanceof CrashSignal)) throw error;
    }
  }

  #logger(): Logger {
    const log = (message: string, fields?: Record<string, unknown>): void => {
      this.trace(`${message}${fields === undefined ? "" : ` ${JSON.stringify(fields)}`}`);
    };
    return { debug: log, info: log, warn: log, error: log };
  }
}
