/**
 * Removes what a stopped node leaves on its host: containers, containerd, network state, cgroups, logs and mounts.
 * Resources that another node on the host still uses are kept.
 */
import { existsSync, readdirSync } from "node:fs";
import type { Dirent } from "node:fs";
import { rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { Cgroups, podsCgroup } from "#node/kubelet/cgroups.ts";
import { otherRuntimeProcesses } from "#node/kubelet/containerd/processes.ts";
import { removeCpuManagerState } from "#node/kubelet/hardware/cpu-manager-state.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import { removeLogsExcept } from "#node/kubelet/log-directories.ts";
import { AgentPaths, hostKubeletDir } from "#node/kubelet/paths.ts";
import { PodDirectories } from "#node/kubelet/volumes/pod-directories.ts";
import { removeBalancer } from "#network/load-balancer/start.ts";
import { ownMounts } from "./data-directory.ts";
import { runBestEffort } from "#lib/async/progress.ts";
import { removeKubeletSockets } from "#node/resource-managers/sockets.ts";
import { sharesNamespace } from "#lib/host/processes.ts";
import { removeAttachments } from "#network/cni/cni-state.ts";
import { releaseStandardDirectories } from "#network/cni/standard-directories.ts";
import { removeLoopbackServiceIPs } from "#network/manager/external-cni.ts";
import { removeNetwork } from "#network/manager/start.ts";
import { VolumeLayout } from "#node/volumes/layout.ts";
import { removeWithMounts, unmountBelow, unmountInside } from "#node/volumes/mounts.ts";
import { removePluginSockets, cleanUpVolumes } from "#node/volumes/cleanup.ts";
import { keyPath } from "#network/wireguard/keys.ts";
import { removeMesh } from "#network/wireguard/mesh.ts";
import { identityPath } from "#cluster/state/identity.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { StandardContainerdPaths } from "#ops/service/containerd-paths.ts";
import { removeCrictlConfig } from "#ops/service/crictl-config.ts";
import { findOtherNode, occupiesHost, releaseHost } from "#ops/service/host-owner.ts";
import { removeHostSettings } from "#ops/service/host-settings.ts";
import { stopLostNode, stopTimeoutMs } from "#ops/service/process-control.ts";
import { mountFixedPaths, unmountFixedPaths } from "#ops/service/read-only-root.ts";
import { stopPods } from "./stop-pods.ts";
import type { AddonTeardown } from "./stop-pods.ts";

/**
 * The directories that the kubelet, containerd and its CNI library create outside the data directory, innermost first.
 */
const sharedDirectories = [
  "/var/log/pods",
  "/var/log/containers",
  ...["plugins_registry", "plugins", "pods"].map((name) => join(hostKubeletDir, name)),
  hostKubeletDir,
  "/var/lib/cni/results",
  "/var/lib/cni",
  "/opt/containerd/bin",
  "/opt/containerd/lib",
  "/opt/containerd",
];

/** A failed step is reported, and the remaining steps still run. Rejects only if the data cannot be removed safely. */
export async function cleanUp(
  dataDir: string,
  addons: AddonTeardown,
  report: (detail: string) => void,
): Promise<void> {
  const paths = nodePaths(dataDir);
  const agentPaths = new AgentPaths(paths.agent, paths.podLogs, "/var/log", hostKubeletDir);
  const other = findOtherNode(dataDir);
  if (other !== undefined) report(`keeping network interfaces and rules for the node in ${other}`);
  // A directory that has no pods on this host can be a copy of the other node's, which lists the same pods and volumes.
  if (other === undefined || occupiesHost(dataDir))
    await cleanUpHost(paths, agentPaths, other === undefined, addons, report);
  await runBestEffort("unmounting the pods' directories", report, () => unmountFixedPaths(dataDir));
  await runBestEffort("releasing the host", report, () => releaseHost(dataDir));
  await runBestEffort("closing local volumes", report, () => addons.closeVolumes(dataDir));
  for (const point of ownMounts(dataDir)) await unmountBelow(point);
  // Containers may have nested directories here more deeply than an ordinary recursive removal can handle.
  await removeTree(agentPaths.pods);
}

async function cleanUpHost(
  paths: NodePaths,
  agentPaths: AgentPaths,
  isOnlyNode: boolean,
  addons: AddonTeardown,
  report: (detail: string) => void,
): Promise<void> {
  const { dataDir } = paths;
  // A data directory that was moved or deleted no longer says what its node has set up.
  const isLost = occupiesHost(dataDir) && !existsSync(identityPath(dataDir));
  const hasUsed = (path: string): boolean => isLost || existsSync(path);
  if (isLost) await stopLostNode(dataDir, stopTimeoutMs);
  // After a reboot, the logs and volume directories of a read-only root are not in place.
  if (existsSync(paths.agent))
    await runBestEffort("mounting the pods' directories", report, () => mountFixedPaths(dataDir));
  await runBestEffort("stopping pods", report, () => stopPods(dataDir, "abrupt", addons, report));
  for (const path of isLost ? [paths.containerd, paths.agent] : [])
    await runBestEffort("unmounting the pods' files", report, () => unmountInside(path));
  await runBestEffort("removing containerd's paths", report, () =>
    new StandardContainerdPaths(paths).remove(),
  );
  await runBestEffort("removing crictl's settings", report, () => removeCrictlConfig(paths.containerdSocket));
  if (isOnlyNode && [keyPath(dataDir), paths.cniData, paths.cniConf, paths.lentPlugins].some(hasUsed)) {
    await runBestEffort("releasing load balancer addresses", report, removeBalancer);
    if (hasUsed(keyPath(dataDir)))
      await runBestEffort("removing the WireGuard interface", report, removeMesh);
    if (hasUsed(paths.lentPlugins))
      await runBestEffort("removing the DNS address", report, removeLoopbackServiceIPs);
    await runBestEffort("removing the network", report, () => removeNetwork());
  }
  await runBestEffort("removing CNI files", report, () => releaseStandardDirectories(paths));
  if (hasUsed(paths.agent))
    await runBestEffort("removing cgroups", report, () =>
      removeCgroups(agentPaths, isOnlyNode && !hasNodeSharing(paths, "cgroup")),
    );
  await runBestEffort("removing logs", report, () => removeLogsExcept(agentPaths, () => false));
  await runBestEffort("removing pod directories", report, () => new PodDirectories(agentPaths).removeAll());
  const layout = new VolumeLayout(hostKubeletDir, paths.agent);
  await runBestEffort("unmounting volumes", report, () => cleanUpVolumes(layout));
  if (!isOnlyNode || hasNodeSharing(paths, "mnt")) return;
  await runBestEffort("removing host settings", report, removeHostSettings);
  await runBestEffort("removing directories", report, () =>
    removePluginSockets(layout).then(removeSharedDirectories),
  );
}

async function removeSharedDirectories(): Promise<void> {
  for (const namespace of await removeAttachments()) await removeWithMounts(namespace);
  await removeKubeletSockets(hostKubeletDir);
  removeCpuManagerState(hostKubeletDir);
  for (const path of sharedDirectories)
    await rmdir(path).catch(ignoreErrorCodes("ENOENT", "ENOTEMPTY", "ENOTDIR", "EBUSY", "EROFS"));
}

async function removeCgroups({ pods }: AgentPaths, includesParent: boolean): Promise<void> {
  const cgroups = new Cgroups(podsCgroup);
  const isDestroyed = await Promise.all(entriesOf(pods).map(({ name }) => cgroups.destroy(name)));
  if (includesParent) await cgroups.removeAll();
  if (isDestroyed.includes(false)) throw new Error("a pod's process was killed but has not exited");
}

/** A node in another network namespace can still share the cgroups and the mounts. */
function hasNodeSharing(paths: NodePaths, namespace: "cgroup" | "mnt"): boolean {
  return otherRuntimeProcesses(paths.containerd, paths.containerdSocket).some(
    ({ pid, path }) => sharesNamespace(pid, namespace) && existsSync(identityPath(dirname(dirname(path)))),
  );
}

function entriesOf(directory: string): Dirent[] {
  return existsSync(directory) ? readdirSync(directory, { withFileTypes: true }) : [];
}
