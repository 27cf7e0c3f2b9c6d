/** The DynamicResources filter and score plugins. The `dra` module performs the device search. */
import type { DeviceDemand, FilterPlugin, ScorePlugin } from "./types.ts";

export const dynamicResources: FilterPlugin = {
  name: "DynamicResources",
  prepare(_pod, { devices }) {
    if (devices === undefined) return undefined;
    if (devices.unschedulableReason !== undefined) return devices.unschedulableReason;
    return (info) => {
      const result = devices.evaluate(info);
      // Like upstream, the scheduler never preempts a pod to free its devices.
      return typeof result === "string" ? { reasons: [result], resolvable: false } : undefined;
    };
  },
};

/** Prefers nodes that satisfy earlier entries of the claims' `firstAvailable` lists. */
export const dynamicResourcesScore: ScorePlugin = {
  name: "DynamicResources",
  weight: 2,
  score(_pod, nodes, { devices }) {
    if (devices === undefined) return undefined;
    const sums = nodes.map((info) => Number(devices.evaluate(info)));
    const max = Math.max(...sums);
    return max === 0 ? undefined : sums.map((sum) => Math.trunc((100 * sum) / max));
  },
};

/** Returns this plugin's part of the message for an unschedulable pod. */
export function devicePostFilterMessage(devices: DeviceDemand | undefined): string {
  if (devices === undefined || devices.unschedulableReason !== undefined)
    return "no new claims to deallocate";
  const { blockingClaim: blocker } = devices;
  return blocker === undefined ? "still not schedulable" : `${blocker.remedy} of ResourceClaim completed`;
}
