/**
 * Runs two key rotations with the real planner and phase table, on a model of the nodes. Nodes crash, the site loses
 * power, leaders change, and each node stores and reports its position in separate steps.
 */
import { initialPosition, isBefore, keyUseAt } from "#cluster/pki/phases.ts";
import type { KeyUse, Position } from "#cluster/pki/phases.ts";
import type { Participant } from "#cluster/rotation/messages.ts";
import { planRotation, tokenRereadMs } from "#cluster/rotation/plan.ts";
import type { PhaseTimes } from "#cluster/rotation/plan.ts";
import { SeededRandom } from "../seeded-random.ts";
import { Violation } from "../violation.ts";

export interface RotationSimulationOptions {
  trace?: ((line: string) => void) | undefined;
  /** Tests replace these functions with faulty ones. */
  plan?: typeof planRotation;
  keyUse?: typeof keyUseAt;
}

interface Machine extends Pick<Participant, "name" | "role" | "isVoter"> {
  downUntilMs: number;
  stored: Position;
  reported: Position;
  /** The machine has been down, and has not caught up yet. Only then may others reject it. */
  isReturning: boolean;
  /** The generation of the token in a pod's file, and of the one that the pod's program has read. */
  token: { file: number; cached: number; readMs: number };
  refreshedFor: number;
}

const tickMs = 250;
const faultyMs = 240_000;
const deadlineMs = faultyMs + 600_000;
const lastGeneration = 3;

export class RotationSimulation {
  readonly #seed: number;
  readonly #random: SeededRandom;
  readonly #options: RotationSimulationOptions;
  readonly #use: typeof keyUseAt;
  readonly #machines: Machine[];
  /** The faults that were injected, each with its phase. */
  readonly #faults = new Set<string>();
  #nowMs = 0;
  #position = initialPosition;
  #pendingSecrets: string[] = [];
  #leader: { machine: Machine; electedMs: number; times?: PhaseTimes } | undefined;

  constructor(seed: number, options: RotationSimulationOptions = {}) {
    this.#seed = seed;
    this.#random = new SeededRandom(seed);
    this.#options = options;
    // The checks compare every pair of machines at each step, but positions rarely change.
    const uses = new Map<Position, KeyUse>();
    this.#use = (position) => uses.getOrInsertComputed(position, options.keyUse ?? keyUseAt);
    const third = this.#random.chance(0.5) ? "witness" : "control-plane";
    const roles = ["control-plane", "control-plane", third, "control-plane", "worker", "worker"] as const;
    this.#machines = roles.map((role, index) => ({
      name: `n${index + 1}`,
      role,
      isVoter: index < 3,
      downUntilMs: 0,
      stored: initialPosition,
      reported: initialPosition,
      isReturning: false,
      token: { file: 1, cached: 1, readMs: -this.#random.integer(tokenRereadMs) },
      refreshedFor: 1,
    }));
  }

  /** Throws a Violation if an invariant fails, or if the rotations do not finish after the faults have ended. */
  run(): { seed: number; steps: number; faults: string[] } {
    const end = { generation: lastGeneration, phase: "done" } as const;
    for (; this.#machines.some(({ reported }) => isBefore(reported, end)); this.#nowMs += tickMs) {
      if (this.#nowMs > deadlineMs) throw new Violation(`the rotation is stuck in ${this.#position.phase}`);
      if (this.#nowMs < faultyMs) this.#injectFault();
      this.#elect();
      for (const machine of this.#running()) this.#work(machine);
      this.#lead();
      this.#check();
    }
    return { seed: this.#seed, steps: this.#nowMs / tickMs, faults: [...this.#faults] };
  }

  #running(): Machine[] {
    return this.#machines.filter(({ downUntilMs }) => downUntilMs <= this.#nowMs);
  }

  #accepts(server: Machine, generation: number): boolean {
    return this.#use(server.stored).accepted.includes(generation);
  }

  #connects(a: Machine, b: Machine): boolean {
    return this.#accepts(a, this.#use(b.stored).signer) && this.#accepts(b, this.#use(a.stored).signer);
  }

  #isOnline(machine: Machine): boolean {
    const leader = this.#leader?.machine;
    return leader !== undefined && this.#running().includes(machine) && this.#connects(leader, machine);
  }

  #injectFault(): void {
    const random = this.#random;
    if (!random.chance(this.#position.phase === "refresh" ? 0.003 : 0.02)) return;
    const [fault, victims] = random.pick<[string, (Machine | undefined)[]]>([
      ["crash", [random.pick(this.#machines)]],
      ["leader crash", [this.#leader?.machine]],
      ["power cut", this.#machines],
    ])!;
    this.#faults.add(`${fault} in ${this.#position.phase}`);
    for (const machine of victims.filter((each) => each !== undefined)) {
      machine.downUntilMs = this.#nowMs + random.between(tickMs, random.chance(0.2) ? 200_000 : 15_000);
      machine.isReturning = true;
      this.#trace(`${fault}: ${machine.name} is down until ${machine.downUntilMs}`);
    }
  }

  #elect(): void {
    const voters = this.#running().filter(({ isVoter }) => isVoter);
    const electable = voters.filter(
      (each) =>
        each.role !== "witness" && voters.some((other) => other !== each && this.#connects(each, other)),
    );
    if (electable.some((each) => each === this.#leader?.machine)) return;
    const machine = this.#random.pick(electable);
    this.#leader = machine && { machine, electedMs: this.#nowMs };
  }

  #work(machine: Machine): void {
    const { token } = machine;
    if (machine.isReturning || this.#nowMs - token.readMs >= tokenRereadMs)
      Object.assign(token, { cached: token.file, readMs: this.#nowMs });
    if (!this.#random.chance(0.5)) return;
    const server = this.#random.pick(this.#running().filter(({ role }) => role === "control-plane"));
    if (server === undefined) return;
    const readsRecord = machine.role === "control-plane" && this.#isOnline(machine);
    const seen = readsRecord ? this.#position : server.stored;
    if (isBefore(machine.stored, seen)) machine.stored = seen;
    else if (this.#isOnline(machine) && this.#isOnline(server)) this.#report(machine, server);
  }

  #report(machine: Machine, server: Machine): void {
    const { podTokens } = this.#use(machine.stored);
    // An API server that has just started follows the record before it serves.
    if (server.isReturning && isBefore(server.stored, this.#position)) return;
    if (machine.refreshedFor < podTokens || this.#random.chance(0.01)) {
      machine.token.file = this.#use(server.stored).tokenSigner;
      machine.refreshedFor = podTokens;
      // An immediate rotation makes no promise about the token that a program has already read.
      if (machine.stored.isImmediate) machine.token.cached = machine.token.file;
      return;
    }
    machine.reported = machine.stored;
    if (!isBefore(machine.stored, this.#position)) machine.isReturning = false;
  }

  #lead(): void {
    const leader = this.#leader;
    const position = this.#position;
    if (leader === undefined || isBefore(leader.machine.reported, position)) return;
    if (position.phase === "done") return this.#start();
    // A new leader has not heard from the other members yet, and a dead worker's Node stays Ready.
    const nodes = this.#machines.map((each) => ({
      ...each,
      isOnline: each.role === "worker" || (this.#nowMs - leader.electedMs > 1000 && this.#isOnline(each)),
      position: each.reported,
    }));
    const view = { position, nodes, pendingSecrets: this.#pendingSecrets };
    const { step, times } = (this.#options.plan ?? planRotation)(view, leader.times, this.#nowMs);
    leader.times = times;
    if (step.type !== "wait") this.#trace(`${leader.machine.name}: ${JSON.stringify(step)}`);
    if (step.type === "advance") this.#position = { ...position, phase: step.phase };
    if (step.type !== "replace") return;
    const exposed = this.#machines.find(
      (each) => !each.isReturning && this.#accepts(each, position.generation - 1),
    );
    if (exposed) throw new Violation(`the old keys can read the new ${step.secret} through ${exposed.name}`);
    this.#pendingSecrets = this.#pendingSecrets.filter((each) => each !== step.secret);
  }

  #start(): void {
    if (this.#position.generation === lastGeneration) return;
    const generation = this.#position.generation + 1;
    this.#position = { generation, phase: "accept", isImmediate: this.#random.chance(0.5) };
    this.#pendingSecrets = ["data key", "join tokens"];
    this.#trace(`started ${JSON.stringify(this.#position)}`);
  }

  #check(): void {
    const { phase, isImmediate } = this.#position;
    if (phase === "done" && this.#pendingSecrets.length > 0) throw new Violation("a secret was not replaced");
    const healthy = this.#machines.filter(({ isReturning }) => !isReturning);
    for (const server of healthy) {
      const { accepted, tokenSigner, settled } = this.#use(server.stored);
      if (Math.max(settled, server.stored.isImmediate ? tokenSigner : 0) > Math.min(...accepted))
        throw new Violation(`${server.name} gives new credentials to the holder of the old keys`);
      if (phase === "done" && accepted.length > 1) throw new Violation(`${server.name} accepts retired keys`);
      for (const client of healthy) {
        if (!this.#connects(server, client))
          throw new Violation(`${server.name} and ${client.name} are cut off`);
        if ((!isImmediate || phase === "done") && !accepted.includes(client.token.cached))
          throw new Violation(`${server.name} rejects the token of a pod on ${client.name}`);
      }
    }
  }

  #trace(line: string): void {
    this.#options.trace?.(`${this.#nowMs} ${line}`);
  }
}
