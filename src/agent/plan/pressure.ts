/** What a node is short of, and the conditions that say so. */
import { signals } from "./upkeep-settings.ts";
import type { Signal, UpkeepSettings } from "./upkeep-settings.ts";

export type Pressure = "MemoryPressure" | "DiskPressure" | "PIDPressure";

/** In bytes, inodes or process ids. */
export type Supplies = Readonly<Record<Signal, { available: number; capacity: number }>>;

export interface Shortage {
  signal: Signal;
  pressure: Pressure;
  available: number;
  threshold: number;
}

const pressures: Readonly<Record<Signal, Pressure>> = {
  "memory.available": "MemoryPressure",
  "nodefs.available": "DiskPressure",
  "nodefs.inodesFree": "DiskPressure",
  "pid.available": "PIDPressure",
};

/** Memory first. Of what is not counted, as the inodes of some file systems, there is no shortage. */
export function shortagesOf(supplies: Supplies, thresholds: UpkeepSettings["thresholds"]): Shortage[] {
  return signals.flatMap((signal) => {
    const [{ available, capacity }, given] = [supplies[signal], thresholds[signal]];
    const threshold = "amount" in given ? given.amount : Math.floor(given.fraction * capacity);
    return capacity > 0 && available < threshold
      ? [{ signal, pressure: pressures[signal], available, threshold }]
      : [];
  });
}
