/** Computes when the taints of ResourceSlices and DeviceTaintRules evict a pod. Times are wall times, or Infinity. */
import { largest } from "#lib/base/exact-json.ts";
import { tolerates } from "#kube/kinds/core/node-selector.ts";
import { claimKeysOf, isReservedFor, poolKey } from "#kube/kinds/resource/claim-consumers.ts";
import { selectsDevice } from "#kube/kinds/resource/taint-selector.ts";
import type { DeviceRequestAllocationResult, DeviceTaint } from "#kube/kinds/types/resource-v1.d.ts";
import { deviceTaintRules, pods, resourceClaims, resourceSlices } from "#kube/kinds/resources.ts";
import type { DeviceTaintRule, Pod, ResourceClaim, ResourceSlice } from "#kube/kinds/resources.ts";
import { keyOf, splitKey } from "../controller.ts";
import type { View } from "../controller.ts";
import { isPodActive } from "../pod.ts";

/** Returns the earliest time over all taints of the pod's devices, and the rules that evict the pod at any time. */
export function evictionOf(view: View, pod: Pod): { dueMs: number; rules: DeviceTaintRule[] } {
  const devices = devicesInUse(view, pod);
  const rules = view
    .list(deviceTaintRules)
    .filter((rule) => isNoExecute(rule.spec.taint) && ruleDeadlineMs(rule, devices) < Infinity);
  const deadlines = [
    ...devices.flatMap((device) =>
      publishedTaints(view, device)
        .filter(isNoExecute)
        .map((taint) => deadlineMs(taint, device)),
    ),
    ...rules.map((rule) => ruleDeadlineMs(rule, devices)),
  ];
  return { dueMs: deadlines.reduce((min, each) => Math.min(min, each), Infinity), rules };
}

/** Returns the pods that the rule evicts now or later, or would evict if its effect were NoExecute. */
export function podsToEvict(view: View, rule: DeviceTaintRule): Pod[] {
  return podsOfRule(view, rule).filter((pod) => ruleDeadlineMs(rule, devicesInUse(view, pod)) < Infinity);
}

/** Returns each pod that refers to a claim with a selected device, once. */
export function podsOfRule(view: View, rule: DeviceTaintRule): Pod[] {
  const claims = view.list(resourceClaims).filter((claim) => selectsClaim(rule, claim));
  return [...new Set(claims.flatMap((claim) => podsOfClaim(view, claim)))];
}

export function podsOfClaim(view: View, claim: ResourceClaim): Pod[] {
  return view.byIndex(pods, "devices", keyOf(claim));
}

export function claimsOfPod(view: View, pod: Pod): ResourceClaim[] {
  return claimKeysOf(pod).flatMap(
    (key) => view.get(resourceClaims, pod.metadata.namespace, splitKey(key).name) ?? [],
  );
}

export function selectsClaim(rule: DeviceTaintRule, claim: ResourceClaim): boolean {
  return allocatedDevices(claim).some((device) => selectsDevice(rule, device));
}

export function allocatedDevices({ status }: ResourceClaim): DeviceRequestAllocationResult[] {
  return status.allocation?.devices.results ?? [];
}

/** Returns the slices of the pool's newest generation. */
export function currentSlices(view: View, pool: string): ResourceSlice[] {
  const slices = view.byIndex(resourceSlices, "devices", pool);
  const generation = largest(slices.map(({ spec }) => spec.pool.generation));
  return slices.filter(({ spec }) => spec.pool.generation === generation);
}

export function isEvictable(pod: Pod): boolean {
  return Boolean(pod.spec.nodeName) && isPodActive(pod);
}

function devicesInUse(view: View, pod: Pod): DeviceRequestAllocationResult[] {
  if (!isEvictable(pod)) return [];
  return claimsOfPod(view, pod)
    .filter((claim) => isReservedFor(claim, pod))
    .flatMap(allocatedDevices);
}

function publishedTaints(view: View, { driver, pool, device }: DeviceRequestAllocationResult): DeviceTaint[] {
  return currentSlices(view, poolKey(driver, pool)).flatMap(
    ({ spec }) => spec.devices?.find(({ name }) => name === device)?.taints ?? [],
  );
}

function isNoExecute({ effect }: DeviceTaint): boolean {
  return effect === "NoExecute";
}

/** Assumes the effect NoExecute. A rule also applies to a device that no slice publishes any more. */
function ruleDeadlineMs(rule: DeviceTaintRule, devices: readonly DeviceRequestAllocationResult[]): number {
  const taint = { ...rule.spec.taint, effect: "NoExecute" };
  return Math.min(
    ...devices.filter((each) => selectsDevice(rule, each)).map((each) => deadlineMs(taint, each)),
  );
}

/** If several tolerations match the taint, the shortest applies, unless one is unlimited. */
function deadlineMs(taint: DeviceTaint, { tolerations = [] }: DeviceRequestAllocationResult): number {
  const seconds = tolerations
    .filter((each) => tolerates([each], taint))
    .map(({ tolerationSeconds = Infinity }) => Math.max(0, Number(tolerationSeconds)));
  if (seconds.includes(Infinity)) return Infinity;
  return (Date.parse(taint.timeAdded ?? "") || 0) + (seconds.length === 0 ? 0 : Math.min(...seconds) * 1000);
}
