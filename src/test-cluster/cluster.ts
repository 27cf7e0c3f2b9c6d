/** Assembles a test cluster: the control plane, simulated nodes and the user's manifests. It lasts as long as the process. */
import type { ApiClient } from "#kube/client/types.ts";
import { nodes, serviceAccounts } from "#kube/kinds/resources.ts";
import { HollowAgents } from "#lab/hollow/agents.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { waitUntil } from "#lib/async/wait.ts";
import type { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { issueForLoopback } from "./certificates.ts";
import { adminClient, standardErrorLogger, startControlPlane } from "./control-plane.ts";
import type { ControlPlane, ControlPlaneOptions } from "./control-plane.ts";
import { requireLoopback } from "./loopback.ts";
import type { Access, ClusterSpec } from "./messages.d.ts";

const compactionIntervalMs = 5 * 60_000;

export async function startCluster(spec: ClusterSpec): Promise<Omit<Access, "kubeconfigPath">> {
  const { api, kubeconfig, authority } = await startWithNodes({}, spec.nodes);
  const client = adminClient(api, "trivet-test-cluster");
  if (!(await waitUntil(() => acceptsPods(client), { timeoutMs: 60_000, intervalMs: 10 })))
    throw new Error("the nodes were not ready within 60 s");
  const ca = authority.certificate;
  if (spec.manifests.length > 0)
    await (await import("./manifests.ts")).installManifests(client, spec.manifests, ca);
  const { certificate: cert, key } = await issueForLoopback(authority, "webhook");
  return { kubeconfig, webhookTls: { cert, key, ca } };
}

/** Without a node count, only the API server runs. Does not wait until the nodes are ready. */
export async function startWithNodes(
  options: Omit<ControlPlaneOptions, "controllers">,
  count: number | undefined,
): Promise<ControlPlane> {
  const plane = await startControlPlane({
    ...options,
    controllers: count !== undefined,
    api: {
      ...options.api,
      hasControllers: count !== undefined,
      // The endpoints of the `kubernetes` Service may not be on loopback. This range is reserved for documentation.
      advertise: { address: "192.0.2.1", port: 6443 },
      checkHost: requireLoopback,
      agentDialer: { dial: () => Promise.reject(new Error("no container runs in a test cluster")) },
    },
  });
  compactPeriodically(plane.backend);
  if (count === undefined) return plane;
  const client = adminClient(plane.api, "trivet-test-cluster");
  await new HollowAgents({
    client,
    clock: systemClock,
    random: systemRandom,
    logger: standardErrorLogger,
    count,
    prefix: "node-",
    delays: { startMs: 10, stopMs: 10 },
  }).start();
  return plane;
}

async function acceptsPods(client: ApiClient): Promise<boolean> {
  const accounts = await client.list(serviceAccounts, { namespace: "default" });
  return (
    accounts.items.length > 0 && (await client.list(nodes)).items.every((node) => !node.spec?.taints?.length)
  );
}

/** The backend would otherwise keep every renewal of every Lease. */
function compactPeriodically(backend: MemoryBackend): void {
  let previous: number | undefined;
  setInterval(async () => {
    const { revision, compactRevision } = await backend.status();
    if (previous !== undefined && previous > compactRevision) await backend.compact(previous);
    previous = revision;
  }, compactionIntervalMs);
}
