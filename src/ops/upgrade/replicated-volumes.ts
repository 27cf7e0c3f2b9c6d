/** Decides when replicated volumes hold up an upgrade, a downgrade or a rollback. */
import { describeReplication, phaseOf } from "#kube/kinds/storage/replicated-volume.ts";
import { releaseSupports } from "#lib/base/old-releases.ts";
import type { Health } from "./health.ts";

/** Returns what the release would do to replicated volumes, or undefined if it supports them. */
export function downgradeRisk(version: string): string | undefined {
  if (releaseSupports(version, "replicatedVolumes")) return undefined;
  return `${version} does not support replicated volumes, which could neither start nor fail over, and whose writes could hang: copy their data to local volumes and delete them first, or use --force`;
}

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
