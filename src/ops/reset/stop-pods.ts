/**
 * Stops the pods and the containerd of a stopped node, for a shutdown or a reset. Pods are stopped through the CRI
 * first, with a time limit, and the remaining ones are killed.
 */
import { existsSync, readdirSync } from "node:fs";
import { basename, join } from "node:path";
import {
  bundlesIn,
  containersOf,
  deleteContainer,
  findDaemon,
  findShims,
  killShims,
  stopDaemon,
} from "#node/kubelet/containerd/processes.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";
import { removeCpuManagerState } from "#node/kubelet/hardware/cpu-manager-state.ts";
import { AgentPaths, hostKubeletDir } from "#node/kubelet/paths.ts";
import { stopSandboxes } from "#node/kubelet/shutdown/without-agent.ts";
import { PodDirectories } from "#node/kubelet/volumes/pod-directories.ts";
import { runBestEffort } from "#lib/async/progress.ts";
import { VolumeLayout } from "#node/volumes/layout.ts";
import { removeWithMounts, unmountInside } from "#node/volumes/mounts.ts";
import { detachVolumes } from "#node/volumes/cleanup.ts";
import { startContainerRuntime } from "#ops/service/container-runtime.ts";
import { StandardContainerdPaths } from "#ops/service/containerd-paths.ts";
import { thawPods } from "#ops/service/paused-node.ts";
import { createLogger } from "#lib/host/logger.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { unmountFixedPaths } from "#ops/service/read-only-root.ts";
import { disarmFencing } from "./disarm-fencing.ts";
import { networksOfBundles, networksOfSandboxes } from "./pod-networks.ts";

type Report = (detail: string) => void;

/** The steps that belong to add-ons, which this package may not import. */
export interface AddonTeardown {
  stopProxy(directory: string): Promise<void>;
  thawVolumes(dataDir: string): Promise<void>;
  stopSharedVolumes(dataDir: string): Promise<void>;
  /** Runs `work`, and meanwhile fails the I/O of replicated volumes that would otherwise block it forever. */
  withoutFrozenCopies(dataDir: string, work: () => Promise<void>): Promise<void>;
  closeCopies(dataDir: string): Promise<void>;
  closeVolumes(dataDir: string): Promise<void>;
}

const killTimeoutMs = 20_000;

/** In graceful mode, containers receive their stop signal and grace period, and volumes are detached afterwards. */
export async function stopPods(
  dataDir: string,
  mode: "graceful" | "abrupt",
  addons: AddonTeardown,
  report: Report,
): Promise<void> {
  await thawPods(dataDir);
  await addons.withoutFrozenCopies(dataDir, () => stopAndUnmount(dataDir, mode, addons, report));
  if (mode === "abrupt") return;
  // Once the network is down, an unmount would freeze, and the peers would have to wait for a timeout.
  await runBestEffort("closing replicated volumes", report, () => addons.closeCopies(dataDir));
  await runBestEffort("unmounting the pods' directories", report, () => unmountFixedPaths(dataDir));
}

async function stopAndUnmount(
  dataDir: string,
  mode: "graceful" | "abrupt",
  addons: AddonTeardown,
  report: Report,
): Promise<void> {
  const paths = nodePaths(dataDir);
  await disarmFencing(dataDir, report);
  await runBestEffort("stopping the ingress proxy", report, () => addons.stopProxy(paths.ingress));
  // A process that writes to a frozen file system survives SIGKILL.
  await runBestEffort("thawing volumes", report, () => addons.thawVolumes(dataDir));
  const networks = networksOfBundles(bundlesOf(paths));
  if (findShims(paths.containerdSocket).length > 0)
    await stopThroughCri(paths, mode === "graceful", report).catch((error: unknown) =>
      report(`failed to stop pods gracefully, killing them: ${errorMessage(error)}`),
    );
  if (findDaemon(paths.containerd) !== undefined)
    await runBestEffort("listing the pods' networks", report, async () => {
      networks.push(...(await networksOfSandboxes(paths.containerdSocket, report)));
    });
  await stopDaemon(paths.containerd);
  await killContainers(paths, report);
  await killShims(paths.containerdSocket);
  for (const path of new Set(networks))
    await runBestEffort("removing a pod's network", report, () => removeWithMounts(path));
  await runBestEffort("stopping shared volumes", report, () => addons.stopSharedVolumes(dataDir));
  await runBestEffort("releasing containerd's paths", report, () =>
    new StandardContainerdPaths(paths).unmount(),
  );
  if (mode === "abrupt") return;
  await runBestEffort("releasing the kubelet directory", report, async () => {
    await new PodDirectories(
      new AgentPaths(paths.agent, paths.podLogs, undefined, hostKubeletDir),
    ).removeAll();
    // Upstream's kubelet does not start if the file names another policy than its own.
    removeCpuManagerState(hostKubeletDir);
  });
  await runBestEffort("detaching volumes", report, async () => {
    await detachVolumes(new VolumeLayout(hostKubeletDir, paths.agent));
    await unmountInside(paths.agent);
  });
}

async function stopThroughCri(paths: NodePaths, isGraceful: boolean, report: Report): Promise<void> {
  if (findDaemon(paths.containerd) === undefined && existsSync(paths.containerd)) {
    process.env["TRIVET_LOG_LEVEL"] ??= "silent";
    await (await startContainerRuntime(paths, createLogger("stop-pods"))).close();
  }
  const runtime = new RuntimeClient(paths.containerdSocket);
  try {
    for (const line of await stopSandboxes(runtime, isGraceful)) report(line);
  } finally {
    runtime.close();
  }
}

async function killContainers(paths: NodePaths, report: Report): Promise<void> {
  const ids = [...bundlesOf(paths).map((each) => basename(each)), ...containersOf(paths.containerd)];
  const kills = [...new Set(ids)].map((id) =>
    deleteContainer(id, killTimeoutMs).catch((error: unknown) =>
      report(`failed to kill container ${id}: ${errorMessage(error)}`),
    ),
  );
  await Promise.all(kills);
}

function bundlesOf({ containerd }: NodePaths): string[] {
  const directory = bundlesIn(containerd, "state");
  return existsSync(directory) ? readdirSync(directory).map((id) => join(directory, id)) : [];
}
