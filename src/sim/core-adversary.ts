/**
 * Injects faults and administrative actions into the Raft core simulation: crashes, pauses, partitions, lossy links,
 * slow disks, compaction, membership changes and leadership transfers. The seed selects their kinds and frequency.
 */

import { ProposalDroppedError } from "#datastore/raft/types.ts";
import type { ConfChange, NodeId } from "#datastore/raft/types.ts";
import type { CoreMachine, CoreState } from "./core-machine.ts";
import type { SeededRandom } from "./seeded-random.ts";
import { goodLinks } from "./simulated-links.ts";
import type { SimulatedLinks } from "./simulated-links.ts";
import type { SimulatedTime } from "./simulated-time.ts";

/** The part of the simulation that the adversary can access. */
interface CoreWorld {
  readonly time: SimulatedTime;
  readonly machines: Map<NodeId, CoreMachine>;
  readonly links: SimulatedLinks;
  leader(): CoreMachine | undefined;
  addMachine(id: NodeId, initial: CoreState): CoreMachine;
  trace(line: string): void;
}

const emptyState = {
  index: 0,
  term: 0,
  hash: 0,
  confState: { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
};

type InjectFault = () => void;

export class CoreAdversary {
  membershipChanges = 0;
  readonly #simulation: CoreWorld;
  readonly #random: SeededRandom;
  readonly #enabledFaults: InjectFault[];
  readonly #meanIntervalMs: number;
  #isActive = false;
  /** If true, machines sometimes crash immediately after they vote. */
  #crashesVoters = false;
  #nextId: NodeId = 100;
  /** Machines that were removed from the cluster and powered off. */
  readonly #removed = new Set<NodeId>();

  /** `only` restricts the kinds of faults. By default, the seed selects them. */
  constructor(simulation: CoreWorld, random: SeededRandom, only?: readonly string[]) {
    this.#simulation = simulation;
    this.#random = random;
    const all: [string, InjectFault][] = [
      ["crashOne", () => this.#crashOne()],
      ["crashLeader", () => this.#crashLeader()],
      ["crashAll", () => this.#crashAll()],
      ["pauseOne", () => this.#pauseOne()],
      ["pauseLeader", () => this.#pauseLeader()],
      ["partition", () => this.#partition()],
      ["isolateLeader", () => this.#isolateLeader()],
      ["cutOneWay", () => this.#cutOneWay()],
      ["worsenLinks", () => this.#worsenLinks()],
      ["slowDisk", () => this.#slowDisk()],
      ["transfer", () => this.#transfer()],
      ["campaign", () => this.#campaign()],
      ["campaignTogether", () => this.#campaignTogether()],
      ["changeMembership", () => this.#changeMembership()],
      ["changeMembership", () => this.#changeMembership()],
      ["changeMembership", () => this.#changeMembership()],
      ["compact", () => this.#compact()],
      ["compact", () => this.#compact()],
      ["crashVoter", () => (this.#crashesVoters = true)],
    ];
    // A run with few kinds of faults explores each of them more deeply.
    const enableProbability = random.between(0.3, 1);
    this.#enabledFaults = all
      .filter(([name]) => (only === undefined ? random.chance(enableProbability) : only.includes(name)))
      .map(([, inject]) => inject);
    this.#meanIntervalMs = random.between(150, 1500);
  }

  start(): void {
    this.#isActive = true;
    this.#scheduleNext();
  }

  stop(): void {
    this.#isActive = false;
  }

  /**
   * May crash a machine that has just voted, to test that votes are durable. The machine restarts immediately, while
   * other candidates are still requesting votes.
   */
  onVoted(machine: CoreMachine): void {
    if (!this.#isActive || !this.#crashesVoters || this.#random.chance(0.5)) return;
    this.#simulation.time.after(0.1, () => {
      if (!machine.isRunning) return;
      this.#simulation.trace(`-- crash ${machine.id}, which has voted`);
      machine.crash();
      this.#simulation.time.after(1, () => {
        if (!machine.isRunning && !this.#removed.has(machine.id)) machine.start();
      });
    });
  }

  isRemoved(id: NodeId): boolean {
    return this.#removed.has(id);
  }

  #scheduleNext(): void {
    this.#simulation.time.after(this.#meanIntervalMs * this.#random.between(0.1, 2), () => {
      if (!this.#isActive) return;
      this.#random.pick(this.#enabledFaults)?.();
      this.#scheduleNext();
    });
  }

  #crashOne(): void {
    const machine = this.#random.pick(this.#running());
    if (machine !== undefined) this.#crash(machine);
  }

  #crashLeader(): void {
    const leader = this.#simulation.leader();
    if (leader !== undefined) this.#crash(leader);
  }

  #crashAll(): void {
    for (const machine of this.#running()) this.#crash(machine);
  }

  #crash(machine: CoreMachine): void {
    this.#simulation.trace(`-- crash ${machine.id}`);
    machine.crash();
    this.#simulation.time.after(this.#random.between(10, 3000), () => {
      if (!machine.isRunning && !this.#removed.has(machine.id)) machine.start();
    });
  }

  #pauseOne(): void {
    const machine = this.#random.pick(this.#running());
    if (machine !== undefined) this.#pause(machine);
  }

  #pauseLeader(): void {
    const leader = this.#simulation.leader();
    if (leader !== undefined) this.#pause(leader);
  }

  #pause(machine: CoreMachine): void {
    if (machine.isPaused) return;
    this.#simulation.trace(`-- pause ${machine.id}`);
    machine.pause();
    this.#simulation.time.after(this.#random.between(50, 4000), () => {
      if (machine.isPaused) machine.resume();
    });
  }

  #partition(): void {
    const left: NodeId[] = [];
    const right: NodeId[] = [];
    for (const id of this.#simulation.machines.keys()) (this.#random.chance(0.5) ? left : right).push(id);
    this.#simulation.trace(`-- partition ${left.join()} | ${right.join()}`);
    this.#simulation.links.partition(left, right);
    this.#healLater();
  }

  #isolateLeader(): void {
    const leader = this.#simulation.leader();
    if (leader === undefined) return;
    const others = [...this.#simulation.machines.keys()].filter((id) => id !== leader.id);
    this.#simulation.trace(`-- isolate leader ${leader.id}`);
    this.#simulation.links.partition([leader.id], others);
    this.#healLater();
  }

  #cutOneWay(): void {
    const ids = [...this.#simulation.machines.keys()];
    for (let cut = 0; cut < 3; cut++) {
      const from = this.#random.pick(ids);
      const to = this.#random.pick(ids);
      if (from !== undefined && to !== undefined) this.#simulation.links.cut(from, to);
    }
    this.#healLater();
  }

  #healLater(): void {
    this.#simulation.time.after(this.#random.between(100, 4000), () => this.#simulation.links.heal());
  }

  #worsenLinks(): void {
    this.#simulation.links.quality = {
      dropProbability: this.#random.pick([0, 0.02, 0.2]) ?? 0,
      duplicateProbability: this.#random.pick([0, 0.1]) ?? 0,
      minDelayMs: 0.2,
      maxDelayMs: this.#random.pick([2, 20, 200]) ?? 2,
    };
    this.#simulation.time.after(this.#random.between(500, 5000), () => {
      this.#simulation.links.quality = goodLinks;
    });
  }

  #slowDisk(): void {
    const machine = this.#random.pick([...this.#simulation.machines.values()]);
    if (machine === undefined) return;
    machine.flushMs = this.#random.pick([2, 20, 200]) ?? 2;
  }

  #compact(): void {
    this.#random.pick(this.#running())?.compact(this.#random.pick([0, 0, 5, 50]) ?? 0);
  }

  #transfer(): void {
    const target = this.#random.pick(this.#running());
    if (target !== undefined)
      this.#simulation.leader()?.withNode((node) => node.transferLeadership(target.id));
  }

  #campaign(): void {
    this.#random.pick(this.#running())?.withNode((node) => node.campaign());
  }

  /** Starts several campaigns at the same time, so that every vote matters. */
  #campaignTogether(): void {
    this.#simulation.links.quality = { ...goodLinks, maxDelayMs: 50 };
    this.#simulation.time.after(2000, () => (this.#simulation.links.quality = goodLinks));
    for (const machine of this.#running()) {
      if (this.#random.chance(0.6)) machine.withNode((node) => node.campaign());
    }
  }

  /** Keeps the number of voters between one and five, so that joint changes and small quorums are frequent. */
  #changeMembership(): void {
    const leader = this.#simulation.leader();
    if (leader?.node === undefined) return;
    const { voters, learners, votersOutgoing } = leader.node.status().confState;
    if (votersOutgoing.length > 0) return;
    const changes: ConfChange["changes"] = [];
    const count = this.#random.pick([1, 1, 2, 3]) ?? 1;
    let votersAfter = voters.length;
    const untouched = [...voters, ...learners];
    for (let step = 0; step < count; step++) {
      const position = this.#random.integer(untouched.length + 1);
      const nodeId = untouched.splice(position, 1)[0] ?? this.#addMachine();
      const isVoter = voters.includes(nodeId);
      if (isVoter && votersAfter > 1) {
        changes.push({ type: this.#random.pick(["remove", "addLearner"] as const) ?? "remove", nodeId });
        votersAfter--;
      } else if (!isVoter && votersAfter < 5) {
        changes.push({
          type: this.#random.pick(["addVoter", "addVoter", "addLearner"] as const) ?? "addVoter",
          nodeId,
        });
        if (changes.at(-1)?.type === "addVoter") votersAfter++;
      } else if (!isVoter) {
        changes.push({ type: "remove", nodeId });
      }
    }
    if (changes.length === 0) return;
    this.#propose(leader, { changes });
  }

  #propose(leader: CoreMachine, change: ConfChange): void {
    leader.withNode((node) => {
      try {
        node.proposeConfChange(change);
        this.membershipChanges++;
        const steps = change.changes.map(({ type, nodeId }) => `${type} ${nodeId}`).join(", ");
        this.#simulation.trace(`-- propose ${steps}`);
      } catch (error) {
        if (!(error instanceof ProposalDroppedError)) throw error;
      }
    });
  }

  /** Adds a machine with an empty state. IDs are never reused. */
  #addMachine(): NodeId {
    const id = this.#nextId++;
    this.#simulation.addMachine(id, emptyState);
    return id;
  }

  #running(): CoreMachine[] {
    return [...this.#simulation.machines.values()].filter(({ isRunning }) => isRunning);
  }
}
