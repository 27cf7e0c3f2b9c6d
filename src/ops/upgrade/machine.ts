/** Inspects and reboots the local machine, for a rolling reboot. */
import { existsSync } from "node:fs";
import { bootId } from "#lib/host/pid-file.ts";
import { hasUnit, nodeStartsAtBoot, systemctl, systemd } from "#ops/service/systemd.ts";
import type { NodeFacts } from "./steps.ts";

/** Debian and Ubuntu write the first after an update, and SUSE the second. */
const rebootRequests = ["/run/reboot-required", "/run/reboot-needed"];

export function readBootFacts(dataDir: string, name: string): NonNullable<NodeFacts["boot"]> {
  // This also excludes a node in a lab or a container, whose machine is not its own.
  const isManaged = hasUnit(dataDir) && nodeStartsAtBoot(dataDir) && systemd(dataDir).isActive();
  return {
    id: bootId(),
    isRebootRequired: rebootRequests.some((path) => existsSync(path)),
    blocker: isManaged
      ? undefined
      : `systemd does not start ${name} at boot, so it might not return from a reboot`,
  };
}

export function rebootMachine(dataDir: string, name: string, fromBootId: string): void {
  const { id, blocker } = readBootFacts(dataDir, name);
  if (id !== fromBootId) return;
  if (blocker !== undefined) throw new Error(blocker);
  systemctl("reboot");
}
