/**
 * Decides whether the kubelet admits a pod. The scheduler usually makes the same checks, but a pod can set `nodeName`
 * itself, and the node can change after scheduling. The order of checks, reasons and messages match upstream.
 */
import { criticalPriority } from "#node/config/shutdown-periods.ts";
import { hostPortsConflict, hostPorts } from "#kube/kinds/core/host-ports.ts";
import { matchesRequiredNodeAffinity, untoleratedTaint } from "#kube/kinds/core/node-selector.ts";
import { podRequests, qosClassOf } from "#kube/kinds/core/pod-requests.ts";
import type { QosClass } from "#kube/kinds/core/pod-requests.ts";
import { isExtendedResource } from "#kube/kinds/core/resource-names.ts";
import { quantityMilliValue, quantityValue } from "#kube/kinds/quantity.ts";
import type { Quantity } from "#kube/kinds/quantity.ts";
import type { Node, Pod } from "../types.ts";
import { allContainers } from "./containers.ts";
import type { Pressure } from "./pressure.ts";
import { appArmorProfile } from "./security.ts";
import { isStatic } from "./static-pod.ts";
import { allowedSysctlsAnnotation, forbiddenSysctl } from "./sysctls.ts";

/** The reason why the kubelet rejects or terminates a pod. The pod's phase becomes Failed. */
export interface PodFailure {
  reason: string;
  message: string;
}

/** The resources and host ports that a pod occupies on its node. */
export interface PodRequests {
  uid: string;
  priority: number;
  /** Amounts by resource name, including "pods". CPU is in millicores. */
  amounts: ReadonlyMap<string, number>;
  ports: ReturnType<typeof hostPorts>;
  qos: QosClass;
}

export interface NodeState {
  node: Node;
  hasAppArmor: boolean;
  /** True if the runtime supports `supplementalGroupsPolicy`. */
  hasGroupsPolicy?: boolean;
  /** Unsafe sysctls allowed by the kubelet's settings, in addition to those in the Node's annotation. */
  unsafeSysctls?: readonly string[];
  /** True for a device plugin's resource, which is accounted for when devices are allocated instead of here. */
  isDevicePluginResource?: (resource: string) => boolean;
  /** The pressure conditions for which the node is evicting pods. */
  pressures: readonly Pressure[];
  /** The requests of the admitted pods that have not terminated. */
  admitted: readonly PodRequests[];
}

export const evictedReason = "Evicted";

export function isCritical(pod: Pod): boolean {
  return priorityOf(pod) >= criticalPriority;
}

/** A static pod is always critical, whatever its `priority` field says. */
export function priorityOf(pod: Pod): number {
  return Math.max(pod.spec.priority ?? 0, isStatic(pod) ? criticalPriority : -Infinity);
}

export function requestsOf(pod: Pod): PodRequests {
  const amounts = new Map([["pods", 1]]);
  for (const [name, quantity] of podRequests(pod.spec)) amounts.set(name, amountOf(name, quantity));
  // These extended resources are backed by a ResourceClaim, not by the node's allocatable.
  for (const { resourceName } of pod.status?.extendedResourceClaimStatus?.requestMappings ?? [])
    amounts.delete(resourceName);
  // Static pods are never preempted, because no controller would replace them.
  const priority = isStatic(pod) ? Infinity : priorityOf(pod);
  return { uid: pod.metadata.uid, priority, amounts, ports: hostPorts(pod), qos: qosClassOf(pod) };
}

export function totalRequested(admitted: readonly PodRequests[], resource: string): number {
  return admitted.reduce((sum, { amounts }) => sum + (amounts.get(resource) ?? 0), 0);
}

/** Returns the first reason to reject the pod, or undefined if the pod may run. */
export function checkAdmission(pod: Pod, nodeState: NodeState): PodFailure | undefined {
  for (const rule of [
    checkPressure,
    checkSysctls,
    checkOperatingSystem,
    checkGroupsPolicy,
    checkResources,
    checkAffinity,
    checkHostPorts,
    checkTaints,
    checkAppArmor,
  ]) {
    const rejection = rule(pod, nodeState);
    if (rejection) return rejection;
  }
  return undefined;
}

function checkPressure(pod: Pod, { pressures }: NodeState): PodFailure | undefined {
  if (pressures.length === 0 || isCritical(pod)) return undefined;
  const tainted = {
    metadata: {},
    spec: { taints: [{ key: "node.kubernetes.io/memory-pressure", effect: "NoSchedule" }] },
  };
  const toleratesMemoryPressure =
    qosClassOf(pod) !== "BestEffort" || !untoleratedTaint(pod, tainted, ["NoSchedule"]);
  if (toleratesMemoryPressure && pressures.every((each) => each === "MemoryPressure")) return undefined;
  return { reason: evictedReason, message: `The node had condition: [${pressures.join(" ")}]. ` };
}

function checkSysctls({ spec }: Pod, { node, unsafeSysctls = [] }: NodeState): PodFailure | undefined {
  const annotated = node.metadata.annotations?.[allowedSysctlsAnnotation] ?? "";
  const message = forbiddenSysctl(spec, [...unsafeSysctls, annotated].join());
  return message === undefined ? undefined : { reason: "SysctlForbidden", message };
}

function checkOperatingSystem({ metadata, spec }: Pod): PodFailure | undefined {
  if ((metadata.labels?.["kubernetes.io/os"] ?? "linux") !== "linux")
    return {
      reason: "PodOSSelectorNodeLabelDoesNotMatch",
      message: "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label",
    };
  if ((spec.os?.name ?? "linux") === "linux") return undefined;
  return {
    reason: "PodOSNotSupported",
    message: "Failed to admit pod as the OS field doesn't match node OS",
  };
}

function checkGroupsPolicy({ spec }: Pod, { hasGroupsPolicy }: NodeState): PodFailure | undefined {
  if (hasGroupsPolicy || spec.securityContext?.supplementalGroupsPolicy !== "Strict") return undefined;
  return {
    reason: "SupplementalGroupsPolicyNotSupported",
    message: "SupplementalGroupsPolicy=Strict is not supported in this node",
  };
}

function checkResources(
  pod: Pod,
  { node, admitted, isDevicePluginResource }: NodeState,
): PodFailure | undefined {
  const { amounts } = requestsOf(pod);
  for (const name of new Set(["pods", "cpu", "memory", "ephemeral-storage", ...amounts.keys()])) {
    const requested = isDevicePluginResource?.(name) ? 0 : (amounts.get(name) ?? 0);
    const allocatable = node.status?.allocatable?.[name];
    // An extended resource that the node does not advertise may be a cluster-level resource.
    if (requested === 0 || (allocatable === undefined && isExtendedResource(name))) continue;
    const capacity = amountOf(name, allocatable ?? "0");
    const used = totalRequested(admitted, name);
    if (requested > capacity - used)
      return {
        reason: `OutOf${name}`,
        message: `Node didn't have enough resource: ${name}, requested: ${requested}, used: ${used}, capacity: ${capacity}`,
      };
  }
  return undefined;
}

function checkAffinity(pod: Pod, { node }: NodeState): PodFailure | undefined {
  if (matchesRequiredNodeAffinity(pod, node)) return undefined;
  return predicateFailure("NodeAffinity", "node(s) didn't match Pod's node affinity/selector");
}

function checkHostPorts(pod: Pod, { admitted }: NodeState): PodFailure | undefined {
  const taken = admitted.flatMap((each) => each.ports);
  if (!hostPorts(pod).some((port) => taken.some((each) => hostPortsConflict(port, each)))) return undefined;
  return predicateFailure("NodePorts", "node(s) didn't have free ports for the requested pod ports");
}

function checkTaints(pod: Pod, { node }: NodeState): PodFailure | undefined {
  if (isStatic(pod) || !untoleratedTaint(pod, node, ["NoExecute"])) return undefined;
  return predicateFailure("TaintToleration", "node(s) had taints that the pod didn't tolerate");
}

function checkAppArmor(pod: Pod, { hasAppArmor }: NodeState): PodFailure | undefined {
  const profiles = allContainers(pod.spec).map(({ container }) => appArmorProfile(pod, container));
  if (profiles.every((each) => !each || each.profileType === "Unconfined")) return undefined;
  // If the profile name is empty, the runtime would apply no profile.
  if (hasAppArmor && !profiles.some((each) => each?.localhostRef?.trim() === "")) return undefined;
  const cause = hasAppArmor ? "invalid empty AppArmor profile name" : "AppArmor is not enabled on the host";
  return { reason: "AppArmor", message: `Cannot enforce AppArmor: ${cause}` };
}

function predicateFailure(predicate: string, cause: string): PodFailure {
  return { reason: predicate, message: `Predicate ${predicate} failed: ${cause}` };
}

function amountOf(resource: string, quantity: Quantity | string): number {
  return resource === "cpu" ? quantityMilliValue(quantity) : quantityValue(quantity);
}
