/** Builds the Node's status: capacity, conditions, addresses and system information. */
import { sandboxCondition } from "#kube/contracts/conditions.ts";
import type { NodeCondition, NodeStatus } from "#kube/kinds/types/core-v1.d.ts";
import { initContainerResize, podLevelResize } from "#kube/kinds/core/declared-features.ts";
import { canonicalizeQuantity } from "#kube/kinds/quantity.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { RuntimeCondition } from "../cri/messages.ts";
import type { Allocatable } from "./allocatable.ts";
import type { Pressure } from "./pressure.ts";

export interface NodeFactsInput {
  nodeName: string;
  nodeIps: readonly string[];
  agentPort: number;
  cpuCount: number;
  memoryBytes: number;
  /** Bytes by resource name. */
  hugePages?: Readonly<Record<string, number>>;
  swapBytes: number;
  ephemeralBytes: number;
  allocatable: Allocatable;
  machineId: string;
  systemUuid: string;
  bootId: string;
  kernelVersion: string;
  osImage: string;
  architecture: string;
  isInUserNamespace: boolean;
  runtimeVersion: string;
  version: string;
}

export interface NodeHealth {
  /** The message for Ready=False, or undefined if the node is healthy. */
  problem: string | undefined;
  /** Why a Ready node cannot start pods. */
  sandboxProblem?: string | undefined;
  pressures: readonly Pressure[];
}

export interface NodeImage {
  names: string[];
  sizeBytes: number;
}

export function nodeStatus(
  facts: NodeFactsInput,
  health: NodeHealth,
  images: readonly NodeImage[],
  old: readonly NodeCondition[],
  nowMs: number,
): NodeStatus {
  const capacity = {
    cpu: canonicalizeQuantity(`${Math.round(facts.cpuCount * 1000)}m`),
    "ephemeral-storage": `${Math.floor(facts.ephemeralBytes / 1024)}Ki`,
    ...Object.fromEntries(
      Object.entries(facts.hugePages ?? {}).map(([name, bytes]) => [
        name,
        canonicalizeQuantity(`${bytes / 1024}Ki`),
      ]),
    ),
    memory: `${Math.floor(facts.memoryBytes / 1024)}Ki`,
    pods: String(facts.allocatable.pods),
  };
  const diskBytes = facts.allocatable.ephemeralBytes;
  const allocatable = {
    ...capacity,
    cpu: canonicalizeQuantity(`${facts.allocatable.milliCpu}m`),
    "ephemeral-storage": diskBytes % 1024 === 0 ? `${diskBytes / 1024}Ki` : String(diskBytes),
    memory: `${Math.floor(facts.allocatable.memoryBytes / 1024)}Ki`,
  };
  return {
    addresses: [
      ...facts.nodeIps.map((address) => ({ type: "InternalIP", address })),
      { type: "Hostname", address: facts.nodeName },
    ],
    capacity,
    allocatable,
    conditions: nodeConditions(health, old, nowMs),
    declaredFeatures: [podLevelResize, initContainerResize, "RestartAllContainersOnContainerExits"],
    daemonEndpoints: { kubeletEndpoint: { Port: facts.agentPort } },
    images: images.map(({ names, sizeBytes }) => ({ names, sizeBytes })),
    nodeInfo: {
      machineID: facts.machineId,
      systemUUID: facts.systemUuid,
      bootID: facts.bootId,
      kernelVersion: facts.kernelVersion,
      osImage: facts.osImage,
      containerRuntimeVersion: facts.runtimeVersion,
      kubeletVersion: facts.version,
      kubeProxyVersion: facts.version,
      operatingSystem: "linux",
      architecture: facts.architecture,
      runningInUserNamespace: facts.isInUserNamespace,
      ...(facts.swapBytes > 0 && { swap: { capacity: facts.swapBytes } }),
    },
  };
}

/** Returns the labels that every kubelet sets on its Node. */
export function wellKnownLabels(nodeName: string, architecture: string): Record<string, string> {
  return {
    "beta.kubernetes.io/arch": architecture,
    "beta.kubernetes.io/os": "linux",
    "kubernetes.io/arch": architecture,
    "kubernetes.io/hostname": nodeName,
    "kubernetes.io/os": "linux",
  };
}

export function isNodeReady(status: NodeStatus | undefined): boolean {
  return isReady({ status });
}

/** Returns why the runtime cannot run pods, if so. CRI requires two conditions, and all others are informational. */
export function runtimeProblem(conditions: readonly RuntimeCondition[]): string | undefined {
  const required = { RuntimeReady: "container runtime", NetworkReady: "container runtime network" };
  const problems = Object.entries(required).flatMap(([type, component]) => {
    const { status = false, reason = "", message = "" } = conditions.find((each) => each.type === type) ?? {};
    return status ? [] : `${component} not ready: ${type}=false reason:${reason} message:${message}`;
  });
  return problems.length > 0 ? problems.join(", ") : undefined;
}

const pressureMessages = {
  MemoryPressure: {
    on: ["InsufficientMemory", "insufficient memory available"],
    off: ["SufficientMemory", "sufficient memory available"],
  },
  DiskPressure: { on: ["DiskPressure", "disk pressure"], off: ["NoDiskPressure", "no disk pressure"] },
  PIDPressure: {
    on: ["InsufficientPID", "insufficient PID available"],
    off: ["SufficientPID", "sufficient PID available"],
  },
} as const;

export function nodeConditions(
  health: NodeHealth,
  old: readonly NodeCondition[],
  nowMs: number,
): NodeCondition[] {
  const pressure = (type: Pressure): [string, boolean, string, string] => {
    const isOn = health.pressures.includes(type);
    const [reason, message] = pressureMessages[type][isOn ? "on" : "off"];
    return [type, isOn, `KubeletHas${reason}`, `kubelet has ${message}`];
  };
  const own: [string, boolean, string, string][] = [
    pressure("MemoryPressure"),
    pressure("DiskPressure"),
    pressure("PIDPressure"),
    health.problem === undefined
      ? ["Ready", true, "KubeletReady", "kubelet is posting ready status"]
      : ["Ready", false, "KubeletNotReady", health.problem],
  ];
  // Some clients expect Ready to be the last condition.
  if (health.sandboxProblem !== undefined)
    own.unshift([sandboxCondition, true, "FailedCreatePodSandBox", health.sandboxProblem]);
  else if (old.some(({ type }) => type === sandboxCondition))
    own.unshift([sandboxCondition, false, "NoSandboxProblem", "kubelet can start pod sandboxes"]);
  const now = timestamp(nowMs);
  return own.map(([type, on, reason, message]) => {
    const status = on ? "True" : "False";
    const before = old.find((each) => each.type === type);
    const since = before?.status === status ? before.lastTransitionTime : undefined;
    return { type, status, lastHeartbeatTime: now, lastTransitionTime: since ?? now, reason, message };
  });
}
