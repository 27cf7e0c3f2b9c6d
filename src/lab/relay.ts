/**
 * The forwarding logic of the user-space switch between the simulated hosts of `trivet lab`, without I/O. It learns MAC
 * addresses, floods frames with unknown destinations, and injects partitions, loss, delay and duplication. Each host
 * has one port.
 */
import type { RelayDelay } from "./state.ts";

export interface RelayFaults {
  /** Frames from the first port to the second are dropped. */
  cuts: [from: number, to: number][];
  /** The percentage of frames to drop, by source port. */
  loss: Record<number, number>;
  /** The delay, jitter and duplication, by source port. */
  delay: Record<number, RelayDelay>;
}

export interface Delivery {
  port: number;
  afterMs: number;
}

const macBytes = 6;

export class Relay {
  readonly #ports: readonly number[];
  /** Returns a number in [0, 1). */
  readonly #random: () => number;
  readonly #portsByMac = new Map<string, number>();
  #cuts = new Set<string>();
  #faults: RelayFaults = { cuts: [], loss: {}, delay: {} };

  constructor(ports: readonly number[], random: () => number) {
    this.#ports = ports;
    this.#random = random;
  }

  setFaults(faults: RelayFaults): void {
    this.#faults = faults;
    this.#cuts = new Set(faults.cuts.map(([from, to]) => `${from}-${to}`));
  }

  /** Returns the ports that a frame from port `from` is forwarded to, each with its delay. */
  receive(from: number, frame: Uint8Array): Delivery[] {
    if (!this.#ports.includes(from) || frame.length < 2 * macBytes) return [];
    const source = macAt(frame, macBytes);
    this.#portsByMac.set(source, from);
    if (this.#chance(this.#faults.loss[from])) return [];
    // The lowest bit of the first byte marks a multicast or broadcast address.
    const learnedPort = (frame[0]! & 1) === 1 ? undefined : this.#portsByMac.get(macAt(frame, 0));
    const targets = learnedPort === undefined ? this.#ports : [learnedPort];
    const deliveries: Delivery[] = [];
    for (const port of targets) {
      if (port === from || this.#cuts.has(`${from}-${port}`)) continue;
      deliveries.push({ port, afterMs: this.#delayMs(from) });
      if (this.#chance(this.#faults.delay[from]?.duplicatePercent))
        deliveries.push({ port, afterMs: this.#delayMs(from) });
    }
    return deliveries;
  }

  #delayMs(from: number): number {
    const delay = this.#faults.delay[from];
    return delay === undefined ? 0 : delay.ms + delay.jitterMs * this.#random();
  }

  #chance(percent: number | undefined): boolean {
    return percent !== undefined && this.#random() * 100 < percent;
  }
}

function macAt(frame: Uint8Array, offset: number): string {
  let text = "";
  for (let index = offset; index < offset + macBytes; index++) text += String.fromCharCode(frame[index]!);
  return text;
}
