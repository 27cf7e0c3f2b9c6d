/** Adds hollow nodes and applications to a control plane, which may be Trivet's or upstream's. */
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import type { ApiClient } from "#kube/client/types.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { HollowAgents } from "#lab/hollow/agents.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { quiet } from "../../e2e/harness/containers.ts";

export interface HollowCluster extends AsyncDisposable {
  client: ApiClient;
}

export interface HollowClusterOptions {
  nodes: number;
  /** Replaces the kubeconfig's server. */
  endpoints?: string[];
  /** Receives the duration of each write, including those of the nodes. */
  onWrite?(elapsedMs: number): void;
}

export const namespace = "default";
export const podSpec = {
  nodeSelector: { "hollow.trivet.dev/node": "true" },
  containers: [{ name: "main", image: "web" }],
};
const timeoutMs = 120_000;

/** The nodes start and stop pods immediately. */
export async function addHollowNodes(
  kubeconfig: string,
  { nodes, endpoints, onWrite }: HollowClusterOptions,
): Promise<HollowCluster> {
  await using stack = new AsyncDisposableStack();
  const transport = httpsTransport({
    ...readKubeconfig(kubeconfig).transport,
    ...(endpoints && { endpoints }),
    pingIntervalMs: timeoutMs,
  });
  stack.defer(() => transport.close());
  const client = createClient({
    transport(request) {
      const startMs = performance.now();
      return transport.handler(request).finally(() => {
        if (request.method !== "GET") onWrite?.(performance.now() - startMs);
      });
    },
    userAgent: "bench",
    deadlineMs: timeoutMs,
  });
  const ports = { clock: systemClock, random: systemRandom, logger: quiet };
  const agents = new HollowAgents({ ...ports, client, count: nodes, delays: { startMs: 0, stopMs: 0 } });
  stack.defer(() => agents.stop());
  await agents.start();
  const owned = stack.move();
  return { client, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

/** Creates a Deployment with its Service. */
export async function addApplication(client: ApiClient, name: string, replicas: number): Promise<void> {
  const metadata = { namespace, name };
  const labels = { app: name };
  await client.create<KubeObject>(resources.services, {
    metadata,
    spec: { selector: labels, ports: [{ port: 80 }] },
  });
  await client.create<KubeObject>(resources.deployments, {
    metadata,
    spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec: podSpec } },
  });
}
