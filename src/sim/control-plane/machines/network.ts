/** The wires between machines: each direction of each pair may lose some packets, or all. */

import type { SeededRandom } from "../../seeded-random.ts";
import type { Machine } from "./machine.ts";

/** The share of the packets from one machine to another that is lost. */
type Damage = (from: Machine, to: Machine) => number;

/** Linux's least timeout of a retransmission; it doubles with each. */
const retransmitMs = 200;

export class Network {
  readonly #random: SeededRandom;
  readonly #damages = new Set<Damage>();

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** Returns how to mend it. */
  damage(damage: Damage): () => void {
    this.#damages.add(damage);
    return () => this.#damages.delete(damage);
  }

  /** Whether any packet arrives. */
  carries(from: Machine, to: Machine): boolean {
    return this.#loss(from, to) < 1;
  }

  /** Whether the two machines' processes can talk with each other. */
  connects(a: Machine, b: Machine): boolean {
    return a.isServing && b.isServing && this.carries(a, b) && this.carries(b, a);
  }

  isLossless(a: Machine, b: Machine): boolean {
    return this.#loss(a, b) + this.#loss(b, a) === 0;
  }

  /** Whether the other kernel's answer to one packet comes back. */
  ping(from: Machine, to: Machine): boolean {
    return !this.#random.chance(this.#loss(from, to)) && !this.#random.chance(this.#loss(to, from));
  }

  /** How long TCP takes for a message. */
  delayMs(from: Machine, to: Machine): number {
    const loss = this.#loss(from, to);
    let lost = 0;
    while (loss < 1 && this.#random.chance(loss)) lost++;
    return this.#random.between(1, 4) + retransmitMs * (2 ** lost - 1);
  }

  #loss(from: Machine, to: Machine): number {
    if (!from.isUp || !to.isUp) return 1;
    let loss = 0;
    if (from !== to) for (const damage of this.#damages) loss = Math.max(loss, damage(from, to));
    return loss;
  }
}
