/**
 * The order in which machines watch each other, the same on every node. It is shuffled, because machines that joined
 * one after the other tend to share a rack, and so to die together with those who watch them.
 */
import { hash } from "node:crypto";

/** The others, beginning with the one that follows `self`. */
export function ringAfter(self: string, others: readonly string[]): string[] {
  const start = placeOf(self);
  return others
    .map((address) => ({ address, distance: (placeOf(address) - start) >>> 0 }))
    .sort((a, b) => a.distance - b.distance)
    .map(({ address }) => address);
}

function placeOf(address: string): number {
  return Number.parseInt(hash("sha256", address).slice(0, 8), 16);
}
