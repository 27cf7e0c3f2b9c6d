/**
 * Computes a hollow node's Node object, and the lifecycle steps and statuses of its pods, without I/O. A hollow node
 * runs no containers; only the status of its pods changes.
 */
import type { Int64 } from "#lib/base/exact-json.ts";
import type { Random } from "#lib/base/ports.ts";
import type { KubeObject, Namespaced } from "#kube/kinds/object.ts";
import { timestamp } from "#kube/kinds/time.ts";

export interface HollowPod extends Namespaced {
  spec?: {
    nodeName?: string;
    restartPolicy?: string;
    terminationGracePeriodSeconds?: Int64;
    containers?: { name: string; image?: string }[];
    initContainers?: { name: string; image?: string }[];
  };
  status?: {
    phase?: string;
    startTime?: string;
    podIP?: string;
    containerStatuses?: { state?: { waiting?: { message?: string } } }[];
  };
}

/** The simulated container start and stop times. */
export interface HollowDelays {
  /** The time from binding until all containers are running and ready. */
  startMs: number;
  /** The time from deletion until all containers have exited. The pod's grace period limits it. */
  stopMs: number;
}

/**
 * The number of seconds after which a pod's containers exit, if its restart policy is not Always. The default is one
 * second, so that Jobs on hollow nodes complete.
 */
export const runSecondsAnnotation = "hollow.trivet.dev/run-seconds";
/** The exit code of the containers. Defaults to 0. */
export const exitCodeAnnotation = "hollow.trivet.dev/exit-code";

export type HollowStep =
  | { type: "start" | "remove"; afterMs: number }
  | { type: "finish"; afterMs: number; exitCode: number };

/** Returns the pod's next step, or undefined if there is none. `afterMs` is relative to the last change. */
export function nextStep(pod: HollowPod, delays: HollowDelays): HollowStep | undefined {
  const { deletionTimestamp, deletionGracePeriodSeconds = 30, annotations = {} } = pod.metadata;
  const phase = pod.status?.phase ?? "Pending";
  const isTerminated = phase === "Succeeded" || phase === "Failed";
  if (deletionTimestamp !== undefined) {
    const afterMs = isTerminated ? 0 : Math.min(delays.stopMs, Number(deletionGracePeriodSeconds) * 1000);
    return { type: "remove", afterMs };
  }
  if (phase === "Pending") return { type: "start", afterMs: delays.startMs };
  if (isTerminated || pod.spec?.restartPolicy === "Always" || pod.spec?.restartPolicy === undefined)
    return undefined;
  const seconds = Number(annotations[runSecondsAnnotation] ?? 1);
  return {
    type: "finish",
    afterMs: Number.isFinite(seconds) ? seconds * 1000 : 1000,
    exitCode: Number(annotations[exitCodeAnnotation] ?? 0) || 0,
  };
}

/** Returns the status of a pod whose containers are all running and ready. */
export function runningStatus(pod: HollowPod, podIp: string, hostIp: string, nowMs: number): object {
  const now = timestamp(nowMs);
  const started = (each: { name: string; image?: string }): object => ({
    ...containerIdentity(pod, each),
    ready: true,
    started: true,
    restartCount: 0,
    state: { running: { startedAt: now } },
    lastState: {},
  });
  return {
    phase: "Running",
    hostIP: hostIp,
    hostIPs: [{ ip: hostIp }],
    podIP: podIp,
    podIPs: [{ ip: podIp }],
    startTime: now,
    conditions: ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady"].map((type) => ({
      type,
      status: "True",
      lastProbeTime: null,
      lastTransitionTime: now,
    })),
    containerStatuses: (pod.spec?.containers ?? []).map(started),
    ...(pod.spec?.initContainers === undefined
      ? {}
      : {
          initContainerStatuses: pod.spec.initContainers.map((each) => terminatedStatus(pod, each, 0, now)),
        }),
  };
}

export function finishedStatus(pod: HollowPod, exitCode: number, nowMs: number): object {
  const now = timestamp(nowMs);
  const reason = exitCode === 0 ? "PodCompleted" : "PodFailed";
  return {
    phase: exitCode === 0 ? "Succeeded" : "Failed",
    conditions: ["Ready", "ContainersReady"].map((type) => ({
      type,
      status: "False",
      reason,
      lastProbeTime: null,
      lastTransitionTime: now,
    })),
    containerStatuses: (pod.spec?.containers ?? []).map((each) => terminatedStatus(pod, each, exitCode, now)),
  };
}

export interface HollowNode {
  name: string;
  /** Starts at 0, and determines the node's address. */
  index: number;
}

/** Returns an address in 172.16.0.0/12, which the default pod and Service CIDRs do not use. */
export function hostIp(index: number): string {
  return `172.${16 + (index >> 16)}.${(index >> 8) & 255}.${index & 255}`;
}

export function nodeObject(node: HollowNode, nowMs: number): KubeObject {
  const { name, index } = node;
  const zone = `zone-${index % 3}`;
  const resources = { cpu: "32", memory: "256Gi", "ephemeral-storage": "512Gi", pods: "110" };
  const now = timestamp(nowMs);
  const condition = (type: string, status: string, reason: string, message: string): object => ({
    type,
    status,
    reason,
    message,
    lastHeartbeatTime: now,
    lastTransitionTime: now,
  });
  return {
    apiVersion: "v1",
    kind: "Node",
    metadata: {
      name,
      labels: {
        "kubernetes.io/hostname": name,
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
        "topology.kubernetes.io/zone": zone,
        "hollow.trivet.dev/node": "true",
      },
    },
    spec: {},
    status: {
      addresses: [
        { type: "InternalIP", address: hostIp(index) },
        { type: "Hostname", address: name },
      ],
      capacity: resources,
      allocatable: resources,
      conditions: [
        condition("MemoryPressure", "False", "KubeletHasSufficientMemory", "kubelet has sufficient memory"),
        condition("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
        condition("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
        condition("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
      ],
      nodeInfo: {
        architecture: "amd64",
        bootID: "",
        containerRuntimeVersion: "hollow://0",
        kernelVersion: "hollow",
        kubeProxyVersion: "hollow",
        kubeletVersion: "hollow",
        machineID: "",
        operatingSystem: "linux",
        osImage: "hollow",
        systemUUID: "",
      },
    },
  };
}

/** Returns a random duration from half to twice `medianMs`, with a long tail like real startup times. */
export function randomDurationMs(medianMs: number, random: Random): number {
  return medianMs * 2 ** (random.integer(2001) / 1000 - 1);
}

export function containerIdentity(pod: HollowPod, container: { name: string; image?: string }): object {
  return {
    name: container.name,
    image: container.image ?? "",
    imageID: `hollow://${container.image ?? ""}`,
    containerID: `hollow://${pod.metadata.uid}/${container.name}`,
  };
}

function terminatedStatus(
  pod: HollowPod,
  container: { name: string; image?: string },
  exitCode: number,
  now: string,
): object {
  return {
    ...containerIdentity(pod, container),
    ready: exitCode === 0,
    started: false,
    restartCount: 0,
    state: {
      terminated: {
        exitCode,
        reason: exitCode === 0 ? "Completed" : "Error",
        startedAt: now,
        finishedAt: now,
        containerID: `hollow://${pod.metadata.uid}/${container.name}`,
      },
    },
    lastState: {},
  };
}
