/**
 * A simplified model of leader election; Raft itself has separate simulations. After an election timeout, a
 * control-plane node that can reach a quorum becomes the leader.
 */

import type { PeerStatus } from "#control-plane/manager/options.ts";
import { offlineMs } from "#datastore/replica/roles/liveness-tracker.ts";
import type { SeededRandom } from "../../seeded-random.ts";
import type { World } from "../world.ts";
import type { Machine } from "./machine.ts";
import type { Network } from "./network.ts";

const electionMs = 500;
/** As measured by the `latency` simulation. */
const flushesPerElection = 3.5;

export class Quorum {
  readonly voters: readonly Machine[];
  /** How long a flush takes on every voter. */
  flushMs = 0;
  readonly #world: World;
  readonly #network: Network;
  readonly #random: SeededRandom;
  #elected: { machine: Machine; process: Machine["process"] } | undefined;
  #electionAtMs = 0;
  #electedAtMs = 0;
  /** When the leader last had contact with each voter. A new leader initially assumes that all voters are online. */
  readonly #lastContactMs = new Map<Machine, number>();

  constructor(world: World, network: Network, voters: readonly Machine[]) {
    this.voters = voters;
    this.#world = world;
    this.#network = network;
    this.#random = world.stream("elections");
  }

  /** The machine that considers itself the leader, which it still does briefly after losing its quorum. */
  get elected(): Machine | undefined {
    const { machine, process } = this.#elected ?? {};
    return machine?.process === process ? machine : undefined;
  }

  /** The leader that can currently commit writes. */
  get leader(): Machine | undefined {
    const { elected } = this;
    return elected !== undefined && this.#hasQuorum(elected) ? elected : undefined;
  }

  /** Returns true if this control-plane node's API server can read and write. */
  serves(machine: Machine): boolean {
    const { leader } = this;
    return leader !== undefined && this.#network.connects(machine, leader);
  }

  /** Returns the member status that this voter's replica receives from the leader. */
  statusFor(machine: Machine): PeerStatus {
    const { clock, backend } = this.#world;
    const { elected } = this;
    const members = this.voters.map((each) => ({
      name: each.name,
      online: clock.monotonicMs() - (this.#lastContactMs.get(each) ?? this.#electedAtMs) < offlineMs,
      lagEntries: this.#lastContactMs.has(each) ? 0 : -1,
      isLeader: each === elected,
      flushMs: this.flushMs,
    }));
    return {
      ready: elected !== undefined && this.#network.canReach(elected, machine),
      term: backend.term,
      members,
    };
  }

  tick(): void {
    const { clock, backend, trace } = this.#world;
    const nowMs = clock.monotonicMs();
    const { leader } = this;
    for (const each of this.voters) if (this.serves(each)) this.#lastContactMs.set(each, nowMs);
    if (leader === undefined) {
      if (nowMs < this.#electionAtMs) return;
      const machine = this.#random.pick(this.voters.filter((each) => this.#hasQuorum(each)));
      this.#elected = machine && { machine, process: machine.process };
      this.#electedAtMs = nowMs;
      this.#lastContactMs.clear();
      if (machine !== undefined) trace(`${machine.name} leads in term ${++backend.term}`);
    }
    this.#electionAtMs =
      nowMs + this.#random.between(electionMs, 2 * electionMs) + flushesPerElection * this.flushMs;
  }

  /** Forces an election without a node failure, as lost heartbeats would. */
  depose(): void {
    this.#elected = undefined;
  }

  #hasQuorum(machine: Machine): boolean {
    return (
      this.voters.filter((each) => this.#network.connects(machine, each)).length > this.voters.length / 2
    );
  }
}
