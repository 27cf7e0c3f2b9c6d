/** Takes the local node out of service, but keeps its data. */
import { join } from "node:path";
import type { OperationContext } from "#lib/async/progress.ts";
import { runBestEffort } from "#lib/async/progress.ts";
import { readConfigFile } from "#kube/config-file/input-file.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import { lastValidFileName } from "#node/config/settings.ts";
import { shutdownPeriods, totalSeconds } from "#node/config/shutdown-periods.ts";
import type { ShutdownPeriod } from "#node/config/shutdown-periods.ts";
import { kubectlUsers, removeKubeconfig } from "#ops/admin-client/user-kubeconfig.ts";
import { findOtherNode, occupiesHost } from "#ops/service/host-owner.ts";
import { stopIdleContainerd } from "#ops/service/idle-containerd.ts";
import { findNode, shutDownNode, stopNode, stopTimeoutMs } from "#ops/service/process-control.ts";
import { removeUnits } from "#ops/service/systemd.ts";
import type { AddonTeardown } from "./stop-pods.ts";

/** Signals the node to terminate its pods in priority order and then exit. */
export async function shutDownGracefully(dataDir: string): Promise<string> {
  const gracePeriodMs = 1000 * totalSeconds(await configuredPeriods(dataDir));
  return shutDownNode(dataDir, gracePeriodMs + 3 * stopTimeoutMs);
}

/**
 * Removes the node's containers, network state, units and kubeconfig copies. If started again, it recreates its pods.
 */
export async function removeAllButData(
  context: OperationContext,
  dataDir: string,
  addons: AddonTeardown,
): Promise<void> {
  // A copy of another node's data directory has that node's PID files and credentials.
  const other = occupiesHost(dataDir) ? undefined : findOtherNode(dataDir);
  const pid = findNode(dataDir)?.pid;
  if (other === undefined || pid === undefined || pid !== findNode(other)?.pid)
    await context.progress.step("stopping the node", () => stopNode(dataDir, stopTimeoutMs));
  await context.progress.step("removing containers, interfaces and rules", async (report) => {
    await (await import("./clean-up.ts")).cleanUp(dataDir, addons, report);
    await runBestEffort("removing systemd units", report, () => removeUnits(dataDir));
    await runBestEffort("disabling containerd.service", report, () => stopIdleContainerd(report));
    for (const user of other === undefined ? kubectlUsers() : [])
      await runBestEffort("removing a kubeconfig", report, () => removeKubeconfig(dataDir, user));
    return "removed";
  });
}

/**
 * Reads the grace periods from the kubelet's last applied configuration. An invalid file must not block the shutdown.
 */
async function configuredPeriods(dataDir: string): Promise<ShutdownPeriod[]> {
  try {
    if (readNodeSettings(dataDir)["kubelet-config"] === undefined) return [];
    const { parseKubeletConfiguration } = await import("#node/config/kubelet-configuration.ts");
    return shutdownPeriods(
      parseKubeletConfiguration(readConfigFile(join(dataDir, "agent", lastValidFileName))).settings,
    );
  } catch {
    return [];
  }
}
