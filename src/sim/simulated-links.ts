/**
 * Simulates network link faults: cut links, and packet loss, duplication and delay. Packet contents are left to the
 * caller.
 */

import type { SeededRandom } from "./seeded-random.ts";

export interface LinkQuality {
  dropProbability: number;
  duplicateProbability: number;
  minDelayMs: number;
  /** Most packets arrive much sooner. The varying delays reorder packets. */
  maxDelayMs: number;
}

export const goodLinks: LinkQuality = {
  dropProbability: 0,
  duplicateProbability: 0,
  minDelayMs: 0.2,
  maxDelayMs: 2,
};

export class SimulatedLinks {
  quality: LinkQuality = goodLinks;
  readonly #random: SeededRandom;
  /** The cut links, as "from>to". */
  #cut = new Set<string>();

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** Returns the delay of each copy of a packet that is sent now. An empty list means that the packet is lost. */
  delaysMs(from: number, to: number): number[] {
    if (!this.connects(from, to) || this.#random.chance(this.quality.dropProbability)) return [];
    const delays = [this.delayMs()];
    if (this.#random.chance(this.quality.duplicateProbability)) delays.push(this.delayMs());
    return delays;
  }

  delayMs(): number {
    const { minDelayMs, maxDelayMs } = this.quality;
    const share = this.#random.fraction();
    return minDelayMs + (maxDelayMs - minDelayMs) * share ** 3;
  }

  connects(from: number, to: number): boolean {
    return this.#cut.size === 0 || !this.#cut.has(`${from}>${to}`);
  }

  /** Cuts one direction. */
  cut(from: number, to: number): void {
    this.#cut.add(`${from}>${to}`);
  }

  /** Cuts both directions between the groups. */
  partition(left: readonly number[], right: readonly number[]): void {
    for (const a of left) {
      for (const b of right) {
        this.cut(a, b);
        this.cut(b, a);
      }
    }
  }

  heal(): void {
    this.#cut.clear();
  }
}
