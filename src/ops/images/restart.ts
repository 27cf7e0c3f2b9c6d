/** Restarts the workloads that use an image after its import, and waits until they run it. */
import { waitUntil } from "#lib/async/wait.ts";
import type { Client } from "#kube/client/types.ts";
import { daemonSets, deployments, pods, statefulSets } from "#kube/kinds/resources.ts";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { requireContainerdSocket } from "./images.ts";
import { obstacleOf, progressOf, pullPoliciesOf, restartAnnotation, titleOf } from "./rollout.ts";
import type { Progress, Workload } from "./rollout.ts";

export interface RestartOptions {
  timeoutMs: number;
  warn: (text: string) => void;
}

const resourceOf = { deployment: deployments, statefulset: statefulSets, daemonset: daemonSets };

/** `names` are fully qualified. Returns the titles of the restarted workloads. */
export async function restartWorkloads(
  dataDir: string,
  names: readonly string[],
  options: RestartOptions,
): Promise<string[]> {
  const runtime = new RuntimeClient(requireContainerdSocket(dataDir));
  try {
    // A pod's pull may move the names to another image, so each is resolved first.
    const imported = await Promise.all(
      names.map(async (name) => ({ name, id: (await runtime.imageStatus(name))?.id ?? "" })),
    );
    // If a pull finds the same image in a registry, containers report the registry's digest.
    const idsOf = async (id: string) => [id, ...((await runtime.imageStatus(id))?.repoDigests ?? [])];
    const ids = async () => (await Promise.all(imported.map(({ id }) => idsOf(id)))).flat();
    return await withAdminClient(dataDir, (client) => restartAndWait(client, names, ids, options));
  } finally {
    runtime.close();
  }
}

async function restartAndWait(
  client: Client,
  names: readonly string[],
  imageIds: () => Promise<string[]>,
  { timeoutMs, warn }: RestartOptions,
): Promise<string[]> {
  const restartedAt = new Date().toISOString();
  const patch = { spec: { template: { metadata: { annotations: { [restartAnnotation]: restartedAt } } } } };
  const users = await listWorkloads(client, names);
  if (users.length === 0) warn(`no Deployment, StatefulSet or DaemonSet uses ${names.join(" or ")}`);
  const restarted: string[] = [];
  for (const workload of users) {
    const [title, obstacle] = [titleOf(workload), obstacleOf(workload)];
    if (obstacle !== undefined) {
      warn(`${title} is not restarted, because ${obstacle}`);
      continue;
    }
    if (pullPoliciesOf(workload, names).includes("Always"))
      warn(
        `${title} has imagePullPolicy Always, so its pods try the registry first; set IfNotPresent to skip that`,
      );
    const { namespace, name } = workload.object.metadata;
    await client.patch<Workload["object"]>(resourceOf[workload.kind], namespace, name, "merge", patch);
    restarted.push(title);
  }
  let progress = { kind: "done" } as Progress;
  const isSettled = async (): Promise<boolean> => {
    const workloads = (await listWorkloads(client, names)).filter((each) =>
      restarted.includes(titleOf(each)),
    );
    const { items } = await client.list(pods);
    progress = progressOf(workloads, items, { names, ids: await imageIds() }, restartedAt);
    return progress.kind !== "waiting";
  };
  await waitUntil(isSettled, { timeoutMs, intervalMs: { initialMs: 50, maxMs: 200 } });
  if (progress.kind === "done") return restarted;
  const timeout = progress.kind === "waiting" ? `after ${timeoutMs / 1000} s, ` : "";
  throw new Error(`the image is imported, but ${timeout}${progress.reason}`);
}

async function listWorkloads(client: Client, names: readonly string[]): Promise<Workload[]> {
  const lists = Object.entries(resourceOf).map(async ([kind, resource]) =>
    (await client.list<Workload["object"]>(resource)).items.map((object) => ({ kind, object }) as Workload),
  );
  return (await Promise.all(lists)).flat().filter((each) => pullPoliciesOf(each, names).length > 0);
}
