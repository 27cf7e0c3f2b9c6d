/** Which pod a node ends when it is short of something, and what it tells that pod. Ranking and words are the kubelet's. */
import { podRequests } from "#kinds/core/pod-requests.ts";
import { formatQuantity, quantityValue } from "#kinds/quantity.ts";
import type { Pod } from "../types.ts";
import { evictedReason, isCritical } from "./admission.ts";
import type { Failure } from "./admission.ts";
import type { Shortage } from "./pressure.ts";

export interface Consumer {
  pod: Pod;
  /** Of what is short. */
  used: number;
}

const resources = {
  "memory.available": "memory",
  "nodefs.available": "ephemeral-storage",
  "nodefs.inodesFree": "inodes",
  "pid.available": "pids",
};

/** Who uses more than it has requested goes first, of those the lowest priority, of those the largest excess. Never a critical pod. */
export function evictionOf(
  shortage: Shortage,
  consumers: readonly Consumer[],
): { pod: Pod; resource: string; failure: Failure } | undefined {
  const resource = resources[shortage.signal];
  const [first] = consumers
    .filter(({ pod }) => !isCritical(pod))
    .map(({ pod, used }) => {
      const requested = quantityValue(podRequests(pod.spec).get(resource) ?? 0);
      return { pod, used, requested, excess: used - requested, priority: pod.spec.priority ?? 0 };
    })
    .sort(
      (a, b) => Number(b.excess > 0) - Number(a.excess > 0) || a.priority - b.priority || b.excess - a.excess,
    );
  if (!first) return undefined;
  const { pod, used, requested } = first;
  const sentences = [
    `The node was low on resource: ${resource}. `,
    `Threshold quantity: ${shown(shortage.threshold)}, available: ${shown(shortage.available)}. `,
    used > requested
      ? `Pod ${pod.metadata.name} was using ${shown(used)}, request is ${shown(requested)}, has larger consumption of ${resource}. `
      : "",
  ];
  return { pod, resource, failure: { reason: evictedReason, message: sentences.join("") } };
}

function shown(amount: number): string {
  return formatQuantity({ nano: BigInt(amount) * 1_000_000_000n, format: "BinarySI" });
}
