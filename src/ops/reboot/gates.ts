/** Decides whether the cluster is healthy enough for the next node to reboot. */
import { phaseOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { Health } from "#ops/upgrade/health.ts";
import { describeRecoveringVolumes } from "#ops/upgrade/replicated-volumes.ts";
import type { Reboot } from "./record.ts";

type Tolerated = Reboot["tolerated"];

/** Counts pods by workload, because a drain replaces them. */
export function unhealthyIn({ pods, volumes = [] }: Health): Tolerated {
  const unready = pods.filter(({ isReady, isFinished }) => !isReady && !isFinished);
  const byWorkload = Map.groupBy(unready, ({ workload }) => workload);
  return {
    pods: Object.fromEntries(byWorkload.entries().map(([workload, { length }]) => [workload, length])),
    volumes: volumes.filter((each) => phaseOf(each) !== "Healthy").map(({ metadata }) => metadata.name),
  };
}

/** Describes a member, node or replicated volume that has not recovered. The node `except` may be going down. */
export function infrastructureProblem(
  health: Health,
  tolerated: Tolerated,
  except?: string,
): string | undefined {
  const offline = health.members.find(({ name, online }) => !online && name !== except);
  if (offline !== undefined) return `${offline.name} is offline`;
  const unready = health.nodes.find(({ name, isReady }) => !isReady && name !== except);
  if (unready !== undefined) return `${unready.name} is not Ready`;
  const volumes = describeRecoveringVolumes((name) => !tolerated.volumes.includes(name), health);
  return volumes && `replicated volumes are not Healthy: ${volumes}`;
}

export function workloadProblem(health: Health, tolerated: Tolerated): string | undefined {
  const [workload] =
    Object.entries(unhealthyIn(health).pods).find(([name, count]) => count > (tolerated.pods[name] ?? 0)) ??
    [];
  return workload && `${workload} is not Ready`;
}
