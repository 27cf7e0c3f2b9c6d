/** Kills the containers that outlive a distribution's services. */
import { waitForProcessExit } from "#lib/host/processes.ts";
import { findShims } from "#node/kubelet/containerd/processes.ts";
import type { ContainerKiller } from "./distributions.ts";
import { runOn } from "./host.ts";

/** A failure counts only if containers remain: k3s-killall.sh ends with ip6tables-restore, which needs IPv6. */
export async function killContainers(
  { program, socket }: ContainerKiller,
  exitTimeoutMs = 10_000,
): Promise<void> {
  try {
    await runOn({ name: "localhost" }, [program], { timeoutMs: 600_000 });
  } catch (error) {
    if (!(await waitForProcessExit(() => findShims(socket).length > 0, exitTimeoutMs))) throw error;
  }
}

/**
 * Returns the line of k3s-killall.sh, if any, that would unmount a disk with k3s' data. Older versions have such a line,
 * and also delete whatever the mount has hidden.
 */
export function findUnmountingLine(script: string, mountPoints: readonly string[]): string | undefined {
  const [, line, prefix = ""] = /^[ \t]*(do_unmount\w* '(\/var\/lib\/rancher[^']*)')/m.exec(script) ?? [];
  return mountPoints.some((point) => point.startsWith(prefix)) ? line : undefined;
}
