/**
 * Converts requests and limits to cgroup values for containers and pods. As in upstream, CPU shares range from 2 to
 * 262144, and the minimum quota is 1 ms per period. A period of 0 disables quotas.
 */
import {
  containerTotals,
  podLimits as summedLimits,
  podRequests,
  qosClassOf,
} from "#kube/kinds/core/pod-requests.ts";
import type { WithResources } from "#kube/kinds/core/pod-requests.ts";
import { quantityMilliValue, quantityValue } from "#kube/kinds/quantity.ts";
import type { Pod, PodSpec } from "../types.ts";
import type { ContainerEntry } from "./containers.ts";
import { milliCpu, quantityBytes } from "./quantity.ts";

export const defaultCpuPeriodUs = 100_000;

export interface CgroupLimits {
  cpuShares: number;
  /** Microseconds per period, or undefined if unlimited. */
  cpuQuotaUs: number | undefined;
  memoryLimitBytes: number | undefined;
}

export function cpuShares(milli: number): number {
  if (milli === 0) return 2;
  return Math.min(Math.max(Math.floor((milli * 1024) / 1000), 2), 262_144);
}

function cpuQuotaUs(milli: number, periodUs: number): number | undefined {
  return milli === 0 || periodUs === 0 ? undefined : Math.max(Math.floor((milli * periodUs) / 1000), 1000);
}

/** Converts cgroup v1 shares to a cgroup v2 weight (1 to 10000). */
export function cpuWeight(shares: number): number {
  return Math.floor(1 + ((shares - 2) * 9999) / 262_142);
}

/** A container without a limit inherits the pod-level limit, if there is one. */
export function containerLimits(
  spec: PodSpec,
  container: WithResources,
  periodUs = defaultCpuPeriodUs,
  maxQuotaUs = Infinity,
): CgroupLimits {
  const limit = (name: string, read: typeof milliCpu) =>
    read(container.resources?.limits?.[name]) || read(spec.resources?.limits?.[name]) || 0;
  const cpuLimit = limit("cpu", milliCpu);
  const quotaUs = cpuQuotaUs(cpuLimit, periodUs);
  return {
    cpuShares: cpuShares(milliCpu(container.resources?.requests?.["cpu"]) ?? cpuLimit),
    cpuQuotaUs: quotaUs && Math.min(quotaUs, maxQuotaUs),
    memoryLimitBytes: limit("memory", quantityBytes) || undefined,
  };
}

/** Returns the values for the pod's cgroup: pod-level resources or the sum over its containers, plus overhead. */
export function podLimits(spec: PodSpec, periodUs = defaultCpuPeriodUs): CgroupLimits {
  const limits = summedLimits(spec);
  // Without a pod-level limit, one unlimited container makes the pod unlimited.
  const limit = (name: string) => {
    const isLimited = ({ resources }: WithResources) => quantityValue(resources?.limits?.[name] ?? 0) > 0;
    const hasLimit = isLimited(spec) || [...spec.containers, ...(spec.initContainers ?? [])].every(isLimited);
    return (hasLimit && limits.get(name)) || 0;
  };
  return {
    cpuShares: cpuShares(quantityMilliValue(podRequests(spec).get("cpu") ?? 0)),
    cpuQuotaUs: cpuQuotaUs(quantityMilliValue(limit("cpu")), periodUs),
    memoryLimitBytes: quantityValue(limit("memory")) || undefined,
  };
}

/**
 * Returns oom_score_adj, from -997 (killed last) to 1000 (killed first). A sidecar is not killed before its app
 * containers.
 */
export function oomScoreAdjustment(
  { spec, status }: Pick<Pod, "spec" | "status">,
  { container, kind }: ContainerEntry,
  memoryCapacityBytes: number,
): number {
  const qos = qosClassOf({ spec, status });
  if (qos === "Guaranteed" || spec.priorityClassName === "system-node-critical") return -997;
  if (qos === "BestEffort") return 1000;
  const requestOf = ({ resources }: WithResources) => quantityBytes(resources?.requests?.["memory"]) ?? 0;
  const request = Math.max(
    requestOf(container),
    kind === "sidecar" ? Math.min(...spec.containers.map(requestOf)) : 0,
  );
  // The part of the pod-level request that exceeds the containers' requests is divided evenly among them.
  const unassigned = Math.max(
    0,
    requestOf(spec) - quantityValue(containerTotals(spec, "requests").get("memory") ?? 0),
  );
  const share = Math.floor(unassigned / (spec.containers.length + (spec.initContainers?.length ?? 0)));
  const score = 1000 - Math.floor((1000 * (request + share)) / memoryCapacityBytes);
  return Math.min(Math.max(score, 3), 999);
}
