/** Validates the kubelet's resource reservations against this host, before `trivet up` stops a node to apply them. */
import { readCapacity } from "./node/machine.ts";
import { validateAllocatable } from "./plan/allocatable.ts";
import { defaultSettings } from "#node/config/settings.ts";
import type { SettingsOverrides } from "#node/config/settings.ts";

/** Checks only CPU and memory. The kubelet checks the disk later, because the data directory may not exist yet. */
export async function validateReservationsOnHost(settings: SettingsOverrides): Promise<void> {
  const capacity = { ...(await readCapacity()), ephemeralBytes: Number.MAX_SAFE_INTEGER };
  validateAllocatable(capacity, { ...defaultSettings, ...settings });
}
