/** Enforces Node Allocatable and the reserved cgroups, and protects Trivet from the OOM killer. */
import { writeFile } from "node:fs/promises";
import type { AgentSettings } from "#node/config/settings.ts";
import type { CgroupResources } from "../cgroups.ts";
import type { AgentContext } from "../context.ts";
import { podPidsLimit } from "../pod-pids.ts";
import { errorMessage, ignoreErrorCodes } from "#lib/base/errors.ts";
import { readPidAvailability } from "../node/machine.ts";
import { reservationOf, reservedBy } from "../plan/allocatable.ts";
import type { NodeEvent } from "../plan/node-events.ts";
import { cpuShares } from "../plan/resources.ts";
import { memoryUsage } from "../stats/cgroup-usage.ts";
import type { Pod } from "../types.ts";

/** Returns the Node events to record, with upstream's messages. The caller must retry if any event is a warning. */
export async function enforceReservations(context: AgentContext, pods: readonly Pod[]): Promise<NodeEvent[]> {
  const { cgroups } = context;
  const settings = context.settings.current;
  // Lowering oom_score_adj fails without CAP_SYS_RESOURCE.
  await writeFile("/proc/self/oom_score_adj", String(settings.oomScoreAdj)).catch(
    ignoreErrorCodes("EACCES", "EPERM"),
  );
  const events = [
    await runAndReport("Node Allocatable", "Updated Node Allocatable limit across pods", async () => {
      await applyLimits(context, cgroups.parent, await allocatableLimits(context, settings), "make");
      const pids = await podPidsLimit(context);
      // A pod's cgroup may have been removed, or may not exist yet.
      for (const pod of pods)
        await cgroups.setResources(cgroups.podPath(pod), { pids }).catch(ignoreErrorCodes("ENOENT"));
    }),
  ];
  for (const owner of ["system", "kube"] as const) {
    const enforcement = settings.enforceNodeAllocatable.find((each) => each.startsWith(`${owner}-reserved`));
    if (enforcement === undefined) continue;
    const path = settings[`${owner}ReservedCgroup`] ?? "";
    const { milliCpu, memoryBytes, pids } = reservationOf(settings[`${owner}Reserved`]);
    const limits = {
      ...(milliCpu > 0 && { cpuShares: cpuShares(milliCpu) }),
      ...(!enforcement.endsWith("-compressible") && { memoryBytes, pids }),
    };
    const target = `${owner === "kube" ? "Kube" : "System"} Reserved Cgroup ${JSON.stringify(path)}`;
    events.push(
      await runAndReport(target, `Updated limits on ${owner} reserved cgroup ${path}`, () =>
        applyLimits(context, path, limits),
      ),
    );
  }
  return events;
}

async function allocatableLimits(
  { memoryCapacityBytes }: AgentContext,
  settings: AgentSettings,
): Promise<CgroupResources> {
  const { memoryBytes, pids } = settings.enforceNodeAllocatable.includes("pods")
    ? reservedBy(settings)
    : reservationOf();
  return {
    memoryBytes: memoryBytes && memoryCapacityBytes - memoryBytes,
    pids: pids && (await readPidAvailability()).capacity - pids,
  };
}

/**
 * Rejects a memory limit below the current usage, which would cause arbitrary OOM kills. Eviction frees memory in a
 * better order.
 */
async function applyLimits(
  { cgroups }: AgentContext,
  path: string,
  limits: CgroupResources,
  ifMissing?: "make",
): Promise<void> {
  const usedBytes = (await memoryUsage(cgroups.version, cgroups.files(path)))?.workingSetBytes ?? 0;
  if (limits.memoryBytes && usedBytes > limits.memoryBytes)
    throw new Error(`memory usage exceeds the limit of ${limits.memoryBytes} bytes`);
  await cgroups.setResources(path, limits, ifMissing);
}

async function runAndReport(
  target: string,
  successMessage: string,
  work: () => Promise<void>,
): Promise<NodeEvent> {
  try {
    await work();
    return { type: "Normal", reason: "NodeAllocatableEnforced", message: successMessage };
  } catch (error) {
    const message = `Failed to update ${target} Limits: ${errorMessage(error)}`;
    return { type: "Warning", reason: "FailedNodeAllocatableEnforcement", message };
  }
}
