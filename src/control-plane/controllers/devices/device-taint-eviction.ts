/**
 * Evicts pods that use a device with a NoExecute taint, immediately or when the claim's toleration expires. A key is
 * either a pod's NAMESPACE/NAME, or the name of a DeviceTaintRule whose progress is to be reported.
 */
import { claimKeysOf, poolKey } from "#kube/kinds/resource/claim-consumers.ts";
import { deviceTaintRules, pods, resourceClaims, resourceSlices } from "#kube/kinds/resources.ts";
import type { DeviceTaintRule, Pod, ResourceClaim, ResourceSlice } from "#kube/kinds/resources.ts";
import { keyOf, on, record, requeueAfter, self, splitKey } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { deleteWithCondition } from "../nodes/taint-eviction.ts";
import { disruptionTarget } from "../pod.ts";
import {
  claimsOfPod,
  evictionOf,
  isEvictable,
  podsOfClaim,
  podsOfRule,
  selectsClaim,
} from "./device-taints.ts";
import { reportIntervalMs, TaintRuleProgress } from "./taint-rule-progress.ts";

const reason = "DeviceTaintManagerEviction";

export function deviceTaintEvictionController(): Controller {
  /** The UIDs of the pods with a pending eviction, by key. */
  const waiting = new Map<string, string>();
  const progress = new TaintRuleProgress();
  return {
    name: "device-taint-eviction-controller",
    triggers: [
      on(deviceTaintRules, self),
      on(
        deviceTaintRules,
        podsUnderNoExecute,
        (rule, old) => rule?.metadata.generation !== old?.metadata.generation,
      ),
      on(resourceClaims, (claim, view) => podsOfClaim(view, claim).map(keyOf), isReserved),
      on(resourceSlices, podsOfPool),
      on(pods, self, changesUsage),
      { ...on(resourceClaims, rulesOfClaim, isReserved), delayMs: reportIntervalMs },
      { ...on(pods, rulesOfPod, changesUsage), delayMs: reportIntervalMs },
    ],
    writes: [pods, deviceTaintRules],
    plan: (view, key, nowMs) =>
      key.includes("/") ? planPod(view, key, nowMs, waiting, progress) : progress.report(view, key, nowMs),
  };
}

function* planPod(
  view: View,
  key: string,
  nowMs: number,
  waiting: Map<string, string>,
  progress: TaintRuleProgress,
): Plan {
  const { namespace, name } = splitKey(key);
  const pod = view.get(pods, namespace, name);
  const waitingUid = waiting.get(key);
  waiting.delete(key);
  if (pod === undefined || !isEvictable(pod)) return;
  const { dueMs, rules } = evictionOf(view, pod);
  if (dueMs === Infinity) {
    if (waitingUid === pod.metadata.uid) yield* record(pod, "Normal", reason, "Cancelling deletion");
    return;
  }
  if (dueMs > nowMs) {
    waiting.set(key, pod.metadata.uid);
    // Cap the delay, because the wall clock can jump and timers cannot span years.
    return yield* requeueAfter(Math.min(dueMs - nowMs, 3_600_000));
  }
  yield* record(pod, "Normal", reason, "Marking for deletion");
  const message = "Device Taint manager: deleting due to NoExecute taint";
  yield* deleteWithCondition(pod, disruptionTarget(pod, "DeletionByDeviceTaintManager", message, nowMs));
  for (const rule of rules) progress.countEviction(view, rule);
}

function isReserved(claim: ResourceClaim | undefined, old: ResourceClaim | undefined): boolean {
  return (claim?.status.reservedFor ?? old?.status.reservedFor) !== undefined;
}

/** Returns true if the pod starts or stops using a claim on a node. */
function changesUsage(pod: Pod | undefined, old: Pod | undefined): boolean {
  const usage = (each: Pod | undefined) => (each && isEvictable(each) ? claimKeysOf(each).join() : "");
  return usage(pod) !== usage(old);
}

function podsUnderNoExecute(rule: DeviceTaintRule, view: View): string[] {
  return rule.spec.taint.effect === "NoExecute" ? podsOfRule(view, rule).map(keyOf) : [];
}

function podsOfPool({ spec }: ResourceSlice, view: View): string[] {
  const claims = view.byIndex(resourceClaims, "devices", poolKey(spec.driver, spec.pool.name));
  return claims.flatMap((claim) => podsOfClaim(view, claim)).map(keyOf);
}

function rulesOfClaim(claim: ResourceClaim, view: View): string[] {
  return view
    .list(deviceTaintRules)
    .filter((rule) => selectsClaim(rule, claim))
    .map(keyOf);
}

function rulesOfPod(pod: Pod, view: View): string[] {
  return claimsOfPod(view, pod).flatMap((claim) => rulesOfClaim(claim, view));
}
