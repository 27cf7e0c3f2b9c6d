/** Reports the progress of a DeviceTaintRule in its EvictionInProgress condition. The texts match upstream's. */
import { poolKey } from "#kube/kinds/resource/claim-consumers.ts";
import { selectsDevice } from "#kube/kinds/resource/taint-selector.ts";
import { deviceTaintRules, resourceClaims, resourceSlices } from "#kube/kinds/resources.ts";
import type { DeviceTaintRule, Pod } from "#kube/kinds/resources.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { findCondition } from "../conditions.ts";
import { ignoreNotFound, patch, requeueAfter } from "../controller.ts";
import type { Plan, View } from "../controller.ts";
import { equal } from "../equality.ts";
import { allocatedDevices, currentSlices, podsToEvict } from "./device-taints.ts";

/** The minimum time between two reports on one generation of a rule. */
export const reportIntervalMs = 10_000;

const type = "EvictionInProgress";

/** What the current leader knows about a rule. */
interface Tally {
  uid: string;
  evictedPods: number;
  /** The last generation whose condition this leader has written or confirmed. */
  reportedGeneration?: DeviceTaintRule["metadata"]["generation"];
}

export class TaintRuleProgress {
  /** Keyed by rule name. */
  readonly #tallies = new Map<string, Tally>();

  /** Ignores a rule that was deleted during the eviction. */
  countEviction(view: View, rule: DeviceTaintRule): void {
    const { name, uid } = rule.metadata;
    if (view.get(deviceTaintRules, undefined, name)?.metadata.uid === uid) this.#tallyOf(rule).evictedPods++;
  }

  *report(view: View, name: string, nowMs: number): Plan {
    const rule = view.get(deviceTaintRules, undefined, name);
    if (rule === undefined) return void this.#tallies.delete(name);
    const { uid, generation } = rule.metadata;
    const tally = this.#tallyOf(rule);
    const { lastTransitionTime, ...stored } = findCondition(rule.status.conditions, type) ?? {};
    const isCurrent = "observedGeneration" in stored && stored.observedGeneration === generation;
    // The preview of a rule without effect is a snapshot, as its message says.
    if (isCurrent && rule.spec.taint.effect === "None" && tally.reportedGeneration === generation) return;
    const { status, reason, sentences } = progressOf(view, rule, tally.evictedPods);
    if (tally.evictedPods > 0)
      sentences.push(`${count(tally.evictedPods, "pod")} evicted since starting the controller.`);
    const desired = { type, status, observedGeneration: generation, reason, message: sentences.join(" ") };
    if (!equal(desired, stored)) {
      const elapsedMs = nowMs - Date.parse(lastTransitionTime ?? "");
      if (isCurrent && elapsedMs >= 0 && elapsedMs < reportIntervalMs)
        return yield* requeueAfter(reportIntervalMs - elapsedMs);
      const applyConfig = {
        apiVersion: "resource.k8s.io/v1",
        kind: "DeviceTaintRule",
        metadata: { name, uid },
        status: { conditions: [{ ...desired, lastTransitionTime: timestamp(nowMs) }] },
      };
      yield* ignoreNotFound(patch(deviceTaintRules, rule, "apply", applyConfig, "status"));
    }
    tally.reportedGeneration = generation;
  }

  #tallyOf({ metadata: { name, uid } }: DeviceTaintRule): Tally {
    if (this.#tallies.get(name)?.uid !== uid) this.#tallies.set(name, { uid, evictedPods: 0 });
    return this.#tallies.get(name)!;
  }
}

function progressOf(
  view: View,
  rule: DeviceTaintRule,
  evictedPods: number,
): { status: string; reason: string; sentences: string[] } {
  const { effect } = rule.spec.taint;
  if (effect === "None") return { status: "False", reason: "NoEffect", sentences: previewOf(view, rule) };
  if (effect !== "NoExecute")
    return {
      status: "False",
      reason: "OtherEffect",
      sentences: ["Eviction only happens for the NoExecute effect."],
    };
  const pending = podsToEvict(view, rule);
  if (pending.length === 0)
    return { status: "False", reason: evictedPods > 0 ? "Completed" : "NotStarted", sentences: [] };
  const subject = count(pending.length, "pod needs", "pods need");
  return {
    status: "True",
    reason: "PodsPendingEviction",
    sentences: [`${subject} to be evicted in ${countNamespaces(pending)}.`],
  };
}

function previewOf(view: View, rule: DeviceTaintRule): string[] {
  const pools = new Set(view.list(resourceSlices).map(({ spec }) => poolKey(spec.driver, spec.pool.name)));
  const published = [...pools]
    .flatMap((pool) => currentSlices(view, pool))
    .flatMap(({ spec: { driver, pool, devices = [] } }) =>
      devices.filter(({ name }) => selectsDevice(rule, { driver, pool: pool.name, device: name })),
    );
  const allocated = view
    .list(resourceClaims)
    .flatMap(allocatedDevices)
    .filter((each) => selectsDevice(rule, each));
  const affected = podsToEvict(view, rule);
  return [
    `${count(published.length, "published device")} selected.`,
    `${count(allocated.length, "allocated device")} selected.`,
    `${count(affected.length, "pod")} would be evicted in ${countNamespaces(affected)} if the effect was NoExecute.`,
    "This information will not be updated again. Recreate the DeviceTaintRule to trigger an update.",
  ];
}

function countNamespaces(all: readonly Pod[]): string {
  return count(
    new Set(all.map(({ metadata }) => metadata.namespace)).size,
    "namespace",
    "different namespaces",
  );
}

function count(amount: number, singular: string, plural = `${singular}s`): string {
  return `${amount} ${amount === 1 ? singular : plural}`;
}
