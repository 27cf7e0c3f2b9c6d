/** Restarts the workloads that use an image after its import, and waits until they run it. */
import { sleep } from "#lib/async/wait.ts";
import type { Client } from "#kube/client/types.ts";
import { daemonSets, deployments, pods, statefulSets } from "#kube/kinds/resources.ts";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { requireContainerdSocket } from "./images.ts";
import { blockerOf, progressOf, pullPoliciesOf, restartAnnotation, titleOf } from "./rollout.ts";
import type { Progress, Workload } from "./rollout.ts";

export interface RestartOptions {
  timeoutMs: number;
  warn: (text: string) => void;
}

/** A container without a readiness probe is ready for a moment, even if it exits immediately. */
const stableMs = 500;
const pollIntervalMs = 125;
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
    const [title, blocker] = [titleOf(workload), blockerOf(workload)];
    if (blocker !== undefined) {
      warn(`${title} is not restarted, because ${blocker}`);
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
  async function observe(): Promise<Progress> {
    const workloads = (await listWorkloads(client, names)).filter((each) =>
      restarted.includes(titleOf(each)),
    );
    const { items } = await client.list(pods);
    return progressOf(workloads, items, { names, ids: await imageIds() }, restartedAt);
  }
  await waitForRollout(observe, timeoutMs, restarted.length > 0 ? stableMs : 0);
  return restarted;
}

/** Resolves once every observation has been "done" for `holdMs`. */
export async function waitForRollout(
  observe: () => Promise<Progress>,
  timeoutMs: number,
  holdMs: number,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  let doneSinceMs: number | undefined;
  for (;;) {
    const startedMs = performance.now();
    const progress = await observe();
    if (progress.kind === "done") {
      if (startedMs - (doneSinceMs ??= startedMs) >= holdMs) return;
    } else if (progress.kind === "failed" || startedMs >= deadlineMs) {
      const timeout = progress.kind === "waiting" ? `after ${timeoutMs / 1000} s, ` : "";
      throw new Error(`the image is imported, but ${timeout}${progress.reason}`);
    } else doneSinceMs = undefined;
    await sleep(pollIntervalMs);
  }
}

async function listWorkloads(client: Client, names: readonly string[]): Promise<Workload[]> {
  const lists = Object.entries(resourceOf).map(async ([kind, resource]) =>
    (await client.list<Workload["object"]>(resource)).items.map((object) => ({ kind, object }) as Workload),
  );
  return (await Promise.all(lists)).flat().filter((each) => pullPoliciesOf(each, names).length > 0);
}
