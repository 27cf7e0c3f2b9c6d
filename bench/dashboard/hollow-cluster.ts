/**
 * Starts an API server on a real replica, with the dashboard enabled and Deployments whose pods exist only as objects.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { callManagement } from "#ops/admin-client/management-client.ts";
import { findNode } from "#ops/service/process-control.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { HollowPod } from "#lab/hollow/plan.ts";
import { hostIp, nodeObject, runningStatus } from "#lab/hollow/plan.ts";
import { forEachConcurrently } from "#ops/undo/object-client.ts";
import { deployment, namespace, podSpec, tokenOf } from "../../e2e/dashboard/shop.ts";
import { Kubectl } from "../../e2e/harness/harness.ts";
import { serveApi } from "../../e2e/harness/api-node.ts";

export interface HollowCluster extends AsyncDisposable {
  server: string;
  pid: number;
  /** A cluster-admin token. */
  token: string;
  client: Client;
  kubectl: Kubectl;
}

const [nodes, deployments, replicas] = [10, 50, 20];
export const pods = deployments * replicas;

export function core(plural: string) {
  return { group: "", version: "v1", plural };
}

export function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at);
}

export async function startHollowCluster(): Promise<HollowCluster> {
  const dataDir = mkdtempSync("/var/lib/trivet-bench-dashboard-");
  const serving = await serveApi(dataDir);
  const kubectl = new Kubectl(`${dataDir}/kubeconfig`);
  const transport = httpsTransport(readKubeconfig(kubectl.kubeconfig).transport);
  const client = createClient({ transport: transport.handler, userAgent: "bench", deadlineMs: 60_000 });
  await populate(client);
  await callManagement(dataDir, "POST", "addons", { enable: ["dashboard"] });
  const binding = ["bench", "--clusterrole=cluster-admin", `--serviceaccount=${namespace}:default`];
  await kubectl.ok(["create", "clusterrolebinding", ...binding]);
  return {
    server: await kubectl.ok(["config", "view", "-o", "jsonpath={.clusters[0].cluster.server}"]),
    pid: findNode(dataDir)!.pid,
    token: await tokenOf(kubectl, "default"),
    client,
    kubectl,
    async [Symbol.asyncDispose]() {
      await transport.close();
      await serving.stop();
      rmSync(dataDir, { recursive: true });
    },
  };
}

async function populate(client: Client): Promise<void> {
  const nowMs = Date.now();
  for (const index of upTo(nodes)) {
    const node = nodeObject({ name: `n${index}`, index }, nowMs);
    // The dashboard does not request metrics from a node that has no address.
    await client.create(core("nodes"), { ...node, status: { ...(node["status"] as object), addresses: [] } });
  }
  await client.create(core("namespaces"), { metadata: { name: namespace } });
  await client.create(core("serviceaccounts"), { metadata: { name: "default", namespace } });
  const resource = { group: "apps", version: "v1", plural: "deployments" };
  await forEachConcurrently(upTo(deployments), async (index) => {
    const name = `web-${index}`;
    const owner = await client.create(resource, deployment(name, replicas, podSpec("true")) as KubeObject);
    const status = { replicas, readyReplicas: replicas, availableReplicas: replicas };
    await client.update(resource, { ...owner, status }, { subresource: "status" });
    const uid = owner.metadata.uid ?? "";
    const metadata = {
      generateName: `${name}-${uid.slice(0, 8)}-`,
      namespace,
      labels: { app: name, "pod-template-hash": uid.slice(0, 8) },
      ownerReferences: [{ apiVersion: "apps/v1", kind: "ReplicaSet", name, uid, controller: true }],
    };
    for (const replica of upTo(replicas)) {
      const spec = { ...podSpec("true"), nodeName: `n${replica % nodes}` };
      const pod = await client.create<KubeObject>(core("pods"), { metadata, spec });
      const address = `10.42.${index}.${replica + 2}`;
      const running = runningStatus(pod as HollowPod, address, hostIp(replica % nodes), nowMs);
      await client.update(core("pods"), { ...pod, status: running }, { subresource: "status" });
    }
  });
}
