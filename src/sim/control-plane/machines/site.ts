/**
 * A simulated site: the machines of one cluster, their network, the leader election and the invariant checks. With
 * fencing, a node that cannot renew its Lease stops its StatefulSet pods, or is reset by its watchdog, so that they can
 * safely start elsewhere.
 */

import type { SeededRandom } from "../../seeded-random.ts";
import type { World } from "../world.ts";
import { Invariants } from "./invariants.ts";
import { Machine } from "./machine.ts";
import { Network } from "./network.ts";
import { NodeProcess } from "./node-process.ts";
import type { ProcessClock } from "./process-clock.ts";
import { Quorum } from "./quorum.ts";

export interface Layout {
  voters: number;
  workers: number;
  fencing: boolean;
  /** If false, pods have upstream's default tolerations. */
  podFailover: boolean;
  /** If true, the first worker runs upstream's kubelet and the third node has no watchdog. */
  mixed: boolean;
}

const tickMs = 100;

export class Site {
  readonly world: World;
  readonly layout: Layout;
  readonly random: SeededRandom;
  readonly machines: readonly Machine[];
  readonly network: Network;
  readonly quorum: Quorum;
  readonly invariants: Invariants;

  constructor(world: World, layout: Layout) {
    const { voters, workers, mixed } = layout;
    this.world = world;
    this.layout = layout;
    this.random = world.stream("machines");
    this.machines = Array.from(
      { length: voters + workers },
      (_, index) =>
        new Machine(this, {
          index,
          isWorker: index >= voters,
          isUpstream: mixed && index === voters,
          hasWatchdog: !mixed || index !== 2,
        }),
    );
    this.network = new Network(world.stream("network"));
    this.quorum = new Quorum(world, this.network, this.machines.slice(0, voters));
    this.invariants = new Invariants(this);
    this.#tick();
  }

  /** Returns true if the machine can be fenced, so that its StatefulSet pods must move when it fails. */
  fences(machine: Machine): boolean {
    return this.layout.fencing && !machine.isUpstream && machine.watchdog.exists;
  }

  spawn(machine: Machine, clock: ProcessClock): NodeProcess {
    return new NodeProcess(this, machine, clock);
  }

  #tick(): void {
    this.quorum.tick();
    this.invariants.tick();
    this.world.clock.setTimer(tickMs, () => this.#tick());
  }
}

export function drawLayout(random: SeededRandom): Layout {
  const voters = random.chance(0.85) ? 3 : 1;
  return {
    voters,
    workers: 3 - voters + random.integer(3),
    fencing: random.chance(0.7),
    mixed: random.chance(0.25),
    podFailover: random.chance(0.75),
  };
}
