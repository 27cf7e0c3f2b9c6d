/**
 * Simulates the Raft core for one seed, with machines, clients and an adversary that injects faults. Invariants are
 * checked after every step. After the faults stop, the cluster must make progress.
 */

import { configurationOf, isJoint, membersOf } from "#datastore/raft/configuration.ts";
import type { Entry, Message, NodeId } from "#datastore/raft/types.ts";
import { CoreAdversary } from "./core-adversary.ts";
import { CoreInvariants } from "./core-invariants.ts";
import { CoreMachine } from "./core-machine.ts";
import type { CoreState, DeliberateFault } from "./core-machine.ts";
import { SeededRandom } from "./seeded-random.ts";
import { goodLinks, SimulatedLinks } from "./simulated-links.ts";
import { SimulatedTime } from "./simulated-time.ts";
import { Violation } from "./violation.ts";

export interface CoreReport {
  seed: number;
  steps: number;
  committed: number;
  terms: number;
  reads: number;
  membershipChanges: number;
  /** A hash of all events. Two runs of the same seed must have the same digest. */
  digest: number;
}

export interface CoreSimulationOptions {
  fault?: DeliberateFault;
  /** Restricts the kinds of faults. By default, the seed selects them. */
  only?: readonly string[];
  /** The duration of the fault phase. */
  faultyMs?: number;
  trace?(line: string): void;
}

const recoveryTimeoutMs = 30_000;
const initialIndex = 1;

export class CoreSimulation {
  readonly time = new SimulatedTime();
  readonly machines = new Map<NodeId, CoreMachine>();
  readonly links: SimulatedLinks;
  readonly #seed: number;
  readonly #options: CoreSimulationOptions;
  readonly #invariants = new CoreInvariants(this.machines);
  readonly #random: SeededRandom;
  readonly #adversary: CoreAdversary;
  /** For each pending read, the highest committed index when it started. */
  readonly #reads = new Map<string, number>();
  #steps = 0;
  #readsDone = 0;
  #counter = 0;
  #digest = 0;
  #faultsStopped = false;

  constructor(seed: number, options: CoreSimulationOptions = {}) {
    this.#seed = seed;
    this.#options = options;
    this.#random = new SeededRandom(seed, "clients");
    this.links = new SimulatedLinks(new SeededRandom(seed, "links"));
    this.#adversary = new CoreAdversary(this, new SeededRandom(seed, "adversary"), options.only);
    const count = this.#random.pick([1, 2, 3, 3, 3, 4, 5]) ?? 3;
    const voters = Array.from({ length: count }, (_, position) => position + 1);
    const confState = configurationOf(voters);
    for (const id of voters) this.addMachine(id, { index: initialIndex, term: 1, hash: 0, confState });
  }

  /** Throws a Violation, or an AssertionError from the Raft core. */
  run(): CoreReport {
    this.#scheduleClient();
    this.#adversary.start();
    this.#runUntil(this.#options.faultyMs ?? 25_000);
    this.#adversary.stop();
    this.#faultsStopped = true;
    this.links.heal();
    this.links.quality = goodLinks;
    for (const machine of this.machines.values()) {
      machine.flushMs = 2;
      if (machine.isPaused) machine.resume();
      if (!machine.isRunning && !this.#adversary.isRemoved(machine.id)) machine.start();
    }
    this.#requireProgress();
    return {
      seed: this.#seed,
      steps: this.#steps,
      committed: this.#invariants.maxCommitted,
      terms: Math.max(...[...this.machines.values()].map(({ node }) => node?.member.term ?? 0)),
      reads: this.#readsDone,
      membershipChanges: this.#adversary.membershipChanges,
      digest: this.#digest,
    };
  }

  /** Returns the leader with the highest term among all machines. */
  leader(): CoreMachine | undefined {
    let newest: CoreMachine | undefined;
    for (const machine of this.machines.values()) {
      if (machine.node?.role !== "leader") continue;
      if (machine.node.member.term > (newest?.node?.member.term ?? 0)) newest = machine;
    }
    return newest;
  }

  addMachine(id: NodeId, initial: CoreState): CoreMachine {
    const machine = new CoreMachine(id, initial, {
      time: this.time,
      random: new SeededRandom(this.#seed, `machine ${id}`),
      fault: this.#options.fault ?? {},
      events: {
        send: (message, state) => this.#send(message, state),
        onEntries: (from, entries) => this.#invariants.onEntries(from, entries),
        onApplied: (from, entry) => this.#onApplied(from, entry),
        onRead: (_from, context, index) => this.#onRead(context, index),
        onStep: (from) => this.#invariants.afterStep(from),
        trace: (line) => this.trace(line),
      },
    });
    this.machines.set(id, machine);
    machine.start();
    return machine;
  }

  trace(line: string): void {
    this.#options.trace?.(`${(this.time.nowMs / 1000).toFixed(3)} ${line}`);
  }

  #runUntil(untilMs: number): void {
    while (this.time.step(untilMs)) this.#steps++;
  }

  #send(message: Message, state: CoreState | undefined): void {
    const { from, to } = message;
    const voter =
      message.type === "voteResponse" && message.reject !== true ? this.machines.get(from) : undefined;
    if (voter !== undefined) {
      this.#invariants.onVoted(voter, message);
      this.#adversary.onVoted(voter);
    }
    this.#addToDigest(`${message.type} ${from} ${to} ${message.term} ${message.index}`);
    const delays = this.links.delaysMs(from, to);
    for (const delayMs of delays) {
      this.time.after(delayMs, () => {
        if (this.links.connects(from, to)) this.machines.get(to)?.receive(message, state);
      });
    }
    // A transport sometimes reports a broken connection, and an unacknowledged snapshot always times out.
    const isLost = delays.length === 0;
    const isSnapshot = message.type === "snapshot";
    if (!isSnapshot && !(isLost && this.#random.chance(0.1))) return;
    this.time.after(this.links.delayMs() * 2 + (isLost ? 1 : 100), () => {
      this.machines.get(from)?.withNode((node) => {
        if (isSnapshot) node.onSnapshotFailed(to);
        else node.onUnreachable(to);
      });
    });
  }

  #onApplied(machine: CoreMachine, entry: Entry): void {
    this.#addToDigest(`${machine.id} applies ${entry.index}`);
    this.#invariants.onApplied(machine);
  }

  /** Checks linearizability: a read must see everything that was committed when it started. */
  #onRead(context: string, index: number): void {
    const minIndex = this.#reads.get(context);
    if (minIndex === undefined) return;
    this.#reads.delete(context);
    this.#readsDone++;
    if (index < minIndex)
      throw new Violation(`stale read: index ${index}, but ${minIndex} was committed before it began`);
  }

  #scheduleClient(): void {
    this.time.after(this.#random.between(1, 40), () => {
      this.#actAsClient();
      if (!this.#faultsStopped) this.#scheduleClient();
    });
  }

  #actAsClient(): void {
    const machine = this.#random.pick([...this.machines.values()]);
    if (machine === undefined || !machine.isRunning) return;
    this.#counter++;
    if (this.#random.chance(0.3)) {
      const context = `read ${this.#counter}`;
      this.#reads.set(context, this.#invariants.maxCommitted);
      machine.withNode((node) => node.readIndex(context));
    } else {
      // As in a replica, a write goes to the leader that the machine knows, which may be deposed.
      this.#propose(this.machines.get(machine.node?.member.leader ?? 0) ?? machine);
    }
  }

  #propose(machine: CoreMachine): void {
    const data = new TextEncoder().encode(String(this.#counter).padEnd(this.#random.integer(200)));
    machine.withNode((node) => node.propose(data));
  }

  /** Without faults, all members must commit a new entry and reach the same state within the timeout. */
  #requireProgress(): void {
    const startMs = this.time.nowMs;
    let targetIndex: number | undefined;
    while (this.time.nowMs < startMs + recoveryTimeoutMs) {
      this.#runUntil(this.time.nowMs + 500);
      const leader = this.leader();
      if (leader?.node === undefined) continue;
      targetIndex ??= leader.node.member.log.lastIndex + 1;
      // The leader rejects proposals until it has applied its backlog.
      if (leader.node.member.log.lastIndex < targetIndex) {
        this.#counter++;
        this.#propose(leader);
      }
      if (this.#hasReached(targetIndex, leader)) return;
    }
    throw new Violation(`no progress within ${recoveryTimeoutMs} ms after the faults ended`);
  }

  #hasReached(targetIndex: number, leader: CoreMachine): boolean {
    if (leader.node === undefined || isJoint(leader.node.member.configuration)) return false;
    return membersOf(leader.node.member.configuration).every((id) => {
      const member = this.machines.get(id);
      return (
        member !== undefined && member.state.index >= targetIndex && member.state.index === leader.state.index
      );
    });
  }

  #addToDigest(text: string): void {
    let digest = this.#digest;
    for (let position = 0; position < text.length; position++) {
      digest = Math.imul(digest ^ text.charCodeAt(position), 0x01000193);
    }
    this.#digest = (digest ^ Math.round(this.time.nowMs * 1000)) >>> 0;
  }
}
