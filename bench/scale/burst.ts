/** Creates many applications at once on hollow nodes, and measures the control plane until all their pods are Ready. */
import { setTimeout as delay } from "node:timers/promises";
import { createInformer } from "#kube/client/informer.ts";
import type { ApiClient } from "#kube/client/types.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Deployment, Endpoints } from "#kube/kinds/resources.ts";
import { isReady } from "#lab/drill/cluster.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { quiet } from "../../e2e/harness/containers.ts";
import { waitFor } from "../../e2e/harness/harness.ts";
import { peakResidentMb } from "../datastore/process-memory.ts";
import { familyCpuMsOf } from "../datastore/process-time.ts";
import { addApplication, addHollowNodes, namespace } from "../sizing/hollow-cluster.ts";

export interface Burst {
  seconds: number;
  cpuSeconds: number;
  peakMb: number;
  /** Both control planes drop Events that they cannot write in time, which saves them work. */
  events: number;
}

export const replicas = 20;
export const burstNodes = 250;
const timeoutMs = 1_800_000;

export async function measureBurst(
  kubeconfig: string,
  pids: readonly number[],
  pods: number,
): Promise<Burst> {
  await using cluster = await addHollowNodes(kubeconfig, { nodes: burstNodes });
  const { client } = cluster;
  await waitForNodes(client);
  const sum = (measure: (pid: number) => number): number =>
    pids.reduce((total, pid) => total + measure(pid), 0);
  const [startMs, startCpuMs] = [performance.now(), sum(familyCpuMsOf)];
  await deploy(client, pods);
  const seconds = (performance.now() - startMs) / 1000;
  const cpuSeconds = (sum(familyCpuMsOf) - startCpuMs) / 1000;
  const peakMb = sum(peakResidentMb);
  const { items } = await client.list(resources.events, { namespace });
  return { seconds, cpuSeconds, peakMb, events: items.length };
}

/** Also lets the control plane finish the work of its start. */
export async function waitForNodes(client: ApiClient): Promise<void> {
  await waitFor("nodes without taints", async () =>
    (await client.list(resources.nodes)).items.every((node) => isReady(node) && !node.spec?.taints?.length),
  );
  await waitFor("the ServiceAccount", () => client.get(resources.serviceAccounts, namespace, "default"));
  await delay(5000);
}

/** Resolves when the Deployments and the Endpoints report all pods as ready. */
export async function deploy(client: ApiClient, pods: number): Promise<void> {
  const options = { client, namespace, clock: systemClock, logger: quiet };
  const deployments = createInformer<Deployment>({ ...options, resource: resources.deployments });
  const endpoints = createInformer<Endpoints>({ ...options, resource: resources.endpoints });
  const count = pods / replicas;
  try {
    for (let index = 0; index < count; index++) await addApplication(client, `web-${index}`, replicas);
    await until(
      () =>
        deployments.list().filter(({ status }) => status?.readyReplicas === replicas).length === count &&
        endpoints.list().filter(({ subsets }) => subsets?.[0]?.addresses?.length === replicas).length ===
          count,
      "all pods to be Ready",
      { timeoutMs, intervalMs: 100 },
    );
  } finally {
    deployments.stop();
    endpoints.stop();
  }
}
