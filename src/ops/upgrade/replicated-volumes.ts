/** Decides when replicated volumes hold up an upgrade or a rolling reboot. */
import { describeReplication, phaseOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { Health } from "./health.ts";

/**
 * Describes the volumes that the next restart must wait for: those that are rebuilding, and those that were Healthy at
 * the start and have lost a copy. The text changes while they make progress.
 */
export function describeRecoveringVolumes(
  wasHealthy: (name: string) => boolean,
  now: Health,
): string | undefined {
  const recovering = (now.volumes ?? []).filter(
    (each) =>
      each.status?.phase === "Rebuilding" || (wasHealthy(each.metadata.name) && phaseOf(each) !== "Healthy"),
  );
  return recovering.map(describeReplication).join(", ") || undefined;
}

export function healthyIn({ volumes = [] }: Health): (name: string) => boolean {
  return (name) => volumes.some((each) => each.metadata.name === name && phaseOf(each) === "Healthy");
}
