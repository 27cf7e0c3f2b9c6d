/**
 * Computes how much of a ResourceQuota an object uses, and whether it is in the quota's scopes. Every object counts
 * towards "count/<resource>.<group>", and a few kinds also count under their plain resource name. Pods, Services, PVCs
 * and ResourceClaims consume further resources.
 */
import type {
  PersistentVolumeClaim,
  Pod,
  PodSpec,
  ResourceQuota,
  Service,
} from "#kube/kinds/types/core-v1.d.ts";
import type { KubeObject } from "../object.ts";
import {
  hasPodLevelResources,
  resizeStages,
  peakOf,
  podLimits,
  podRequests,
  qosClassOf,
} from "./pod-requests.ts";
import type { Quantities } from "./pod-requests.ts";
import { compareQuantities, isWholeQuantity, parseQuantity, quantityValue } from "../quantity.ts";
import { claimUsage, isClaimQuotaResource, isDeviceResource } from "../resource/device-usage.ts";
import type { QuotaLookup } from "../resource/device-usage.ts";
import type { ResourceClaim } from "../resource/types.ts";
import { attributesClassesOf } from "./persistent-volume-claim-spec.ts";

export interface QuotaEvaluator {
  /** Whether an update can change the object's usage. */
  countsUpdates: boolean;
  /** Returns true if this update must be evaluated, even if it targets a subresource or `countsUpdates` is false. */
  countsChange?(subresource: string, object: KubeObject, old: KubeObject): boolean;
  /** Returns true if this evaluator tracks the quota resource name. */
  matches(name: string): boolean;
  /**
   * `nowMs` releases the resources of pods that are stuck terminating (see `chargedUntilMs`). Omit it for new objects.
   */
  usage(object: KubeObject, nowMs?: number): Quantities;
  /** Returns true if the object matches a quota scope. The method is absent for kinds that have no scopes. */
  inScope?(object: KubeObject, scope: ScopeRequirement): boolean;
  /** Returns an error message if the object omits a request or limit that these resource names require. */
  missing?(names: readonly string[], object: KubeObject): string | undefined;
}

export interface ScopeRequirement {
  scopeName: string;
  operator: string;
  values: readonly string[];
}

/** Returns the scope requirements. A quota counts an object only if the object meets all of them. */
export function quotaScopes(quota: Pick<ResourceQuota, "spec">): ScopeRequirement[] {
  return [
    ...(quota.spec?.scopes ?? []).map((scopeName) => ({ scopeName, operator: "Exists", values: [] })),
    ...(quota.spec?.scopeSelector?.matchExpressions ?? []).map((each) => ({
      scopeName: each.scopeName,
      operator: each.operator,
      values: each.values ?? [],
    })),
  ];
}

export function quotaEvaluatorOf(group: string, plural: string, lookup: QuotaLookup): QuotaEvaluator {
  if (group === "" && plural === "pods") return podEvaluator;
  if (group === "" && plural === "services") return serviceEvaluator;
  if (group === "" && plural === "persistentvolumeclaims") return claimEvaluator;
  if (group === "resource.k8s.io" && plural === "resourceclaims")
    return {
      countsUpdates: true,
      matches: isClaimQuotaResource,
      usage: (claim) =>
        claimUsage(claim as ResourceClaim, lookup, (pod) => podEvaluator.usage(pod, lookup.nowMs)),
    };
  return countEvaluator(group, plural);
}

/** The resources that also support the plain quota names from before the "count/" syntax. */
const countedByName: ReadonlySet<string> = new Set([
  "configmaps",
  "secrets",
  "replicationcontrollers",
  "resourcequotas",
]);

const one = parseQuantity("1");

/** The controller does not count these resources, so a quota on them would reject every request. */
export const ignoredQuotaNames: ReadonlySet<string> = new Set([
  "count/events",
  "count/events.events.k8s.io",
  "count/bindings",
  "count/localsubjectaccessreviews.authorization.k8s.io",
]);

export function countNameOf(group: string, plural: string): string {
  return `count/${group === "" ? plural : `${plural}.${group}`}`;
}

function countEvaluator(group: string, plural: string): QuotaEvaluator {
  const names = [countNameOf(group, plural)].filter((name) => !ignoredQuotaNames.has(name));
  if (group === "" && countedByName.has(plural)) names.push(plural);
  return {
    countsUpdates: false,
    matches: (name) => names.includes(name),
    usage: () => new Map(names.map((name) => [name, one])),
  };
}

const podResourceNames: ReadonlySet<string> = new Set([
  "pods",
  "count/pods",
  ...["cpu", "memory", "ephemeral-storage"].flatMap((each) => [each, `requests.${each}`, `limits.${each}`]),
]);
/** If a quota limits one of these resources, every container must specify it. */
const mandatoryNames: ReadonlySet<string> = new Set(
  ["cpu", "memory"].flatMap((each) => [each, `requests.${each}`, `limits.${each}`]),
);
const nativeRequests: ReadonlySet<string> = new Set(["cpu", "memory", "ephemeral-storage"]);

const podEvaluator: QuotaEvaluator = {
  countsUpdates: false,
  countsChange: (subresource, object, old) =>
    subresource === "resize" ||
    (subresource === "" &&
      hasActiveDeadline(object["spec"] as PodSpec) !== hasActiveDeadline(old["spec"] as PodSpec)),
  matches: (name) =>
    podResourceNames.has(name) ||
    name.startsWith("hugepages-") ||
    name.startsWith("requests.hugepages-") ||
    (name.startsWith("requests.") && isDeviceResource(name.slice("requests.".length))),
  usage(object, nowMs = -Infinity) {
    const { spec, status } = object as Pod;
    const used: Quantities = new Map([["count/pods", one]]);
    if (spec === undefined || status?.phase === "Failed" || status?.phase === "Succeeded") return used;
    if (nowMs > chargedUntilMs(object)) return used;
    used.set("pods", one);
    const stages = resizeStages(spec, status);
    addComputeUsage(used, peakOf(stages.map(podRequests)), peakOf(stages.map(podLimits)));
    return used;
  },
  inScope: podInScope,
  missing: missingInContainers,
};

/**
 * Returns the time at which a deleted pod's resources are released: one grace period after its deletion timestamp. A
 * pod on a lost node would otherwise hold them forever. Returns Infinity if the pod is not being deleted.
 */
export function chargedUntilMs({ metadata }: KubeObject): number {
  const { deletionTimestamp, deletionGracePeriodSeconds } = metadata;
  if (deletionTimestamp === undefined || deletionGracePeriodSeconds === undefined) return Infinity;
  return Date.parse(deletionTimestamp) + Number(deletionGracePeriodSeconds) * 1000;
}

function addComputeUsage(used: Quantities, requests: Quantities, limits: Quantities): void {
  for (const [name, quantity] of requests) {
    if (nativeRequests.has(name) || name.startsWith("hugepages-")) {
      used.set(name, quantity);
      used.set(`requests.${name}`, quantity);
    } else if (isDeviceResource(name)) used.set(`requests.${name}`, quantity);
  }
  for (const [name, quantity] of limits) if (nativeRequests.has(name)) used.set(`limits.${name}`, quantity);
}

function missingInContainers(names: readonly string[], object: KubeObject): string | undefined {
  const { spec } = object as Pod;
  if (spec !== undefined && hasPodLevelResources(spec)) return undefined;
  const mandatory = names.filter((name) => mandatoryNames.has(name)).sort();
  const containers = [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])];
  const parts = mandatory.flatMap((name) => {
    const [kind, resource = ""] = name.includes(".") ? name.split(".") : ["requests", name];
    const incomplete = containers.filter(({ resources }) => {
      const list = kind === "limits" ? resources?.limits : resources?.requests;
      return (list as Record<string, unknown> | undefined)?.[resource] === undefined;
    });
    const containerNames = [...new Set(incomplete.map((each) => each.name))].sort().join(",");
    return incomplete.length === 0 ? [] : [`${name} for: ${containerNames}`];
  });
  return parts.length === 0 ? undefined : `must specify ${parts.join("; ")}`;
}

function podInScope(object: KubeObject, scope: ScopeRequirement): boolean {
  const { spec = { containers: [] }, status } = object as Pod;
  switch (scope.scopeName) {
    case "Terminating":
      return hasActiveDeadline(spec);
    case "NotTerminating":
      return !hasActiveDeadline(spec);
    case "BestEffort":
      return qosClassOf({ spec, status }) === "BestEffort";
    case "NotBestEffort":
      return qosClassOf({ spec, status }) !== "BestEffort";
    case "CrossNamespacePodAffinity":
      return usesCrossNamespaceAffinity(spec);
    case "PriorityClass":
      return selectsClass(scope, spec.priorityClassName ?? "");
    default:
      return false;
  }
}

function claimInScope(object: KubeObject, scope: ScopeRequirement): boolean {
  if (scope.scopeName !== "VolumeAttributesClass") return false;
  const names = attributesClassesOf(object as PersistentVolumeClaim);
  return (names.length > 0 ? names : [""]).some((name) => selectsClass(scope, name));
}

/** `name` is empty for an object without a class. */
function selectsClass({ operator, values }: ScopeRequirement, name: string): boolean {
  if (operator === "Exists") return name !== "";
  if (operator === "DoesNotExist") return name === "";
  return values.includes(name) === (operator === "In");
}

function hasActiveDeadline({ activeDeadlineSeconds }: PodSpec): boolean {
  return activeDeadlineSeconds !== undefined && activeDeadlineSeconds !== null && activeDeadlineSeconds >= 0;
}

function usesCrossNamespaceAffinity({ affinity }: PodSpec): boolean {
  return [affinity?.podAffinity, affinity?.podAntiAffinity].some((each) => {
    const terms = [
      ...(each?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
      ...(each?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map((term) => term.podAffinityTerm),
    ];
    return terms.some((term) => (term.namespaces ?? []).length > 0 || term.namespaceSelector !== undefined);
  });
}

const serviceResourceNames: ReadonlySet<string> = new Set([
  "services",
  "count/services",
  "services.nodeports",
  "services.loadbalancers",
]);

const serviceEvaluator: QuotaEvaluator = {
  countsUpdates: true,
  matches: (name) => serviceResourceNames.has(name),
  usage(object) {
    const { spec } = object as Service;
    const used: Quantities = new Map([
      ["count/services", one],
      ["services", one],
    ]);
    const ports = spec?.ports ?? [];
    if (spec?.type === "NodePort") used.set("services.nodeports", countQuantity(ports.length));
    if (spec?.type !== "LoadBalancer") return used;
    const explicitNodePorts = ports.filter((port) => (port.nodePort ?? 0) !== 0).length;
    used.set(
      "services.nodeports",
      countQuantity(spec.allocateLoadBalancerNodePorts === false ? explicitNodePorts : ports.length),
    );
    used.set("services.loadbalancers", one);
    return used;
  },
};

const storageClassInfix = ".storageclass.storage.k8s.io/";

const claimEvaluator: QuotaEvaluator = {
  countsUpdates: true,
  countsChange: (subresource, object, old) =>
    subresource === "status" && chargedStatus(object) !== chargedStatus(old),
  inScope: claimInScope,
  matches: (name) =>
    name === "persistentvolumeclaims" ||
    name === "count/persistentvolumeclaims" ||
    name === "requests.storage" ||
    name.endsWith(`${storageClassInfix}persistentvolumeclaims`) ||
    name.endsWith(`${storageClassInfix}requests.storage`),
  usage(object) {
    const { spec, metadata, status } = object as PersistentVolumeClaim;
    const className =
      metadata?.annotations?.["volume.beta.kubernetes.io/storage-class"] ?? spec?.storageClassName ?? "";
    const used: Quantities = new Map([
      ["count/persistentvolumeclaims", one],
      ["persistentvolumeclaims", one],
    ]);
    if (className !== "") used.set(`${className}${storageClassInfix}persistentvolumeclaims`, one);
    const requested = spec?.resources?.requests?.["storage"];
    if (requested === undefined) return used;
    // Reducing the request after an expansion has started frees no quota, because the expansion may still succeed.
    const allocated = status?.allocatedResources?.["storage"] ?? requested;
    const exact = parseQuantity(compareQuantities(allocated, requested) > 0 ? allocated : requested);
    const size = isWholeQuantity(exact) ? exact : countQuantity(quantityValue(exact));
    used.set("requests.storage", size);
    if (className !== "") used.set(`${className}${storageClassInfix}requests.storage`, size);
    return used;
  },
};

/** Returns the parts of a PVC's status on which its usage and its scopes depend. */
function chargedStatus(claim: PersistentVolumeClaim): string {
  return [claim.status?.allocatedResources?.["storage"], ...attributesClassesOf(claim)].join();
}

function countQuantity(count: number): ReturnType<typeof parseQuantity> {
  return parseQuantity(String(count));
}
