/** Defines the pod failover time: the time from a node's failure until its pods run elsewhere. */

export const podFailoverSeconds = {
  min: 10,
  default: 20,
  max: 86_400,
};
/** Upstream's --default-not-ready-toleration-seconds and --default-unreachable-toleration-seconds. */
export const upstreamTolerationSeconds = 300;
/** Seven seconds until a dead node is tainted, and six for its pods to be scheduled and started. */
const overheadSeconds = 13;

export function isValidPodFailover(seconds: number): boolean {
  return Number.isInteger(seconds) && seconds >= podFailoverSeconds.min && seconds <= podFailoverSeconds.max;
}

/** Returns how long a pod without an explicit toleration stays on an unreachable node. */
export function unreachableTolerationSeconds(failoverSeconds: number | "off"): number {
  if (failoverSeconds === "off") return upstreamTolerationSeconds;
  return Math.max(1, failoverSeconds - overheadSeconds);
}
