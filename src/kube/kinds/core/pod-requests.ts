/** Computes a pod's total requests and limits, and its QoS class, in exact quantities. */
import type { Container, ContainerStatus, PodSpec, PodStatus } from "#kube/kinds/types/core-v1.d.ts";
import { deepEqual } from "../equality.ts";
import { addQuantities, compareQuantities, formatQuantity, parseQuantity } from "../quantity.ts";
import type { Quantity } from "../quantity.ts";

export type QosClass = "Guaranteed" | "Burstable" | "BestEffort";
export type Quantities = Map<string, Quantity>;
/** A container, or the spec of a pod. */
export type WithResources = Pick<Container, "resources">;

type Field = "requests" | "limits";
type Resources = NonNullable<Container["resources"]>;
type ResourceList = Record<string, string>;
/** What the kubelet reports about the resources of a container or a pod. */
type Report = Pick<ContainerStatus, "resources" | "allocatedResources">;

export function podRequests(spec: PodSpec): Quantities {
  return add(podTotals(spec, "requests"), quantitiesOf(spec.overhead));
}

/** A limit that is absent or zero means "unlimited", so the overhead does not raise it. */
export function podLimits(spec: PodSpec): Quantities {
  const limits = podTotals(spec, "limits");
  const overhead = quantitiesOf(spec.overhead).filter(([name]) => limits.get(name)?.nano);
  return add(limits, overhead);
}

/** Returns each resource's peak over the pod's life. A sidecar runs alongside every container that starts after it. */
export function containerTotals(spec: PodSpec, field: Field): Quantities {
  const { containers, initContainers = [] } = spec;
  const amountsOf = ({ resources }: Container): [string, Quantity][] => quantitiesOf(resources?.[field]);
  const running = allContainers({ containers, initContainers: initContainers.filter(isSidecar) });
  const peak = add(new Map(), running.flatMap(amountsOf));
  const sidecars: Quantities = new Map();
  for (const container of initContainers) {
    if (isSidecar(container)) add(sidecars, amountsOf(container));
    else
      for (const [name, own] of amountsOf(container)) {
        const amount = sidecars.has(name) ? addQuantities(sidecars.get(name)!, own) : own;
        if (!peak.has(name) || amount.nano > peak.get(name)!.nano) peak.set(name, amount);
      }
  }
  return peak;
}

export function formatQuantities(quantities: Quantities): ResourceList {
  return Object.fromEntries(quantities.entries().map(([name, amount]) => [name, formatQuantity(amount)]));
}

export function isPodLevelResource(name: string): boolean {
  return name === "cpu" || name === "memory" || name.startsWith("hugepages-");
}

export function hasPodLevelResources({ resources }: WithResources): boolean {
  return Object.keys({ ...resources?.requests, ...resources?.limits }).some(isPodLevelResource);
}

/**
 * Returns the class that a pod runs in. It selects the cgroup, so the result for a given pod must never change. Before
 * Kubernetes 1.37, an empty `spec.resources` meant BestEffort. That still holds for a pod that was stored with this
 * class, and for a static pod, which has no stored class.
 */
export function qosClassOf({ spec, status }: { spec: PodSpec; status?: PodStatus | undefined }): QosClass {
  const isEmpty = spec.resources !== undefined && !hasPodLevelResources(spec);
  return isEmpty && (status?.qosClass ?? "BestEffort") === "BestEffort" ? "BestEffort" : newQosClass(spec);
}

/** Returns the class that a new pod gets. */
export function newQosClass(spec: PodSpec): QosClass {
  const owners: WithResources[] = hasPodLevelResources(spec) ? [spec] : allContainers(spec);
  const amounts = (field: Field, name: string): bigint[] =>
    owners.map(({ resources }) => parseQuantity(resources?.[field]?.[name] ?? 0).nano).filter((n) => n > 0n);
  const total = (all: bigint[]): bigint => all.reduce((sum, each) => sum + each, 0n);
  const uses = ["cpu", "memory"].map((name) => ({
    requests: amounts("requests", name),
    limits: amounts("limits", name),
  }));
  if (uses.every(({ requests, limits }) => requests.length + limits.length === 0)) return "BestEffort";
  return uses.every(
    ({ requests, limits }) => limits.length === owners.length && total(requests) === total(limits),
  )
    ? "Guaranteed"
    : "Burstable";
}

/**
 * Returns the spec with the desired, the allocated and the actual resources of its containers. During a resize, a pod
 * occupies the largest of their totals. An infeasible resize is never applied, so its desired amounts do not count.
 */
export function resizeStages(spec: PodSpec, status: PodStatus | undefined): PodSpec[] {
  if (status?.containerStatuses === undefined) return [spec];
  const isInfeasible = status.conditions?.some(
    ({ type, reason }) => type === "PodResizePending" && reason === "Infeasible",
  );
  const desiredOf = ({ resources = {} }: WithResources): Resources => (isInfeasible ? {} : resources);
  const podLevel = hasPodLevelResources(spec) &&
    status.resources && {
      resources: {
        requests: largest(desiredOf(spec).requests, status.allocatedResources, status.resources.requests),
        limits: largest(desiredOf(spec).limits, status.resources.limits),
      },
    };
  // Each stage inherits what the kubelet does not report from the stage before it.
  const stage = (reported: (report: Report) => Resources): PodSpec => {
    const atStage = (container: Container): Container => {
      const report = reportOn(container, status) ?? {};
      // The kubelet reports no amounts before a container starts, but has reserved them.
      if ((report.resources ?? report.allocatedResources) === undefined) return container;
      return { ...container, resources: { ...desiredOf(container), ...reported(report) } };
    };
    const containers = spec.containers.map(atStage);
    return { ...spec, ...podLevel, containers, initContainers: spec.initContainers?.map(atStage) ?? [] };
  };
  const allocated = ({ allocatedResources: requests }: Report): Resources => (requests ? { requests } : {});
  return [
    stage(() => ({})),
    stage(allocated),
    stage((report) => ({ ...allocated(report), ...report.resources })),
  ];
}

/** Returns the largest amount of each resource. */
export function peakOf(totals: readonly Quantities[]): Quantities {
  const peak: Quantities = new Map();
  for (const [name, amount] of totals.flatMap((each) => [...each]))
    if (!peak.has(name) || amount.nano > peak.get(name)!.nano) peak.set(name, amount);
  return peak;
}

/** True if any reported requests differ from the spec. It runs on each pod update, so it parses nothing. */
export function isResizing({ spec, status }: { spec: PodSpec; status?: PodStatus }): boolean {
  if (status?.containerStatuses === undefined) return false;
  const differs = (owner: WithResources, report: Report | undefined): boolean => {
    const desired = owner.resources?.requests ?? {};
    const { resources, allocatedResources = desired } = report ?? {};
    return !deepEqual(desired, allocatedResources) || !deepEqual(desired, resources?.requests ?? desired);
  };
  return (
    (hasPodLevelResources(spec) && differs(spec, status)) ||
    allContainers(spec).some((container) => differs(container, reportOn(container, status)))
  );
}

/** A pod-level amount replaces the containers' total. */
function podTotals(spec: PodSpec, field: Field): Quantities {
  const totals = containerTotals(spec, field);
  for (const [name, amount] of quantitiesOf(spec.resources?.[field]))
    if (isPodLevelResource(name)) totals.set(name, amount);
  return totals;
}

function quantitiesOf(list: ResourceList | undefined): [string, Quantity][] {
  return Object.entries(list ?? {}).map(([name, text]) => [name, parseQuantity(text)]);
}

function add(totals: Quantities, amounts: readonly [string, Quantity][]): Quantities {
  for (const [name, amount] of amounts) {
    const total = totals.get(name);
    totals.set(name, total === undefined ? amount : addQuantities(total, amount));
  }
  return totals;
}

function largest(...lists: (ResourceList | undefined)[]): ResourceList {
  const result: ResourceList = {};
  for (const [name, amount] of lists.flatMap((list) => Object.entries(list ?? {})))
    if (!Object.hasOwn(result, name) || compareQuantities(amount, result[name]!) >= 0) result[name] = amount;
  return result;
}

/** A new pod is defaulted and admitted before it is validated, so `containers` may be null. */
export function allContainers({ containers, initContainers }: Partial<PodSpec>): Container[] {
  return [...(containers ?? []), ...(initContainers ?? [])];
}

function isSidecar({ restartPolicy }: Container): boolean {
  return restartPolicy === "Always";
}

function reportOn({ name }: Container, status: PodStatus): Report | undefined {
  const isOwn = (each: ContainerStatus): boolean => each.name === name;
  return status.containerStatuses?.find(isOwn) ?? status.initContainerStatuses?.find(isOwn);
}
