/**
 * Waits for a lab's nodes and pods after a resume. Until a kubelet reports, the API shows its node and its pods as they
 * were before. The checks run in this process, because `trivet status` on each host would take the CPU from the nodes.
 */
import { waitUntil } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { isPortOpen } from "#lib/host/port-check.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { nodes, pods } from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { requireNode, withAdminClient } from "#ops/admin-client/node-access.ts";
import { kubeletProblem, readStatus } from "#ops/status/node-status.ts";
import type { HostState } from "./state.ts";

/** `dataDir` is the path on the machine. */
export type AwaitedNode = Pick<HostState, "name" | "address" | "role"> & { dataDir: string };

interface Boot {
  /** The hosts that have booted, and whose pods must therefore start again. */
  hosts: readonly string[];
  sinceMs: number;
}

/** `awaited` must include a control-plane node. */
export async function waitForCluster(
  awaited: readonly AwaitedNode[],
  boot: Boot,
  timeoutMs: number,
): Promise<void> {
  const server = awaited.find(({ role }) => role === "control-plane")!;
  let problem: string | undefined;
  const isReady = async (): Promise<boolean> => {
    const check = (client: ApiClient) => findProblem(client, awaited, boot);
    problem = await withAdminClient(server.dataDir, check, { deadlineMs: 5_000 }).catch(errorMessage);
    return problem === undefined;
  };
  if (!(await waitUntil(isReady, { timeoutMs, intervalMs: 200 })))
    throw new Error(`the lab was started, but is not ready after ${timeoutMs / 1000} s: ${problem}`);
}

async function findProblem(
  client: ApiClient,
  awaited: readonly AwaitedNode[],
  boot: Boot,
): Promise<string | undefined> {
  const kubelets = awaited.filter(({ role }) => role !== "witness");
  for (const { name, address, dataDir } of kubelets)
    if (!(await isPortOpen(address, requireNode(dataDir).ports.agent)))
      return `the kubelet of ${name} has not started`;
  const late = (await client.list(pods)).items.find((pod) => awaitsRestart(pod, boot));
  if (late !== undefined) return `pod ${late.metadata.namespace}/${late.metadata.name} has not started again`;
  for (const { name, role, dataDir } of kubelets) {
    const reason =
      role === "worker"
        ? kubeletProblem({ node: await client.get(nodes, undefined, name), hasStarted: true })
        : (await readStatus(dataDir)).reason;
    if (reason) return `${name}: ${reason}`;
  }
  return undefined;
}

/** A pod that crashes or is not ready is not awaited, because it may have been so before. */
export function awaitsRestart({ metadata, spec, status }: Pod, { hosts, sinceMs }: Boot): boolean {
  if (!hosts.includes(spec.nodeName ?? "") || metadata.deletionTimestamp !== undefined) return false;
  if (status.phase === "Succeeded" || status.phase === "Failed") return false;
  return (status.containerStatuses ?? []).some(({ state, lastState }) => {
    const startedAt = (state?.running ?? state?.terminated ?? lastState?.terminated)?.startedAt;
    const hasCompleted = state?.terminated !== undefined && spec.restartPolicy !== "Always";
    const hasRun = state?.waiting === undefined || lastState?.terminated !== undefined;
    // Timestamps are rounded down to seconds.
    return hasRun && !hasCompleted && !(Date.parse(startedAt ?? "") + 1000 > sinceMs);
  });
}
