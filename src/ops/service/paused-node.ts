/**
 * Suspends what a stopped node leaves running, and reverts that. The node itself is stopped instead of frozen, so that
 * no lease, toleration or fencing deadline is running when the clocks jump. Every function is idempotent.
 */
import { freezeCgroup, thawCgroup } from "#lib/host/freezer.ts";
import { sendSignal } from "#lib/host/processes.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { podsCgroup } from "#node/kubelet/cgroups.ts";
import { findShims, stopDaemon } from "#node/kubelet/containerd/processes.ts";
import { isPaused, setPaused } from "./pause-mark.ts";
import { startPauseNotice, stopPauseNotice } from "./pause-notice.ts";

/** The node must be marked as paused, and stopped. */
export async function freezePods(dataDir: string): Promise<void> {
  const paths = nodePaths(dataDir);
  await stopDaemon(paths.containerd);
  await freezeCgroup(podsCgroup);
  // The shims are outside the pods' cgroup.
  for (const pid of findShims(paths.containerdSocket)) sendSignal(pid, "SIGSTOP");
  await startPauseNotice(dataDir);
}

/** Lets the pods of a paused node run, so that they can be stopped, and frees the API's port. */
export async function thawPods(dataDir: string): Promise<void> {
  if (!isPaused(dataDir)) return;
  await stopPauseNotice(dataDir);
  for (const pid of findShims(nodePaths(dataDir).containerdSocket)) sendSignal(pid, "SIGCONT");
  thawCgroup(podsCgroup);
}

/** Must precede every start of the node. */
export async function endPause(dataDir: string): Promise<void> {
  await thawPods(dataDir);
  setPaused(dataDir, false);
}
