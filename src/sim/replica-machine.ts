/** A simulated machine that starts and runs the real replica, with a simulated clock, disk, database and network. */

import type { Backend } from "#lib/backend/backend.ts";
import { FatalError } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { Recovery } from "#datastore/replica/backup/force-new-cluster.ts";
import { applyWholeLog, forceNewCluster } from "#datastore/replica/backup/force-new-cluster.ts";
import type { ClusterState } from "#datastore/replica/cluster-state.ts";
import { recoverLog } from "#datastore/replica/log/log-recovery.ts";
import { parseMemberId } from "#datastore/replica/member-id.ts";
import { RejoinRequiredError } from "#datastore/replica/errors.ts";
import { successionOf } from "#datastore/replica/peers/succession.ts";
import type { ReplicaIdentity } from "#datastore/replica/identity-file.ts";
import { openReplica } from "#datastore/replica/open-replica.ts";
import type { ReplicaDirectory, ReplicaHost } from "#datastore/replica/replica-host.ts";
import type { ReplicaNode } from "#datastore/replica/replica-node.ts";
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
  /** Called when the replica must be reopened as a new member. */
  onRejoinRequired(machine: ReplicaMachine): void;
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
  /** The speed of the machine's clock, where 1 is accurate. */
  readonly clockRate: number;
  #clockErrorMs = 0;
  #deferred: (() => void)[] = [];
  #pendingCrash: { node: ReplicaNode | undefined; plan: CrashPlan } | undefined;
  #identity: ReplicaIdentity;
  /** The Raft node ID of the running stand-in, if the files are corrupt. */
  #standInId: number | undefined;
  #saveMembers: (() => void) | undefined;
  /** The replacement cluster that the machine learned of while running. */
  #succession: Succession | undefined;
  readonly #options: MachineOptions;

  constructor(
    member: { id: string; name: string; number: number; peers: MemberRecord[]; clockRate: number },
    options: MachineOptions,
  ) {
    this.#identity = { format: 1, memberId: member.id, clusterId: options.clusterId, peers: member.peers };
    this.address = `${member.name}:1`;
    this.name = member.name;
    this.number = member.number;
    this.clockRate = member.clockRate;
    this.#options = options;
    this.disk = new SimulatedDisk(options.random);
    this.state = new SimulatedState(options.random);
    this.durableLog = this.#observeLog();
  }

  /** Changes when the machine discards its data and rejoins. */
  get memberId(): string {
    return this.#identity.memberId;
  }

  /** Changes when a recovered cluster replaces the machine's cluster. */
  get clusterId(): string {
    return this.#identity.clusterId;
  }

  /** The Raft node ID. */
  get id(): number {
    return this.#standInId ?? parseMemberId(this.memberId);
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

  /** Starts the process, which takes no simulated time. Rejects on corruption that no injected fault explains. */
  async start(): Promise<void> {
    const incarnation = ++this.incarnation;
    this.isPaused = false;
    const { events, settings } = this.#options;
    const replica = await openReplica(
      {
        dataDir: this.name,
        listen: { host: this.name, port: 1 },
        advertise: this.address,
        peerAddresses: Object.fromEntries(this.addressHints),
        mode: { type: "restart" },
        targets: settings.targets,
      },
      this.#host(),
      (error) => {
        if (incarnation !== this.incarnation) return;
        if (error instanceof RejoinRequiredError) events.onRejoinRequired(this);
        else events.onFatal(this, error);
      },
    );
    if (incarnation !== this.incarnation) return;
    this.node = replica.node;
    if (replica.isStandIn && !this.mayBeCorrupt && !this.isMarkedCorrupt)
      throw new FatalError("corrupt", `${this.name} found corruption that no fault explains`);
    this.#standInId = replica.isStandIn ? replica.node.replica.id : undefined;
    this.isRejoining ||= replica.isStandIn;
    if (!replica.isStandIn) this.#watchRejoining();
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

  #observeLog(): DurableLog {
    return new DurableLog((index, term, content) =>
      this.#options.events.onDurable(this, index, term, content),
    );
  }

  /** Returns true if this machine has the current address of `other`. */
  knows(other: ReplicaMachine): boolean {
    return this.#identity.peers.some(
      ({ name, address }) => name !== this.name && (this.addressHints.get(name) ?? address) === other.address,
    );
  }

  /**
   * Turns this stopped machine into a new single-member cluster, as `recover.ts` does with a data directory. Calls
   * `onApplied` for each entry that was not yet applied. Returns the new cluster's initial state.
   */
  recover(recovery: Recovery, onApplied: ReplicaMachineEvents["onApplied"]): Store {
    const hooks = this.#processHooks();
    const disk = this.disk.mount(hooks);
    const log = recoverLog(disk, this.#logger());
    const store = this.state
      .mount({ ...hooks, onApplied: (...applied) => onApplied(this, ...applied) })
      .open();
    applyWholeLog(store, log, disk);
    store.flush();
    const cluster = JSON.parse(store.getMeta("cluster") ?? "null") as ClusterState;
    const state = this.state.rewrite((database) =>
      forceNewCluster(database, this.memberId, cluster, recovery),
    );
    this.disk.wipe();
    this.durableLog = this.#observeLog();
    this.#identity = { ...this.#identity, clusterId: recovery.clusterId, peers: [], asOf: 0, hasLog: false };
    return state;
  }

  discardData(): void {
    this.disk.wipe();
    this.state.wipe();
    this.#options.events.onDataLost(parseMemberId(this.memberId), this.durableLog);
    this.durableLog = this.#observeLog();
    this.isMarkedCorrupt = this.mayBeCorrupt = false;
  }

  trace(line: string): void {
    this.#options.events.trace(`${this.name} ${line}`);
  }

  #host(): ReplicaHost {
    const { settings, network, random } = this.#options;
    const hooks = this.#processHooks();
    return {
      clock: this.#clock(),
      random,
      logger: this.#logger(),
      config: settings,
      directory: this.#directory(),
      listen: async (options) => {
        const transport = new SimulatedTransport({ ...options, address: this.address, network, hooks });
        return Object.assign(transport, {
          port: 1,
          setTls() {},
          close: async () => network.detach(options.id),
        });
      },
      querySuccessor: async (peers, hello) =>
        peers
          .flatMap(({ address }) => network.handshake(hello, address) ?? [])
          .flatMap((response) => successionOf(response, hello.clusterId) ?? [])[0],
      // The member list is saved when the process ends, so it is never older than the one in the store.
      everySecond: (task) => {
        this.#saveMembers = task;
        return () => (this.#saveMembers = undefined);
      },
    };
  }

  #directory(): ReplicaDirectory {
    const hooks = this.#processHooks();
    const writeIdentity = (identity: ReplicaIdentity): void => void (this.#identity = identity);
    return {
      load: () => this.#identity,
      mount: () => ({ disk: this.disk.mount(hooks), state: this.state.mount(hooks) }),
      writeIdentity,
      updateIdentity: async (identity) => writeIdentity(identity),
      membersInStore: () => undefined,
      markedCorruption: () => (this.isMarkedCorrupt ? "marked as corrupt" : undefined),
      markCorrupt: (reason) => {
        if (reason !== undefined) this.isMarkedCorrupt ||= hooks.isAlive();
        // A sole member keeps its data. If it opens, the fault has passed.
        else this.isMarkedCorrupt = this.mayBeCorrupt = false;
      },
      readSuccession: () => this.#succession,
      writeSuccession: (succession) => (this.#succession = succession),
      replace: (identity) => {
        this.trace("discards its data");
        this.discardData();
        writeIdentity(identity);
        this.#succession = undefined;
        this.isRejoining = true;
      },
    };
  }

  #watchRejoining(): void {
    // A spare (a member outside the Raft group) has no data, and learns of its membership from the leader's report.
    if (this.node?.view.cluster().members.some(({ id }) => id === this.memberId)) this.isRejoining = false;
    else if (this.isRejoining) this.#later(1000, () => this.#watchRejoining());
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
    this.#saveMembers?.();
    this.#saveMembers = undefined;
    this.#options.network.detach(this.id);
    this.node = this.#standInId = undefined;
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
