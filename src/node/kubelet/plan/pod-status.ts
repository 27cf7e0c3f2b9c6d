/**
 * Computes a pod's status from the runtime's state and the kubelet's own. e2e/node/pods/recorded.yaml records what
 * upstream's kubelet writes in the same cases.
 */
import { qosClassOf } from "#kube/kinds/core/pod-requests.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { ContainerStatus, Pod, PodCondition, PodStatus } from "../types.ts";
import type { PodFailure } from "./admission.ts";
import { unknownTermination } from "./container-history.ts";
import { containerStatus } from "./container-status.ts";
import type { ContainerStatusInput } from "./container-status.ts";
import { allContainers } from "./containers.ts";
import type { ContainerKind } from "./containers.ts";
import { isKubeletCondition, observedGenerationOf, podConditions } from "./pod-conditions.ts";
import { isTerminal, podPhase } from "./pod-phase.ts";
import { podResourceStatus } from "./resize-status.ts";
import type { ResizeState } from "./resize-status.ts";

export interface StatusInput extends ContainerStatusInput {
  nowMs: number;
  hostIps: readonly string[];
  /** Set if the kubelet itself terminates the pod, which makes the phase Failed. */
  failure: PodFailure | undefined;
  resize: ResizeState;
}

/** The total size limit for a pod's termination messages, divided equally among its containers. */
const messagesLimitBytes = 12 * 1024;

export function computePodStatus(input: StatusInput): PodStatus {
  const { pod, ended, failure } = input;
  const old = pod.status ?? {};
  const containers = allContainers(pod.spec);
  const shareBytes = Math.floor(messagesLimitBytes / containers.length);
  const statuses = (...kinds: ContainerKind[]) =>
    containers
      .filter(({ kind }) => kinds.includes(kind))
      .map((each) => truncateMessages(containerStatus(each, input), shareBytes));
  const [init, apps, ephemeral] = [statuses("init", "sidecar"), statuses("app"), statuses("ephemeral")];
  const before = old.phase ?? "Pending";
  const phase = isTerminal(before) ? before : failure ? "Failed" : podPhase(input, init, apps);
  const conditions = podConditions(input, phase, init, apps);
  if (ended) markUnknownAsTerminated(init, apps, [...conditions, ...(old.conditions ?? [])]);
  const { reason, message } = ended && failure ? failure : old;
  return {
    ...observedGenerationOf(pod),
    ...podResourceStatus(pod, ended ? {} : input.resize),
    phase: reportedPhase(phase, before, ended),
    conditions,
    qosClass: old.qosClass ?? qosClassOf(pod),
    startTime: old.startTime ?? timestamp(input.nowMs),
    containerStatuses: apps.toSorted(byName),
    ...(init.length > 0 ? { initContainerStatuses: init } : {}),
    ...(ephemeral.length > 0 ? { ephemeralContainerStatuses: ephemeral.toSorted(byName) } : {}),
    ...(reason ? { reason } : {}),
    ...(message ? { message } : {}),
    ...addresses(input),
  };
}

/** Returns the status of a pod that was not admitted. It has no container statuses, conditions or addresses. */
export function rejectedStatus(pod: Pod, { reason, message }: PodFailure, nowMs: number): PodStatus {
  return {
    ...observedGenerationOf(pod),
    phase: "Failed",
    reason,
    message: `Pod was rejected: ${message}`,
    qosClass: pod.status?.qosClass ?? qosClassOf(pod),
    startTime: timestamp(nowMs),
  };
}

/**
 * Prefers the kubelet's status, which is newer. Takes other components' conditions and a terminal phase from the API
 * server.
 */
export function mergeStatus(stored: PodStatus = {}, own: PodStatus = {}): PodStatus {
  return {
    ...stored,
    ...own,
    ...(stored.phase && isTerminal(stored.phase) ? { phase: stored.phase } : {}),
    conditions: [
      ...(stored.conditions ?? []).filter((each) => !isKubeletCondition(each)),
      ...(own.conditions ?? []).filter(isKubeletCondition),
    ],
  };
}

/**
 * The phase becomes terminal only once nothing can still be running, because other components then reassign the pod's
 * resources.
 */
function reportedPhase(phase: string, before: string, ended: boolean): string {
  if (ended) return isTerminal(phase) ? phase : "Failed";
  return isTerminal(phase) ? before : phase;
}

/**
 * Marks containers that may have run unobserved as terminated. Those blocked by an unfinished init container stay
 * waiting.
 */
function markUnknownAsTerminated(
  init: readonly ContainerStatus[],
  apps: readonly ContainerStatus[],
  conditions: readonly PodCondition[],
): void {
  const initialized = conditions.some(({ type, status }) => type === "Initialized" && status === "True");
  for (const status of initialized ? [...init, ...apps] : init.slice(0, 1))
    if (!status.state?.terminated) status.state = { terminated: unknownTermination };
}

function truncateMessages(status: ContainerStatus, limitBytes: number): ContainerStatus {
  for (const field of ["state", "lastState"] as const) {
    const terminated = status[field]?.terminated;
    if (!terminated?.message) continue;
    const { read } = new TextEncoder().encodeInto(terminated.message, new Uint8Array(limitBytes));
    status[field] = { terminated: { ...terminated, message: terminated.message.slice(0, read) } };
  }
  return status;
}

function addresses({ pod, view, hostIps }: StatusInput): PodStatus {
  const [sandbox] = view.sandboxes;
  const own = sandbox?.ready ? sandbox.ips : (pod.status?.podIPs ?? []).map((each) => each.ip ?? "");
  const podIps = pod.spec.hostNetwork ? hostIps : own;
  return {
    ...(hostIps[0] ? { hostIP: hostIps[0], hostIPs: hostIps.map((ip) => ({ ip })) } : {}),
    ...(podIps[0] ? { podIP: podIps[0], podIPs: podIps.map((ip) => ({ ip })) } : {}),
  };
}

function byName(a: ContainerStatus, b: ContainerStatus): number {
  return a.name < b.name ? -1 : 1;
}
