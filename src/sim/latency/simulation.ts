/**
 * Checks liveness on slow disks and links, with real replicas and real fencing renewals. A seed selects what is slow
 * and what happens to the leader. A new leader must serve in time and keep its term, no healthy voter may be replaced,
 * and no running node's fencing promise may expire.
 */

import { defaultConfig } from "#datastore/replica/replica-config.ts";
import { defaultTargets } from "#datastore/replica/replica-node.ts";
import { fencingTimes } from "#kube/contracts/fencing.ts";
import type { ReplicaMachine } from "../replica-machine.ts";
import { ReplicaSimulation } from "../replica-simulation.ts";
import type { ReplicaWorld } from "../replica-world.ts";
import { SeededRandom } from "../seeded-random.ts";
import { goodLinks } from "../simulated-links.ts";
import { Violation } from "../violation.ts";
import { FencedNode } from "./fenced-node.ts";

type Step<Result> = (world: ReplicaWorld, random: SeededRandom) => Result;

const electionLimitMs = 15_000;
/** Long enough for a promise to expire, and for a voter to be replaced. */
const observationMs = 25_000;
/** A new segment costs a flush. The replica simulation's tiny segments would add one to every few writes. */
const segmentBytes = 1 << 20;

export const conditions = {
  fast: () => undefined,
  slowDisks: ({ machines }) => slowDown(machines, 1),
  erraticDisks: ({ machines }) => slowDown(machines, 0),
  someSlowDisks: ({ machines }, random) =>
    slowDown(
      machines.filter(() => random.chance(0.5)),
      0.9,
    ),
  slowLinks({ links }) {
    links.quality = { ...goodLinks, minDelayMs: 250, maxDelayMs: 260 };
  },
} satisfies Record<string, Step<void>>;

/** Each resolves when the leader has stopped leading. */
export const events = {
  async powerLoss(world, random) {
    await world.runFor(observationMs + random.integer(5000));
    (await currentLeader(world)).crash(true);
  },
  /** The members have had no time to measure the latency. */
  async earlyPowerLoss(world, random) {
    await world.runFor(random.integer(6000));
    (await currentLeader(world)).crash(true);
  },
  async transfer(world, random) {
    await world.runFor(observationMs + random.integer(5000));
    const leader = await currentLeader(world);
    leader.node?.membership.handOver().catch((error: unknown) => leader.trace(String(error)));
    await world.until(() => !leader.leads, "a leadership transfer", electionLimitMs);
  },
  async coldStart(world) {
    for (const machine of world.machines) machine.crash(true);
    for (const machine of world.machines) world.start(machine);
  },
} satisfies Record<string, Step<Promise<void>>>;

export interface LatencyOptions {
  /** Restricts the conditions, the events, or both. */
  only?: readonly string[] | undefined;
  trace?: ((line: string) => void) | undefined;
}

export interface LatencyReport {
  seed: number;
  steps: number;
  /** The time until a new leader had committed an entry. */
  electionMs: number;
  maxPromiseAgeMs: number;
  /** Each running member's flush time, according to the leader's status. */
  flushMs: number[];
}

/** Rejects with the first violation. */
export async function simulateLatency(
  seed: number,
  { only = [], trace }: LatencyOptions = {},
): Promise<LatencyReport> {
  const names = Object.keys({ ...conditions, ...events });
  const unknown = only.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`unknown name ${unknown}; valid names: ${names.join(", ")}`);
  const random = new SeededRandom(seed, "latency");
  const [condition, event] = [choose(conditions, only, random), choose(events, only, random)];
  const count = random.pick([3, 3, 4, 5])!;
  const targets = { ...defaultTargets, voters: count === 5 ? 5 : 3 };
  const { timeoutMs, keptLogBytes } = defaultConfig;
  const world = new ReplicaSimulation(seed, {
    settings: { timeoutMs, keptLogBytes, segmentBytes, targets },
    ...(trace && { trace }),
  });
  try {
    await world.bootstrap(count);
    world.trace(`-- ${condition}, ${event}`);
    return { seed, ...(await run(world, random, condition, event)) };
  } catch (error) {
    throw error instanceof Violation ? new Violation(`${condition}, ${event}: ${error.message}`) : error;
  } finally {
    for (const machine of world.machines) machine.state.close();
  }
}

async function run(
  world: ReplicaWorld,
  random: SeededRandom,
  condition: keyof typeof conditions,
  event: keyof typeof events,
): Promise<Omit<LatencyReport, "seed">> {
  let nodes = event === "coldStart" ? undefined : await startFencing(world, random);
  const { voters } = (await currentLeader(world)).node!.replica.confState;
  if (random.chance(0.5)) writeContinuously(world, random);
  conditions[condition](world, random);
  await events[event](world, random);
  world.trace("-- the leader is gone");
  const lostAtMs = world.time.nowMs;
  const leader = (await currentLeader(world)).node!;
  const electionMs = world.time.nowMs - lostAtMs;
  nodes ??= await startFencing(world, random);
  const { term } = leader.status();
  await world.runFor(observationMs);
  await requireReads(world);

  const status = leader.status();
  if (status.term !== term)
    throw new Violation(`the term rose from ${term} to ${status.term} without a failure`);
  const members = world.running().map(({ id, name }) => {
    const member = status.members.find((each) => each.name === name)!;
    if (member.problem !== undefined) throw new Violation(`status says of ${name}: ${member.problem}`);
    if (voters.includes(id) && member.role !== "voter") throw new Violation(`${name} was demoted`);
    return member;
  });
  const maxPromiseAgeMs = Math.max(
    ...nodes.map(({ machine, maxAgeMs }) => (machine.isRunning ? maxAgeMs : 0)),
  );
  if (maxPromiseAgeMs >= fencingTimes.expiryMs)
    throw new Violation(`a healthy node did not renew its promise for ${Math.round(maxPromiseAgeMs)} ms`);
  return {
    steps: world.time.steps,
    electionMs,
    maxPromiseAgeMs,
    flushMs: members.map(({ flushMs = 0 }) => flushMs),
  };
}

function choose<Name extends string>(
  steps: Record<Name, unknown>,
  only: readonly string[],
  random: SeededRandom,
): Name {
  const names = Object.keys(steps) as Name[];
  return random.pick(names.filter((name) => only.includes(name))) ?? random.pick(names)!;
}

/** A flush takes up to 2 s, and at least `minShare` of that. */
function slowDown(machines: readonly ReplicaMachine[], minShare: number): void {
  for (const { disk } of machines) {
    disk.flushMs = 2000;
    disk.flushSpread = [minShare, 1];
  }
}

async function currentLeader(world: ReplicaWorld): Promise<ReplicaMachine> {
  await world.until(() => world.leader() !== undefined, "a leader", electionLimitMs);
  return world.leader()!;
}

async function startFencing(world: ReplicaWorld, random: SeededRandom): Promise<FencedNode[]> {
  const nodes: FencedNode[] = [];
  for (const machine of world.machines) {
    nodes.push(new FencedNode(world, machine));
    await world.runFor(random.integer(1500));
  }
  return nodes;
}

/** Keeps the disks busy, so that each write also waits for the flush before its own. */
function writeContinuously(world: ReplicaWorld, random: SeededRandom): void {
  const machine = random.pick(world.running());
  machine?.backend
    ?.transact({
      compare: [],
      success: [{ type: "put", key: "load", value: new Uint8Array(8) }],
      failure: [],
    })
    .catch((error: unknown) => machine.trace(`failed to write: ${String(error)}`));
  world.time.after(random.integer(600), () => writeContinuously(world, random));
}

async function requireReads(world: ReplicaWorld): Promise<void> {
  const waiting = new Set(world.running());
  for (const machine of waiting)
    machine.backend?.readRevision().then(
      () => waiting.delete(machine),
      (error: unknown) => machine.trace(`failed to read: ${String(error)}`),
    );
  await world.until(() => waiting.size === 0, "a read on each member", defaultConfig.timeoutMs);
}
