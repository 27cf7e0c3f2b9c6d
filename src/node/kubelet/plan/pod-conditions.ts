/** Computes the pod conditions that the kubelet owns. Their order and messages match upstream. */
import { mayRestartAll } from "#kube/kinds/core/container-restart.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { ContainerStatus, Pod, PodCondition } from "../types.ts";
import type { ContainerStatusInput } from "./container-status.ts";
import { isSidecar } from "./containers.ts";
import { hasBeenStarted, isTerminal } from "./pod-phase.ts";
import { resizeConditions } from "./resize-status.ts";
import type { ResizeState } from "./resize-status.ts";
import { runningFromEarlierRounds } from "./restart-rounds.ts";

const kubeletConditionTypes = new Set([
  "PodReadyToStartContainers",
  "Initialized",
  "Ready",
  "ContainersReady",
  "PodScheduled",
  "PodResizePending",
  "PodResizeInProgress",
  "AllContainersRestarting",
]);

/** Returns false for conditions that other components write, such as readiness gates. */
export function isKubeletCondition({ type }: { type: string }): boolean {
  return kubeletConditionTypes.has(type);
}

/** The container statuses must be in spec order. */
export function podConditions(
  input: ContainerStatusInput & { nowMs: number; resize: ResizeState },
  phase: string,
  init: readonly ContainerStatus[],
  apps: readonly ContainerStatus[],
): PodCondition[] {
  const { pod, nowMs } = input;
  const old = pod.status?.conditions ?? [];
  const containersReady = containersReadyCondition(pod, phase, init, apps);
  const own = [
    sandboxCondition(input),
    initializedCondition(input, phase, init, apps),
    readyCondition(pod, containersReady),
    containersReady,
    { type: "PodScheduled", status: "True" },
    ...(mayRestartAll(pod.spec) ? [restartingCondition(input, phase)] : []),
  ];
  const transitionTime = ({ type, status }: PodCondition) =>
    old.find((each) => each.type === type && each.status === status)?.lastTransitionTime || timestamp(nowMs);
  return [
    ...old.filter((each) => !isKubeletCondition(each)),
    ...resizeConditions(input.ended ? {} : input.resize).map((each) => ({
      ...each,
      lastProbeTime: transitionTime(each),
      lastTransitionTime: transitionTime(each),
    })),
    ...own.map((each) => ({
      ...each,
      ...observedGenerationOf(pod),
      lastProbeTime: null as unknown as string,
      lastTransitionTime: transitionTime(each),
    })),
  ];
}

/** Returns the field for a status or a condition. A pod stored by an older release may have no generation. */
export function observedGenerationOf({ metadata }: Pod): { observedGeneration?: number } {
  return metadata.generation ? { observedGeneration: metadata.generation } : {};
}

function sandboxCondition({ pod, view, ended }: ContainerStatusInput): PodCondition {
  const type = "PodReadyToStartContainers";
  const notReady = (message: string) => ({ type, status: "False", reason: "PodSandboxNotReady", message });
  const old = pod.status?.conditions?.find((each) => each.type === type);
  // Neither an upgrade nor the removal of its sandbox rewrites the status of a finished pod.
  if (ended && old?.status === "False" && isTerminal(pod.status?.phase ?? ""))
    return old.message ? notReady(old.message) : { type, status: "False" };
  const [sandbox] = view.sandboxes;
  if (sandbox === undefined) return notReady("no pod sandbox exists");
  if (!sandbox.ready || ended) return notReady("pod sandbox is not ready");
  if (!pod.spec.hostNetwork && sandbox.ips.length === 0) return notReady("pod sandbox has no IP address");
  return { type, status: "True" };
}

function restartingCondition({ pod, view }: ContainerStatusInput, phase: string): PodCondition {
  const type = "AllContainersRestarting";
  if (phase === "Succeeded") return { type, status: "False", reason: "PodCompleted" };
  if (phase === "Failed") return { type, status: "False", reason: "PodFailed" };
  if (runningFromEarlierRounds(pod, view).length === 0) return { type, status: "False" };
  return {
    type,
    status: "True",
    reason: "RestartAllContainersStarted",
    message: "container exited with restart policy rule",
  };
}

function initializedCondition(
  { pod, ended }: ContainerStatusInput,
  phase: string,
  init: readonly ContainerStatus[],
  apps: readonly ContainerStatus[],
): PodCondition {
  const type = "Initialized";
  const list = pod.spec.initContainers ?? [];
  if (phase === "Succeeded") return { type, status: "True", reason: "PodCompleted" };
  const wasInitialized = pod.status?.conditions?.some((each) => each.type === type && each.status === "True");
  // The final status is computed from the containers alone, as in the recording of upstream's kubelet.
  if ((wasInitialized && !ended) || apps.some(hasBeenStarted)) return { type, status: "True" };
  const incomplete = list.filter((each, index) =>
    isSidecar(each) ? init[index]?.started !== true : init[index]?.state?.terminated?.exitCode !== 0,
  );
  if (incomplete.length === 0) return { type, status: "True" };
  const names = incomplete.map((each) => each.name).join(" ");
  return {
    type,
    status: "False",
    reason: "ContainersNotInitialized",
    message: `containers with incomplete status: [${names}]`,
  };
}

function containersReadyCondition(
  pod: Pod,
  phase: string,
  init: readonly ContainerStatus[],
  apps: readonly ContainerStatus[],
): PodCondition {
  const type = "ContainersReady";
  if (phase === "Succeeded") return { type, status: "False", reason: "PodCompleted" };
  if (phase === "Failed") return { type, status: "False", reason: "PodFailed" };
  const sidecars = (pod.spec.initContainers ?? []).filter(isSidecar).map((each) => each.name);
  const counted = [...init.filter((each) => sidecars.includes(each.name)), ...apps];
  const unready = counted.filter((each) => !each.ready).map((each) => each.name);
  if (unready.length === 0) return { type, status: "True" };
  return {
    type,
    status: "False",
    reason: "ContainersNotReady",
    message: `containers with unready status: [${unready.join(" ")}]`,
  };
}

function readyCondition(pod: Pod, containersReady: PodCondition): PodCondition {
  if (containersReady.status !== "True") return { ...containersReady, type: "Ready" };
  const missing: string[] = [];
  for (const { conditionType } of pod.spec.readinessGates ?? []) {
    const gate = pod.status?.conditions?.find((each) => each.type === conditionType);
    if (!gate)
      missing.push(`corresponding condition of pod readiness gate "${conditionType}" does not exist.`);
    else if (gate.status !== "True")
      missing.push(`the status of pod readiness gate "${conditionType}" is not "True", but ${gate.status}`);
  }
  if (missing.length === 0) return { type: "Ready", status: "True" };
  return { type: "Ready", status: "False", reason: "ReadinessGatesNotReady", message: missing.join(", ") };
}
