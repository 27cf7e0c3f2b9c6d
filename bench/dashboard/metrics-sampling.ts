/**
 * Measures the CPU time of one metrics sample, including containerd's. A node pays this even with no dashboard open.
 */
import { findNode } from "#ops/service/process-control.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { runtimeProcesses } from "#node/kubelet/containerd/processes.ts";
import { sampleNodes } from "#dashboard/server/node-samples.ts";
import { deployment, podSpec } from "../../e2e/dashboard/shop.ts";
import { Kubectl, launcher, must } from "../../e2e/harness/harness.ts";
import { scheduledMsOf } from "../datastore/process-time.ts";
import { upTo } from "./hollow-cluster.ts";

const dataDir = "/var/lib/trivet";
const rounds = 20;

export async function measureSampleMs(pods: number): Promise<number> {
  const kubectl = new Kubectl(`${dataDir}/kubeconfig`);
  await must(launcher, ["up"]);
  const transport = httpsTransport(readKubeconfig(kubectl.kubeconfig).transport);
  try {
    await kubectl.ok(["create", "namespace", "shop"]);
    await kubectl.apply(deployment("web", pods, podSpec("sleep 3600")));
    await kubectl.ok(["-n", "shop", "rollout", "status", "deployment/web"]);
    const client = createClient({ transport: transport.handler, userAgent: "bench" });
    const read = () => sampleNodes(client, () => undefined, console.error);
    const pids = [findNode(dataDir)!, ...runtimeProcesses()].map(({ pid }) => pid);
    const spentMs = () => pids.reduce((sum, pid) => sum + scheduledMsOf(pid), 0);
    await read();
    const beforeMs = spentMs();
    for (const _ of upTo(rounds)) await read();
    return (spentMs() - beforeMs) / rounds;
  } finally {
    await transport.close();
    await must(launcher, ["reset", "--yes"]);
  }
}
