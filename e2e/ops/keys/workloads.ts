/**
 * The application that a key rotation must not disturb: a pod on each node, with a web server, `kubectl proxy` as a
 * long-running client-go program with in-cluster configuration, and a client that calls both in a loop.
 */
import assert from "node:assert/strict";
import { existsSync, realpathSync } from "node:fs";
import * as resources from "#kube/kinds/resources.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { kubectlPath, waitFor } from "../../harness/harness.ts";
import type { Cluster } from "./cluster.ts";

/** Prints "ok" for each round, or wget's error. Anonymous clients may not get /api. */
const clientScript = `while sleep 0.5; do
  timeout 60 wget -qO /dev/null http://shop && timeout 60 wget -qO /dev/null http://127.0.0.1:8001/api && echo ok || date
done`;
const labels = { app: "shop" };
const rounds = 4;

const podsOf = (cluster: Cluster): string[] =>
  cluster.nodes("control-plane", "worker").map((node) => `on-${node}`);

export async function startWorkloads(cluster: Cluster): Promise<void> {
  const kubectl = cluster.kubectl();
  const metadata = { name: "shop" };
  await kubectl.waitForServiceAccount();
  await kubectl.api.apply(
    { apiVersion: "v1", kind: "Secret", metadata, stringData: { password: "before any rotation" } },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata,
      spec: { selector: labels, ports: [{ port: 80, targetPort: 8080 }] },
    },
    ...cluster.nodes("control-plane", "worker").map(podOn),
  );
  await kubectl.api.waitForAll(resources.pods, "Ready");
  await waitForWorkloads(cluster);
}

/** Waits until every pod's requests succeed. Then each API server must decrypt the Secret, and reach a kubelet. */
export async function waitForWorkloads(cluster: Cluster): Promise<void> {
  const pods = podsOf(cluster);
  const waits = pods.map(async (pod) => {
    const query = `sinceTime=${new Date().toISOString().replace(/\.\d+/, "")}&tailLines=${rounds}`;
    await waitFor(`the requests of ${pod} to succeed`, async () => {
      assert.equal(await clientLog(cluster, pod, query), "ok\n".repeat(rounds));
      return true;
    });
  });
  await Promise.all(waits);
  for (const node of cluster.nodes("control-plane")) {
    const kubectl = cluster.kubectl(node);
    await waitFor(`${node} to serve`, () => kubectl.api.text("/readyz"));
    const password = (await kubectl.api.get(resources.secrets, "shop")).data!["password"]!;
    assert.equal(atob(password), "before any rotation");
    assert.equal(await kubectl.ok(["exec", pods.at(-1)!, "-c", "web", "--", "echo", "hello"]), "hello\n");
  }
}

/** Returns what changes if a container restarts, a request fails, or client-go logs an error. */
export function readDisturbances(cluster: Cluster): Promise<object[]> {
  const kubectl = cluster.kubectl();
  return Promise.all(
    podsOf(cluster).map(async (pod) => ({
      pod,
      containers: (await kubectl.api.get(resources.pods, pod)).status!.containerStatuses!.map(
        ({ containerID }) => containerID,
      ),
      failures: (await clientLog(cluster, pod)).replaceAll("ok\n", ""),
      clientGo: await kubectl.api.logs(pod, "container=client-go"),
    })),
  );
}

function clientLog(cluster: Cluster, pod: string, query = ""): Promise<string> {
  return cluster.kubectl().api.logs(pod, `container=client&${query}`, 30_000);
}

function podOn(nodeName: string): object {
  // The kubectl from conda-forge needs the dynamic loader, but no library.
  const files = [kubectlPath(), "/lib64/ld-linux-x86-64.so.2"].filter((path) => existsSync(path));
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: `on-${nodeName}`, labels },
    spec: {
      nodeName,
      terminationGracePeriodSeconds: 0,
      // A node can be off for longer than the pod failover delay.
      tolerations: [{ operator: "Exists" }],
      volumes: files.map((path, index) => ({
        name: `file-${index}`,
        hostPath: { path: realpathSync(path) },
      })),
      containers: [
        { name: "web", image: demoImage },
        {
          name: "client-go",
          image: demoImage,
          command: [kubectlPath(), "proxy"],
          volumeMounts: files.map((mountPath, index) => ({
            name: `file-${index}`,
            mountPath,
            readOnly: true,
          })),
        },
        { name: "client", image: demoImage, command: ["sh", "-c", clientScript] },
      ],
    },
  };
}
