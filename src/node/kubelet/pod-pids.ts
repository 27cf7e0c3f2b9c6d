/** Resolves the limit for the processes and threads of each pod. */
import { existsSync } from "node:fs";
import type { AgentContext } from "./context.ts";
import { readPidAvailability } from "./node/machine.ts";

/**
 * Returns -1 for no limit. The default is half of the host's PIDs, so that no single pod can take them all. A fixed number
 * would be too low for a large pod on a large host.
 */
export async function podPidsLimit({
  cgroups,
  settings,
}: Pick<AgentContext, "cgroups" | "settings">): Promise<number> {
  if (settings.current.podPidsLimit !== undefined) return settings.current.podPidsLimit;
  // Pods can run without this controller only on cgroup v1.
  if (cgroups.version === 1 && !existsSync("/sys/fs/cgroup/pids")) return -1;
  return Math.floor((await readPidAvailability()).capacity / 2);
}
