/**
 * Injects faults and administrative actions into the datastore simulation, in which each machine runs one Raft member
 * (a replica). The seed selects their kinds and frequency, because a run with few kinds explores each more deeply.
 */

import type { JoinGrant } from "#datastore/replica/types.ts";
import type { ReplicaMachine } from "./replica-machine.ts";
import type { ReplicaWorld } from "./replica-world.ts";
import type { SeededRandom } from "./seeded-random.ts";
import { goodLinks } from "./simulated-links.ts";

/** Faults that destroy a replica's data are injected only if `#canDestroy` allows it. */
const kinds = [
  "crash",
  "crashLeader",
  "powerCut",
  "crashAll",
  "crashInDiskOperation",
  "crashInDiskOperation",
  "crashWhileStarting",
  "isolateLeader",
  "isolate",
  "partition",
  "cutOneWay",
  "cutLink",
  "resetConnections",
  "loseFrames",
  "worsenLinks",
  "slowDisk",
  "pause",
  "pauseLeader",
  "jumpClock",
  "handOver",
  "compact",
  "fillLogDisk",
  "fillStateDisk",
  "failFlush",
  "rotLog",
  "rotState",
  "newDisk",
  "stopGracefully",
  "addMachine",
  "removeMachine",
  "breakSnapshots",
] as const;

/** These kinds are enabled in fewer runs. */
const rareKinds = ["moveMachine", "moveAll", "loseMajority"] as const;

type Kind = (typeof kinds)[number] | (typeof rareKinds)[number];

const maxMachines = 7;

export class ReplicaAdversary {
  /** How often each kind of fault was injected. */
  readonly faultCounts = new Map<Kind, number>();
  readonly #simulation: ReplicaWorld;
  readonly #random: SeededRandom;
  readonly #enabledFaults: Kind[];
  readonly #meanIntervalMs: number;
  #isActive = false;
  /** True while a membership change that the adversary requested is in progress. */
  isChangingMembers = false;
  #breaksSnapshots = false;
  #bitFlips = 0;
  #changes = 0;
  #hasMoved = false;

  /** `rare` is the random stream that selects among `rareKinds`. */
  constructor(simulation: ReplicaWorld, random: SeededRandom, rare: SeededRandom, only?: readonly string[]) {
    this.#simulation = simulation;
    this.#random = random;
    const enableProbability = random.between(0.15, 0.8);
    this.#enabledFaults = kinds.filter((kind) => only?.includes(kind) ?? random.chance(enableProbability));
    this.#meanIntervalMs = random.pick([150, 500, 1500]) ?? 500;
    this.#enabledFaults.push(...rareKinds.filter((kind) => only?.includes(kind) ?? rare.chance(0.2)));
  }

  /** If true, the run loses its quorum once, after the first fault phase (see quorum-loss.ts). */
  get losesQuorum(): boolean {
    return this.#enabledFaults.includes("loseMajority");
  }

  start(): void {
    this.#isActive = true;
    this.#simulation.trace(`-- enabled faults: ${this.#enabledFaults.join(" ")}`);
    this.#scheduleNext();
  }

  stop(): void {
    this.#isActive = false;
  }

  /** Called when a machine starts to receive a snapshot. May interrupt the transfer. */
  onReceive(machine: ReplicaMachine): void {
    if (!this.#isActive || !this.#breaksSnapshots || this.#random.chance(0.5)) return;
    const { time, network } = this.#simulation;
    time.after(this.#random.between(0, 20), () => {
      const leader = this.#simulation.leader();
      if (!this.#isActive || leader === undefined || leader === machine) return;
      const kind = this.#random.integer(3);
      this.#simulation.trace(`-- break the snapshot to ${machine.name} (${kind})`);
      if (kind === 0) network.reset(leader.id, machine.id);
      else this.#crash(kind === 1 ? leader : machine, this.#random.chance(0.5));
    });
  }

  #scheduleNext(): void {
    this.#simulation.time.after(this.#meanIntervalMs * this.#random.between(0.1, 2), () => {
      if (!this.#isActive) return;
      const kind = this.#random.pick(this.#enabledFaults);
      const victim = this.#random.pick(this.#simulation.running());
      if (kind !== undefined && victim !== undefined) {
        this.#simulation.time.steps++;
        this.faultCounts.set(kind, (this.faultCounts.get(kind) ?? 0) + 1);
        this.#inject(kind, victim);
      }
      this.#scheduleNext();
    });
  }

  #inject(kind: Kind, victim: ReplicaMachine): void {
    const simulation = this.#simulation;
    const leader = simulation.leader();
    // This call must come first. It draws a random number for every kind, and recorded seeds depend on the order of
    // draws.
    this.#injectNetworkFault(kind, victim);
    this.#injectDiskFault(kind, victim);
    switch (kind) {
      case "crash":
        this.#crash(victim, false);
        break;
      case "crashLeader":
        if (leader !== undefined) this.#crash(leader, this.#random.chance(0.5));
        break;
      case "powerCut":
        this.#crash(victim, true);
        break;
      case "crashAll":
        for (const each of simulation.running()) this.#crash(each, this.#random.chance(0.5));
        break;
      case "crashInDiskOperation":
        victim.crashPlan ??= this.#crashPlan();
        break;
      case "crashWhileStarting":
        this.#crash(victim, this.#random.chance(0.5), this.#random.integer(6));
        break;
      case "pause":
        this.#pause(victim);
        break;
      case "pauseLeader":
        if (leader !== undefined) this.#pause(leader);
        break;
      case "jumpClock":
        victim.jumpClock(this.#random.between(-60_000, 60_000));
        break;
      case "handOver":
        simulation.trace(`-- transfer leadership through ${victim.name}`);
        victim.node?.admin("transferLeadership").catch(() => undefined);
        break;
      case "compact":
        // Lagging watches must fail with an error instead of skipping events.
        victim.backend
          ?.compact(Math.max(2, simulation.newestRevision - (this.#random.pick([0, 20, 100]) ?? 20)))
          .catch(() => undefined);
        break;
      case "stopGracefully":
        simulation.trace(`-- stop ${victim.name}`);
        void victim.stop().then(() => this.#later(50, 3000, () => simulation.start(victim), false));
        break;
      case "addMachine":
        void this.#addMachine(victim);
        break;
      case "removeMachine":
        void this.#removeMachine(victim);
        break;
      case "breakSnapshots":
        this.#breaksSnapshots = true;
        break;
      case "moveMachine":
        if (this.areAddressesKnown()) this.#move([victim]);
        break;
      case "moveAll":
        if (this.areAddressesKnown()) this.#move(simulation.machines.filter(({ isRemoved }) => !isRemoved));
        break;
      case "loseMajority":
        break;
    }
  }

  #injectNetworkFault(kind: Kind, victim: ReplicaMachine): void {
    const simulation = this.#simulation;
    const leader = simulation.leader();
    const { links, network } = simulation;
    const others = simulation.machines.filter((other) => other !== victim).map(({ id }) => id);
    const peer = this.#random.pick(others) ?? 0;
    switch (kind) {
      case "isolateLeader":
        if (leader === undefined) break;
        simulation.trace(`-- isolate the leader ${leader.name}`);
        links.partition(
          [leader.id],
          simulation.machines.filter((other) => other !== leader).map(({ id }) => id),
        );
        this.#healLater();
        break;
      case "isolate":
        simulation.trace(`-- isolate ${victim.name}`);
        links.partition([victim.id], others);
        this.#healLater();
        break;
      case "partition": {
        const left = simulation.machines.filter(() => this.#random.chance(0.5)).map(({ id }) => id);
        simulation.trace(`-- partition ${left.length}`);
        links.partition(
          left,
          simulation.machines.map(({ id }) => id).filter((id) => !left.includes(id)),
        );
        this.#healLater();
        break;
      }
      case "cutOneWay":
        simulation.trace(`-- cut one way from ${victim.name}`);
        if (this.#random.chance(0.5)) for (const other of others) links.cut(victim.id, other);
        else links.cut(victim.id, peer);
        this.#healLater();
        break;
      case "cutLink":
        simulation.trace(`-- cut a link of ${victim.name}`);
        links.partition([victim.id], [peer]);
        this.#healLater();
        break;
      case "resetConnections":
        for (const other of others) if (this.#random.chance(0.5)) network.reset(victim.id, other);
        break;
      case "loseFrames":
        network.lossProbability = this.#random.pick([0.02, 0.1, 0.3]) ?? 0.1;
        this.#later(500, 4000, () => (network.lossProbability = 0));
        break;
      case "worsenLinks":
        links.quality = {
          ...goodLinks,
          dropProbability: this.#random.pick([0, 0.05, 0.3]) ?? 0,
          maxDelayMs: this.#random.pick([2, 20, 100, 400]) ?? 2,
        };
        this.#later(500, 5000, () => (links.quality = goodLinks));
        break;
    }
  }

  #injectDiskFault(kind: Kind, victim: ReplicaMachine): void {
    const simulation = this.#simulation;
    switch (kind) {
      case "slowDisk":
        victim.disk.flushMs = this.#random.pick([0.1, 2, 20, 200, 1000]) ?? 2;
        break;
      case "fillLogDisk":
        simulation.trace(`-- the log disk of ${victim.name} is full`);
        victim.disk.isFull = true;
        this.#later(300, 6000, () => (victim.disk.isFull = false));
        break;
      case "fillStateDisk":
        simulation.trace(`-- the state disk of ${victim.name} is full`);
        victim.state.isFull = true;
        this.#later(300, 6000, () => (victim.state.isFull = false));
        break;
      case "failFlush":
        victim.disk.failsFlush = () => {
          if (!this.#isActive || !this.#canDestroy()) return false;
          simulation.trace(`-- a flush of ${victim.name} fails`);
          victim.mayBeCorrupt = true;
          return true;
        };
        break;
      case "rotLog":
        if (this.#canDestroy()) this.#corruptLog(victim);
        break;
      case "rotState":
        if (this.#canDestroy()) this.#corruptState(victim);
        break;
      case "newDisk":
        if (!this.#canDestroy() || simulation.machines.length < 2) break;
        this.#crash(victim, true);
        victim.isMarkedCorrupt = victim.isRejoining = true;
        break;
    }
  }

  /** At most one replica may lose its data at a time, and only if the cluster can tolerate that. */
  #canDestroy(): boolean {
    const { machines } = this.#simulation;
    const activeMachines = machines.filter(({ isRemoved }) => !isRemoved);
    if (this.isChangingMembers || activeMachines.some((each) => !each.isRunning || each.isPaused))
      return false;
    if (activeMachines.some((each) => each.isRejoining || each.mayBeCorrupt || each.isMarkedCorrupt))
      return false;
    // A membership change is final only once its commit index is durable. Before that, a power loss could bring back a
    // configuration whose members have lost their data.
    if (activeMachines.some(({ durableLog }) => durableLog.hasUncommittedConfChange)) return false;
    // The victim may be the only machine that knows the new addresses of the others.
    if (this.#hasMoved && !this.areAddressesKnown()) return false;
    const leader = this.#simulation.leader();
    if (leader?.node === undefined) return false;
    const { voters, votersOutgoing } = leader.node.replica.confState;
    if (votersOutgoing.length > 0 || !voters.every((id) => activeMachines.some((each) => each.id === id)))
      return false;
    const agree = activeMachines.every((each) => {
      const own = each.node?.replica.confState.voters;
      return own === undefined || own.length === 0 || own.join() === voters.join();
    });
    // In a cluster of two, even the non-voting member is spared, because it may be about to replace the voter.
    return agree && voters.length >= 3;
  }

  /**
   * Marks a membership change as in progress, and returns a function that ends it. A timeout ends the change if the
   * machine that handles it crashes.
   */
  #beginChange(): () => void {
    this.isChangingMembers = true;
    const change = ++this.#changes;
    const done = (): void => {
      if (change === this.#changes) this.isChangingMembers = false;
    };
    this.#later(20_000, 20_001, done, false);
    return done;
  }

  #corruptLog(victim: ReplicaMachine): void {
    victim.crash(this.#random.chance(0.5));
    const location = victim.disk.flipBit();
    victim.mayBeCorrupt = location !== undefined;
    const bitFlip = ++this.#bitFlips;
    this.#simulation.trace(`-- a bit of ${victim.name} flips: ${location ?? "nowhere"}`);
    this.#restartLater(victim);
    // If no corruption is detected for a while, the bit flip was harmless.
    const clearIfHarmless = (): void => {
      if (bitFlip === this.#bitFlips) victim.mayBeCorrupt &&= victim.isMarkedCorrupt;
    };
    this.#later(8000, 8001, clearIfHarmless, false);
  }

  #corruptState(victim: ReplicaMachine): void {
    // Cancel the timer of an earlier bit flip in the log, which would clear `mayBeCorrupt`.
    this.#bitFlips++;
    victim.crash(this.#random.chance(0.5));
    victim.mayBeCorrupt = victim.state.flipBit();
    this.#simulation.trace(`-- a bit of the state of ${victim.name} flips`);
    this.#restartLater(victim);
    this.#clearIfScrubPasses(victim);
  }

  /**
   * The corrupt row may be deleted before it is read. A complete scrub without findings shows that the bit flip was
   * harmless.
   */
  #clearIfScrubPasses(victim: ReplicaMachine): void {
    const poll = (): void => {
      const { passes, corrupt } = victim.node?.replica.scrubber.progress ?? { passes: 0, corrupt: 0 };
      if (!victim.mayBeCorrupt) return;
      if (passes === 0 || corrupt > 0 || victim.isMarkedCorrupt) this.#later(8000, 8001, poll, false);
      else victim.mayBeCorrupt = false;
    };
    this.#later(8000, 8001, poll, false);
  }

  /**
   * Returns true if all machines know each other's addresses. If addresses changed again before that, giving the new
   * addresses to a single machine would not be enough.
   */
  areAddressesKnown(): boolean {
    const activeMachines = this.#simulation.machines.filter(({ isRemoved }) => !isRemoved);
    return (
      !this.isChangingMembers &&
      activeMachines.every(
        ({ isRunning, isRejoining, node }) =>
          isRunning &&
          !isRejoining &&
          activeMachines.every((other) =>
            node?.view
              .cluster()
              .members.some(({ id, address }) => id === other.memberId && address === other.address),
          ),
      )
    );
  }

  /** Restarts machines with new or swapped addresses. If several machines move, one of them is given all addresses. */
  #move(machines: readonly ReplicaMachine[]): void {
    const simulation = this.#simulation;
    this.#hasMoved = true;
    simulation.network.enableHandshakes();
    for (const machine of machines) this.#crash(machine, this.#random.chance(0.3));
    const areSwapped = machines.length > 1 && this.#random.chance(0.3);
    const before = machines.map(({ address }) => address);
    for (const [index, machine] of machines.entries()) {
      const [name, count] = machine.address.split(":");
      machine.address = areSwapped
        ? (before[(index + 1) % before.length] ?? "")
        : `${name}:${Number(count) + 1}`;
      machine.addressHints = new Map();
      simulation.trace(`-- ${machine.name} moves to ${machine.address}`);
    }
    const informed = machines.length > 1 ? this.#random.pick(machines) : undefined;
    if (informed !== undefined)
      informed.addressHints = new Map(simulation.machines.map(({ name, address }) => [name, address]));
  }

  #crash(machine: ReplicaMachine, powerCut: boolean, crashAfterOperations?: number): void {
    if (!machine.isRunning) return;
    this.#simulation.trace(`-- ${powerCut ? "power cut" : "kill"} ${machine.name}`);
    machine.crash(powerCut);
    this.#restartLater(machine, crashAfterOperations);
  }

  #restartLater(machine: ReplicaMachine, crashAfterOperations?: number): void {
    this.#later(
      50,
      this.#random.pick([500, 5000]) ?? 500,
      () => {
        if (machine.isRunning || machine.isRemoved) return;
        if (this.#isActive && crashAfterOperations !== undefined) {
          machine.crashPlan = { ...this.#crashPlan(), operations: crashAfterOperations };
        }
        this.#simulation.start(machine);
      },
      false,
    );
  }

  #crashPlan(): { operations: number; powerCut: boolean; restartAfterMs: number } {
    return {
      operations: this.#random.integer(this.#random.pick([4, 40]) ?? 4),
      powerCut: this.#random.chance(0.6),
      restartAfterMs: this.#random.between(50, 3000),
    };
  }

  #pause(machine: ReplicaMachine): void {
    if (machine.isPaused) return;
    this.#simulation.trace(`-- pause ${machine.name}`);
    machine.pause();
    const { incarnation } = machine;
    this.#later(100, this.#random.pick([800, 6000]) ?? 800, () => {
      if (machine.incarnation === incarnation && machine.isPaused) machine.resume();
    });
  }

  #healLater(): void {
    this.#later(300, this.#random.pick([1500, 8000]) ?? 1500, () => this.#simulation.links.heal());
  }

  async #addMachine(coordinator: ReplicaMachine): Promise<void> {
    const { machines } = this.#simulation;
    const activeMachines = machines.filter(({ isRemoved }) => !isRemoved).length;
    if (this.isChangingMembers || activeMachines >= maxMachines) return;
    const done = this.#beginChange();
    const name = `node${machines.length + 1}`;
    this.#simulation.trace(`-- add ${name}`);
    try {
      const member = { name, address: `${name}:1`, apiAddress: "", failureDomain: "" };
      const grant = (await coordinator.node?.admin("addMember", member)) as JoinGrant | undefined;
      if (grant !== undefined) this.#simulation.start(this.#simulation.addMachine(grant.member, grant.peers));
    } catch {
      // The request was rejected or has an unknown outcome. A member that never joins is removed at the end of the run.
    } finally {
      done();
    }
  }

  async #removeMachine(victim: ReplicaMachine): Promise<void> {
    const activeMachines = this.#simulation.machines.filter(({ isRemoved }) => !isRemoved);
    const coordinator = this.#random.pick(this.#simulation.running());
    if (this.isChangingMembers || activeMachines.length < 3 || coordinator === undefined) return;
    if (activeMachines.some((each) => each.isRejoining || each.mayBeCorrupt || each.isMarkedCorrupt)) return;
    // As in `#canDestroy`, wait until all machines know each other's addresses.
    if (this.#hasMoved && !this.areAddressesKnown()) return;
    const done = this.#beginChange();
    this.#simulation.trace(`-- remove ${victim.name}`);
    try {
      await coordinator.node?.admin("removeMember", victim.memberId);
      victim.isRemoved = true;
      victim.crash(false);
    } catch {
      // The request was rejected or has an unknown outcome. The end of the run handles both cases.
    } finally {
      done();
    }
  }

  /** Schedules an action after a random delay in the range. By default, it is skipped if the adversary has stopped. */
  #later(fromMs: number, toMs: number, action: () => void, onlyWhileActive = true): void {
    this.#simulation.time.after(this.#random.between(fromMs, toMs), () => {
      if (this.#isActive || !onlyWhileActive) action();
    });
  }
}
