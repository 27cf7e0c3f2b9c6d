/** The process that the leader starts to continue a rolling reboot, or to begin one in the maintenance window. */
import type { RebootCluster } from "./cluster.ts";
import { defaultTimeoutMs } from "./plan.ts";
import { roll } from "./roll.ts";

/** `window` is set while the maintenance window is open. */
export async function drive(cluster: RebootCluster, window: string | undefined): Promise<void> {
  const last = await cluster.read();
  // After a failure, the next node might fail in the same way, so an administrator has to look first.
  if (window !== undefined && last?.state !== "running" && last?.state !== "failed") {
    const { reboot, blockers } = await cluster.plan({
      onlyRequired: true,
      window,
      timeoutMs: defaultTimeoutMs,
    });
    const revision = last?.revision ?? 0;
    const [reason] = blockers;
    if (reboot.remaining.length > 0)
      await cluster.write({
        ...reboot,
        revision,
        ...(reason !== undefined && { state: "postponed", reason }),
      });
    else if (last?.state === "postponed") await cluster.write({ ...last, state: "done", reason: undefined });
  }
  await roll(cluster);
}
