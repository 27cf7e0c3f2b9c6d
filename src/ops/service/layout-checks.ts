/** Finds the paths of the standard host layout that the node cannot provide, because other software owns them. */
import { readHostLayout } from "#cluster/state/host-layout.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { cpuManagerStatePath, hasForeignCpuManagerState } from "#node/kubelet/hardware/cpu-manager-state.ts";
import { findOtherKubelet } from "#node/kubelet/other-kubelet.ts";
import { hostKubeletDir } from "#node/kubelet/paths.ts";
import { warning } from "#ops/diagnostics/problem.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";
import { cniLayoutProblems } from "./cni-checks.ts";
import { containerdLayoutProblems } from "./containerd-checks.ts";

/** The node claims its paths when it starts, so call this afterwards. */
export async function layoutProblems(dataDir: string): Promise<(Problem | Note)[]> {
  if (readIdentity(dataDir)?.role === "witness") return [];
  if (readHostLayout(dataDir) === "private") return cniLayoutProblems(dataDir);
  return [
    ...kubeletDirectoryProblems(),
    ...cniLayoutProblems(dataDir),
    ...(await containerdLayoutProblems(dataDir)),
  ];
}

function* kubeletDirectoryProblems(): Generator<Problem | Note> {
  const pid = findOtherKubelet();
  if (pid !== undefined)
    yield warning(
      "Another kubelet is running",
      `Process ${pid} may use ${hostKubeletDir}, so node agents such as Velero's cannot rely on finding this node's pods there.`,
      'Stop that kubelet, and run "trivet restart".',
    );
  else if (hasForeignCpuManagerState(hostKubeletDir))
    yield {
      severity: "note",
      title: "Another kubelet left its CPU manager state",
      cause: `KubeVirt reads the node's CPU manager policy from ${cpuManagerStatePath(hostKubeletDir)}.`,
      nextStep: 'If that kubelet is no longer used, delete the file and run "trivet restart".',
    };
}
