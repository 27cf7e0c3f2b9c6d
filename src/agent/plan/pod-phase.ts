/** The phase that the states of a pod's containers add up to. */
import type { ContainerStatus, Pod } from "../types.ts";
import { isSidecar } from "./containers.ts";

export function isTerminal(phase: string | undefined): boolean {
  return phase === "Failed" || phase === "Succeeded";
}

/** `init` in the order of the spec. `ended`: nothing will be restarted, whatever the policy says. */
export function podPhase(
  pod: Pod,
  init: readonly ContainerStatus[],
  apps: readonly ContainerStatus[],
  ended: boolean,
): string {
  const { restartPolicy = "Always", initContainers = [] } = pod.spec;
  const steps = init.filter((_, index) => !isSidecar(initContainers[index]!));
  if (restartPolicy === "Never" && steps.some(({ state }) => (state?.terminated?.exitCode ?? 0) !== 0))
    return "Failed";
  if (!apps.every(hasBeenStarted)) return "Pending";
  if ([...init, ...apps].some(({ state }) => state?.running)) return "Running";
  if (restartPolicy === "Always" && !ended) return "Running";
  if (apps.every(({ state }) => state?.terminated?.exitCode === 0)) return "Succeeded";
  return restartPolicy === "Never" || ended ? "Failed" : "Running";
}

export function hasBeenStarted({ state, lastState }: ContainerStatus): boolean {
  return (state?.running ?? state?.terminated ?? lastState?.terminated) !== undefined;
}
