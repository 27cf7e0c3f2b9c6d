/** Computes a container's swap limit under LimitedSwap. */
import { qosClassOf } from "#kube/kinds/core/pod-requests.ts";
import type { AnyContainer, Pod } from "../types.ts";
import { isCritical } from "./admission.ts";
import { quantityBytes } from "./quantity.ts";

/**
 * Swap is proportional to the memory request. Only non-critical Burstable containers that may exceed their request get
 * any.
 */
export function limitedSwapBytes(
  pod: Pod,
  { resources }: AnyContainer,
  machine: { memoryBytes: number; swapBytes: number },
): number {
  const request = quantityBytes(resources?.requests?.["memory"]) ?? 0;
  const isFixed = request === quantityBytes(resources?.limits?.["memory"]);
  if (qosClassOf(pod) !== "Burstable" || isCritical(pod) || isFixed) return 0;
  return Math.floor(Math.min(request / machine.memoryBytes, 1) * machine.swapBytes);
}
