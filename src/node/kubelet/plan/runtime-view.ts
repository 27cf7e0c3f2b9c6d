/**
 * Defines a CRI-independent snapshot of a pod's sandboxes and containers, each listed newest first.
 * `cri/runtime-cache.ts` builds it, and the planners read it.
 */
import type { LinuxContainerUser, ResourceRequirements } from "#kube/kinds/types/core-v1.d.ts";
import type { CgroupLimits } from "./resources.ts";

export interface SandboxView {
  id: string;
  attempt: number;
  ready: boolean;
  createdAtMs: number;
  /** Empty for a host-network pod, and before the network is set up. */
  ips: readonly string[];
  /** The handler of the pod's RuntimeClass. */
  handler?: string;
  /** The CFS period of the pod's CPU quotas. Undefined means the default. */
  cpuPeriodUs?: number | undefined;
}

export type ContainerPhase = "created" | "running" | "exited" | "unknown";

export interface ContainerView {
  id: string;
  name: string;
  sandboxId: string;
  restartCount: number;
  phase: ContainerPhase;
  createdAtMs: number;
  startedAtMs: number;
  finishedAtMs: number;
  exitCode: number;
  reason: string;
  message: string;
  image: string;
  imageId: string;
  /** A hash of the spec fields whose change requires a restart. */
  hash: string;
  /** See `restart-rounds.ts`. */
  round: number;
  /** The actual cgroup limits. Undefined if the runtime does not report them (containerd before 1.6.9). */
  limits: CgroupLimits | undefined;
  /** The CFS period, which equals that of the sandbox. */
  cpuPeriodUs?: number | undefined;
  /** The highest CPU quota that the kernel accepts for the container. */
  maxCpuQuotaUs?: number | undefined;
  /** The resources that the container started with. Recorded only if a resize would restart it. */
  startedWith: ResourceRequirements | undefined;
  /** The user of the main process. Reported by containerd 2.0 and later. */
  user?: LinuxContainerUser | undefined;
}

export interface PodView {
  sandboxes: readonly SandboxView[];
  containers: readonly ContainerView[];
}

export const emptyView: PodView = { sandboxes: [], containers: [] };

/** Returns the newest instance of a container, in any sandbox. */
export function latestInstance(view: PodView, name: string): ContainerView | undefined {
  return view.containers.find((each) => each.name === name);
}

export function isRunning(
  container: ContainerView | undefined,
): container is ContainerView & { phase: "running" } {
  return container?.phase === "running";
}

/**
 * Returns the dead containers and sandboxes of an active pod that can be removed. Keeps each container's newest
 * instance and the one before it, which `kubectl logs --previous` needs.
 */
export function findGarbage(view: PodView): { containers: ContainerView[]; sandboxes: string[] } {
  const seen = new Map<string, number>();
  const containers: ContainerView[] = [];
  for (const container of view.containers) {
    const count = seen.get(container.name) ?? 0;
    seen.set(container.name, count + 1);
    if (count >= 2 && container.phase === "exited") containers.push(container);
  }
  const kept = new Set(
    view.containers.filter((each) => !containers.includes(each)).map((each) => each.sandboxId),
  );
  const sandboxes = view.sandboxes.slice(1).filter((each) => !each.ready && !kept.has(each.id));
  return { containers, sandboxes: sandboxes.map((each) => each.id) };
}
