/**
 * Turns measurements into a replica count. Values are whole milli-units, and a ratio is the measured value over the
 * target. A function throws if the measurements allow no proposal.
 */
import { isPodLevelResource, podRequests } from "#kube/kinds/core/pod-requests.ts";
import { quantityMilliValue } from "#kube/kinds/quantity.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { isPodReady, podCondition, sidecarsOf } from "../pod.ts";

/** The scaled object, as one sync sees it. */
export interface Workload {
  namespace: string;
  selector: string;
  pods: readonly Pod[];
  /** The scale's `spec.replicas` and `status.replicas`. */
  current: number;
  actual: number;
  minReplicas: number;
  /** The lowest and the highest ratio that cause no change. */
  tolerated: readonly [number, number];
  nowMs: number;
}

export interface Proposal {
  replicas: number;
  /** The measurements, for the status. */
  value?: number;
  averageValue?: number;
  averageUtilization?: number;
}

export interface Sample {
  value: number;
  /** When the measurement began. It is set only for CPU usage, which is not typical while a pod starts. */
  sinceMs?: number;
}

/** An average per pod, or with `requestOf` a percentage of the pods' requests. */
export interface PodTarget {
  value: number;
  requestOf?: (pod: Pod) => number;
}

const noPods = "no pods returned by selector while calculating replica count";
const startupMs = 300_000;
const firstReadinessMs = 30_000;

export function proposeForTotal(workload: Workload, value: number, target: number): Proposal {
  if (workload.current === 0) return { replicas: Math.ceil(value / target), value };
  if (isTolerated(workload, value / target)) return { replicas: workload.current, value };
  if (workload.pods.length === 0) throw new Error(`unable to calculate ready pods: ${noPods}`);
  const ready = workload.pods.filter((pod) => pod.status.phase === "Running" && isPodReady(pod));
  // A pod that is slow to become ready must not be scaled to zero while there is work for it.
  if (ready.length === 0 && workload.minReplicas === 0 && value > 0) return { replicas: 1, value };
  return { replicas: Math.ceil((value / target) * ready.length), value };
}

/** Proposes for a total that the pods share, with a target for each pod. */
export function proposeForShare(workload: Workload, value: number, target: number): Proposal {
  const { actual } = workload;
  const replicas =
    actual > 0 && isTolerated(workload, value / (target * actual)) ? actual : Math.ceil(value / target);
  return { replicas, averageValue: Math.ceil(value / Math.max(1, actual)) };
}

/** Pods without a usable sample are assumed to speak against the change that the measured pods call for. */
export function proposeForPods(
  workload: Workload,
  samples: ReadonlyMap<string, Sample>,
  target: PodTarget,
): Proposal {
  const { pods, current, nowMs } = workload;
  if (pods.length === 0) throw new Error(noPods);
  const {
    measured = [],
    unmeasured = [],
    starting = [],
  } = Object.groupBy(pods, (pod) => classify(pod, samples.get(pod.metadata.name), nowMs));
  if (measured.length === 0)
    throw new Error("did not receive metrics for targeted pods (pods might be unready)");
  const requests = target.requestOf && new Map(pods.map((pod) => [pod, target.requestOf!(pod)]));
  const usage = new Map(measured.map((pod) => [pod, samples.get(pod.metadata.name)!.value]));
  const summarize = (): Omit<Proposal, "replicas"> & { ratio: number } => {
    const total = sum([...usage.values()]);
    const averageValue = Math.trunc(total / usage.size);
    if (requests === undefined) return { averageValue, ratio: averageValue / target.value };
    const requested = sum([...usage.keys()].map((pod) => requests.get(pod)!));
    if (requested === 0) throw new Error("no metrics returned matched known pods");
    const averageUtilization = Math.trunc((100 * total) / requested);
    return { averageValue, averageUtilization, ratio: averageUtilization / target.value };
  };

  const { ratio: measuredRatio, ...shown } = summarize();
  const direction = Math.sign(measuredRatio - 1);
  if (direction > 0) for (const pod of [...unmeasured, ...starting]) usage.set(pod, 0);
  if (direction < 0) {
    for (const pod of unmeasured)
      usage.set(
        pod,
        requests ? Math.trunc((requests.get(pod)! * Math.max(100, target.value)) / 100) : target.value,
      );
  }
  const { ratio } = summarize();
  const replicas = Math.ceil(ratio * usage.size);
  // Assumptions may weaken a change, but never reverse it.
  const isReversed =
    usage.size > measured.length && (direction * (ratio - 1) < 0 || direction * (replicas - current) < 0);
  return { replicas: isReversed || isTolerated(workload, ratio) ? current : replicas, ...shown };
}

function classify(
  pod: Pod,
  sample: Sample | undefined,
  nowMs: number,
): "ignored" | "starting" | "unmeasured" | "measured" {
  if (pod.metadata.deletionTimestamp !== undefined || pod.status.phase === "Failed") return "ignored";
  if (pod.status.phase === "Pending") return "starting";
  if (sample === undefined) return "unmeasured";
  if (sample.sinceMs === undefined) return "measured";
  const ready = podCondition(pod, "Ready");
  if (ready === undefined || !pod.status.startTime) return "starting";
  const startedMs = Date.parse(pod.status.startTime);
  const changedMs = Date.parse(ready.lastTransitionTime ?? "") || 0;
  const isStarting =
    nowMs - startedMs < startupMs
      ? ready.status === "False" || sample.sinceMs < changedMs
      : ready.status === "False" && changedMs - startedMs < firstReadinessMs;
  return isStarting ? "starting" : "measured";
}

/** Returns the request of the whole pod, or of one container. Throws if a container that counts has none. */
export function requestOf(pod: Pod, resource: string, container: string | undefined): number {
  const where = `Pod ${pod.metadata.name}`;
  if (container === undefined && Object.keys(pod.spec.resources?.requests ?? {}).some(isPodLevelResource)) {
    const request = podRequests(pod.spec).get(resource);
    if (request === undefined) throw new Error(`missing pod-level request for ${resource} in ${where}`);
    return quantityMilliValue(request);
  }
  const counted = [...pod.spec.containers, ...sidecarsOf(pod)].filter(
    ({ name }) => name === (container ?? name),
  );
  if (counted.length === 0) throw new Error(`container ${container} not found in ${where}`);
  return sum(
    counted.map(({ name, resources }) => {
      const request = resources?.requests?.[resource];
      if (request === undefined)
        throw new Error(`missing request for ${resource} in container ${name} of ${where}`);
      return quantityMilliValue(request);
    }),
  );
}

function isTolerated({ tolerated: [lowest, highest] }: Workload, ratio: number): boolean {
  return lowest <= ratio && ratio <= highest;
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
