/**
 * Scales the target of each HorizontalPodAutoscaler. Every metric proposes a count (metric-sources.ts), the highest is
 * the recommendation, and the history damps it (scaling-history.ts). A metric that fails prevents a scale-down.
 *
 * A user pauses autoscaling by scaling the target to zero. The condition ScaledToZero marks a zero as the autoscaler's
 * own. It is stored before that zero and reset after it, so that no lost write can leave the target paused.
 */
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import { matchesRequirements, parseLabelSelector } from "#kube/kinds/label-selector.ts";
import type { LabelRequirement } from "#kube/kinds/label-selector.ts";
import type { Resource } from "#kube/kinds/object.ts";
import { parseQuantity } from "#kube/kinds/quantity.ts";
import { horizontalPodAutoscalers, pods } from "#kube/kinds/resources.ts";
import type { HorizontalPodAutoscaler, Pod } from "#kube/kinds/resources.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { Scale } from "#kube/kinds/types/autoscaling-v1.d.ts";
import type { HPAScalingRules } from "#kube/kinds/types/autoscaling-v2.d.ts";
import { findCondition, setCondition } from "../conditions.ts";
import { discover, keyOf, on, record, requeueAfter, self, splitKey, updateStatus } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal } from "../equality.ts";
import { readMetric } from "./metric-sources.ts";
import type { Reading } from "./metric-sources.ts";
import type { Workload } from "./replica-proposals.ts";
import { readScale, requireResource } from "./scale-subresource.ts";
import { ScalingHistory } from "./scaling-history.ts";

const syncPeriodMs = 15_000;

/** The type, status and message of the condition for each reason. A detail may follow the message. */
const conditions = {
  FailedGetScale: [
    "AbleToScale",
    "False",
    "the HPA controller was unable to get the target's current scale: ",
  ],
  SucceededGetScale: ["AbleToScale", "True", "the HPA controller was able to get the target's current scale"],
  ReadyForNewScale: ["AbleToScale", "True", "recommended size matches current size"],
  ScaleUpStabilized: [
    "AbleToScale",
    "True",
    "recent recommendations were lower than current one, applying the lowest recent recommendation",
  ],
  ScaleDownStabilized: [
    "AbleToScale",
    "True",
    "recent recommendations were higher than current one, applying the highest recent recommendation",
  ],
  SucceededRescale: ["AbleToScale", "True", "the HPA controller was able to update the target scale to "],
  FailedUpdateScale: ["AbleToScale", "False", "the HPA controller was unable to update the target scale: "],
  ScalingDisabled: [
    "ScalingActive",
    "False",
    "scaling is disabled since the replica count of the target is zero",
  ],
  ValidMetricFound: [
    "ScalingActive",
    "True",
    "the HPA was able to successfully calculate a replica count from ",
  ],
  DesiredWithinRange: ["ScalingLimited", "False", "the desired count is within the acceptable range"],
  ScaleUpLimit: [
    "ScalingLimited",
    "True",
    "the desired replica count is increasing faster than the maximum scale rate",
  ],
  TooManyReplicas: [
    "ScalingLimited",
    "True",
    "the desired replica count is more than the maximum replica count",
  ],
  ScaleDownLimit: [
    "ScalingLimited",
    "True",
    "the desired replica count is decreasing faster than the maximum scale rate",
  ],
  TooFewReplicas: [
    "ScalingLimited",
    "True",
    "the desired replica count is less than the minimum replica count",
  ],
  ScaledToZero: ["ScaledToZero", "True", "the HPA controller scaled the workload to zero"],
  NotScaledToZero: ["ScaledToZero", "False", "the HPA controller did not scale the workload to zero"],
} as const;

/** What the controller knows about an autoscaler whose scale it has read. It lasts as long as the leader does. */
interface Memory {
  uid: string;
  history: ScalingHistory;
  selector?: LabelRequirement[];
}

interface Decision {
  replicas: number;
  why: string;
}

export function horizontalAutoscalerController(): Controller {
  const memories = new Map<string, Memory>();
  return {
    name: "horizontal-pod-autoscaler",
    triggers: [
      on(
        horizontalPodAutoscalers,
        self,
        (now, old) => now?.metadata.uid !== old?.metadata.uid || !equal(now?.spec, old?.spec),
      ),
    ],
    reads: [pods],
    writes: [horizontalPodAutoscalers],
    *plan(view, key, nowMs, monotonicMs) {
      const { namespace, name } = splitKey(key);
      const autoscaler = view.get(horizontalPodAutoscalers, namespace, name);
      if (memories.get(key)?.uid !== autoscaler?.metadata.uid) memories.delete(key);
      if (autoscaler === undefined) return;
      yield* requeueAfter(syncPeriodMs);
      const report = new Report(autoscaler);
      yield* autoscale({ view, autoscaler, report, memories, nowMs, monotonicMs });
      yield* report.writeIfChanged(nowMs);
    },
  };
}

interface Sync {
  view: View;
  autoscaler: HorizontalPodAutoscaler;
  report: Report;
  memories: Map<string, Memory>;
  nowMs: number;
  monotonicMs: number;
}

function* autoscale(sync: Sync): Plan {
  const { autoscaler, report, memories, monotonicMs } = sync;
  const { metadata, spec } = autoscaler;
  let resource: Resource;
  let scale: Scale;
  try {
    resource = requireResource(yield* discover(), spec.scaleTargetRef);
    scale = yield* readScale(resource, metadata.namespace, spec.scaleTargetRef.name);
  } catch (error) {
    report.set("FailedGetScale", errorMessage(error));
    return yield* report.warn("FailedGetScale", errorMessage(error));
  }
  const current = scale.spec?.replicas ?? 0;
  const memory = memories.get(keyOf(autoscaler)) ?? {
    uid: metadata.uid,
    history: new ScalingHistory(current, monotonicMs),
  };
  memories.set(keyOf(autoscaler), memory);
  report.set("SucceededGetScale");
  Object.assign(report.status, {
    observedGeneration: metadata.generation ?? 0,
    currentMetrics: null,
    // The API server omits a zero, which would otherwise look like a change in every sync.
    currentReplicas: current || undefined,
  });
  if (current > 0 && hasScaledToZero(autoscaler)) report.set("NotScaledToZero");

  const decision = yield* decide(sync, scale, memory);
  if (decision === undefined) return;
  const { replicas, why } = decision;
  if (replicas !== current) {
    const summary = `New size: ${replicas}; reason: ${why}`;
    if (replicas === 0) {
      // The condition stays if the scale write fails, because a write whose response is lost may have been applied.
      report.set("ScaledToZero");
      yield* report.write(sync.nowMs);
    }
    try {
      yield { type: "update", resource, object: { ...scale, spec: { replicas } }, subresource: "scale" };
    } catch (error) {
      if (hasReason(error, "Conflict")) throw error;
      report.set("FailedUpdateScale", errorMessage(error));
      return yield* report.warn("FailedRescale", `${summary}; error: ${errorMessage(error)}`);
    }
    memory.history.recordChange(replicas - current, monotonicMs);
    report.set("SucceededRescale", String(replicas));
    if (replicas > 0) report.set("NotScaledToZero");
    report.status.lastScaleTime = timestamp(sync.nowMs);
    yield* record(autoscaler, "Normal", "SuccessfulRescale", summary);
  }
  report.status.desiredReplicas = replicas;
}

function hasScaledToZero({ status }: HorizontalPodAutoscaler): boolean {
  return findCondition(status.conditions, "ScaledToZero")?.status === "True";
}

/** Returns undefined, after reporting why, if the metrics allow no decision. */
function* decide(sync: Sync, scale: Scale, memory: Memory): Plan<Decision | undefined> {
  const { autoscaler, report, nowMs } = sync;
  const { minReplicas = 1, maxReplicas, behavior } = autoscaler.spec;
  const current = scale.spec?.replicas ?? 0;
  if (current === 0 && !hasScaledToZero(autoscaler)) {
    report.set("ScalingDisabled");
    return { replicas: 0, why: "" };
  }
  if (current > maxReplicas)
    return { replicas: maxReplicas, why: "Current number of replicas above Spec.MaxReplicas" };
  if (current < minReplicas)
    return { replicas: minReplicas, why: "Current number of replicas below Spec.MinReplicas" };

  const { selector = "", replicas: actual = 0 } = scale.status ?? {};
  const selected = selectPods(sync, selector, memory);
  if ("reason" in selected) {
    const { reason, message } = selected;
    if (selector === "")
      report.setInactive("InvalidSelector", "the HPA target's scale is missing a selector");
    else report.setInactive(reason, message);
    yield* report.warn(reason, message);
    yield* report.warn("FailedComputeMetricsReplicas", message);
    return undefined;
  }
  const tolerated = [1 - toleranceOf(behavior?.scaleDown), 1 + toleranceOf(behavior?.scaleUp)] as const;
  const { namespace } = autoscaler.metadata;
  const best = yield* recommend(sync, {
    namespace,
    selector,
    pods: selected,
    current,
    actual,
    minReplicas,
    tolerated,
    nowMs,
  });
  if (best === undefined) return undefined;
  const { replicas, stabilization, limit } = memory.history.damp(
    autoscaler.spec,
    current,
    best.replicas,
    sync.monotonicMs,
  );
  report.set("ValidMetricFound", best.description);
  report.set(stabilization);
  report.set(limit);
  if (best.replicas === current) return { replicas, why: "" };
  return {
    replicas,
    why: best.replicas > current ? `${best.description} above target` : "All metrics below target",
  };
}

function toleranceOf(rules: HPAScalingRules | undefined): number {
  return Number(parseQuantity(rules?.tolerance ?? "0.1").nano) / 1e9;
}

/** Returns the target's pods by name. Autoscalers that share pods would undo each other's changes, so none of them acts. */
function selectPods(
  { view, autoscaler, memories }: Sync,
  selector: string,
  memory: Memory,
): Pod[] | { reason: string; message: string } {
  if (selector === "") return { reason: "SelectorRequired", message: "selector is required" };
  try {
    memory.selector = parseLabelSelector(selector);
  } catch (error) {
    const message = `couldn't convert selector into a corresponding internal selector object: ${errorMessage(error)}`;
    return { reason: "InvalidSelector", message };
  }
  const { namespace } = autoscaler.metadata;
  const selected = view
    .list(pods, namespace)
    .filter(({ metadata }) => matchesRequirements(memory.selector!, metadata.labels));
  const rivals = view
    .list(horizontalPodAutoscalers, namespace)
    .map(keyOf)
    .filter((key) => {
      const other = memories.get(key)?.selector;
      return (
        other !== undefined && selected.some(({ metadata }) => matchesRequirements(other, metadata.labels))
      );
    });
  if (rivals.length <= 1) return selected.sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  const message = `pods by selector ${selector} are controlled by multiple HPAs: [${rivals.sort().join(" ")}]`;
  return { reason: "AmbiguousSelector", message };
}

/** Reads all metrics, and returns the first one that proposes the highest count. */
function* recommend(
  { autoscaler, report }: Sync,
  workload: Workload,
): Plan<{ replicas: number; description: string } | undefined> {
  const readings: Reading[] = [];
  for (const metric of autoscaler.spec.metrics ?? []) {
    const reading = yield* readMetric(metric, workload);
    if ("reason" in reading) yield* report.warn(reading.reason, reading.message);
    readings.push(reading);
  }
  report.status.currentMetrics = readings.map((each) => ("status" in each ? each.status : { type: "" }));
  const [best] = readings.filter((each) => "replicas" in each).sort((a, b) => b.replicas - a.replicas);
  const failures = readings.filter((each) => "reason" in each);
  const [first] = failures;
  if (first === undefined || (best !== undefined && best.replicas >= workload.current)) return best;
  report.setInactive(first.reason, `the HPA was unable to compute the replica count: ${first.message}`);
  const message = `invalid metrics (${failures.length} invalid out of ${readings.length}), first error is: ${first.summary}`;
  yield* report.warn("FailedComputeMetricsReplicas", message);
  return undefined;
}

/** Collects the status of one sync. Only the last condition of each type counts, so that none flaps within a sync. */
class Report {
  readonly status: HorizontalPodAutoscaler["status"];
  #autoscaler: HorizontalPodAutoscaler;
  readonly #conditions = new Map<string, { status: string; reason: string; message: string }>();

  constructor(autoscaler: HorizontalPodAutoscaler) {
    this.#autoscaler = autoscaler;
    this.status = { ...autoscaler.status, desiredReplicas: autoscaler.status.desiredReplicas ?? 0 };
  }

  set(reason: keyof typeof conditions, detail = ""): void {
    const [type, status, message] = conditions[reason];
    this.#conditions.set(type, { status, reason, message: message + detail });
  }

  setInactive(reason: string, message: string): void {
    this.#conditions.set("ScalingActive", { status: "False", reason, message });
  }

  warn(reason: string, message: string): Plan {
    return record(this.#autoscaler, "Warning", reason, message);
  }

  *writeIfChanged(nowMs: number): Plan {
    if (!equal(this.#statusAt(nowMs), this.#autoscaler.status)) yield* this.write(nowMs);
  }

  /** Throws if the cached autoscaler is stale. */
  *write(nowMs: number): Plan {
    const status = this.#statusAt(nowMs);
    try {
      this.#autoscaler = yield* updateStatus(horizontalPodAutoscalers, { ...this.#autoscaler, status });
    } catch (error) {
      if (!hasReason(error, "Conflict")) yield* this.warn("FailedUpdateStatus", errorMessage(error));
      throw error;
    }
  }

  #statusAt(nowMs: number): HorizontalPodAutoscaler["status"] {
    const status = { ...this.status };
    for (const [type, condition] of this.#conditions)
      status.conditions = setCondition(status.conditions, { type, ...condition }, nowMs);
    return status;
  }
}
