/** Decides whether a gauge of the soak benchmark has stopped growing. */

/** A run has this many periods, which are half hours by default. */
export const periods = 6;
/** From the second period to the last. The first is the warm-up. */
const maxGrowth = 0.1;

export interface Limits {
  /** Replaces the limit on growth, for a value that takes most of a run to reach its bound. */
  maxPerNode?: number;
  /** A further limit, on the growth from the fourth period to the last. */
  maxLastHourGrowth?: number;
}

/** Takes the median of each period. Returns the limit for the last one. */
export function judge(
  medians: number[],
  { maxPerNode, maxLastHourGrowth = Infinity }: Limits,
  nodes: number,
): { limit: number; lastHourGrowth: number; hasPassed: boolean } {
  const [last, hourBefore] = [medians.at(-1)!, medians.at(-3)!];
  const limit = Math.min(
    maxPerNode === undefined ? medians[1]! * (1 + maxGrowth) : maxPerNode * nodes,
    hourBefore * (1 + maxLastHourGrowth),
  );
  // No gauge is ever 0 on a running node, so that value means that the gauge is broken.
  return { limit, lastHourGrowth: last / hourBefore - 1, hasPassed: last > 0 && last <= limit };
}
