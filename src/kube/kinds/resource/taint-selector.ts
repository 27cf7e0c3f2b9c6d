/** Decides which devices a DeviceTaintRule taints, so that scheduling and eviction agree. */
import type { DeviceTaintRule } from "#kube/kinds/types/resource-v1.d.ts";
import type { DeviceReference } from "./types.ts";

/** A rule without a selector selects no device, and a rule with an empty selector selects all. */
export function selectsDevice(
  { spec: { deviceSelector } }: DeviceTaintRule,
  device: DeviceReference,
): boolean {
  return (
    deviceSelector !== undefined &&
    (["driver", "pool", "device"] as const).every(
      (field) => deviceSelector[field] === undefined || deviceSelector[field] === device[field],
    )
  );
}
