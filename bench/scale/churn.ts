/** Replaces pods in a large cluster of three control-plane nodes, and then kills the leader. */
import { setTimeout as delay } from "node:timers/promises";
import { createInformer } from "#kube/client/informer.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { labSummary } from "#lab/cluster.ts";
import { isReady, readClusterStatus } from "#lab/drill/cluster.ts";
import type { Lab } from "#lab/lab.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { quiet } from "../../e2e/harness/containers.ts";
import { waitFor } from "../../e2e/harness/harness.ts";
import { logProgress } from "../datastore/options.ts";
import { percentile } from "../datastore/percentile.ts";
import { peakResidentMb } from "../datastore/process-memory.ts";
import { familyCpuMsOf } from "../datastore/process-time.ts";
import { addHollowNodes, namespace, podSpec } from "../sizing/hollow-cluster.ts";
import { deploy, waitForNodes } from "./burst.ts";

/** Each step replaces a Deployment's pod, and starts a pod whose start is timed. */
const stepsPerSecond = 10;
const labels = { timed: "true" };

/** Returns rows of a measure and its value. */
export async function measureChurn(
  lab: Lab,
  { nodes, pods, seconds }: { nodes: number; pods: number; seconds: number },
): Promise<string[][]> {
  const { kubeconfig, nodes: servers } = labSummary(lab, { dataDir: defaultDataDir });
  const { api: port } = requireNode(servers[0]!.dataDir).ports;
  let writesMs: number[] = [];
  await using cluster = await addHollowNodes(kubeconfig, {
    nodes,
    endpoints: servers.map(({ address }) => `https://${address}:${port}`).toReversed(),
    onWrite: (elapsedMs) => writesMs.push(elapsedMs),
  });
  const { client } = cluster;
  await waitForNodes(client);
  logProgress(`creating ${pods} pods`);
  await deploy(client, pods);
  const { items: victims } = await client.list(resources.pods, {
    namespace,
    limit: seconds * stepsPerSecond,
  });
  using timed = new TimedPods(client);

  logProgress("replacing pods");
  writesMs = [];
  const startCpuMs = servers.map(({ pid }) => familyCpuMsOf(pid));
  const steps: Promise<[number, unknown]>[] = [];
  for (const { metadata } of victims) {
    steps.push(Promise.all([timed.run(isReady), client.delete(resources.pods, namespace, metadata.name)]));
    await delay(1000 / stepsPerSecond);
  }
  const startsMs = (await Promise.all(steps)).map(([elapsedMs]) => elapsedMs);
  const perServer = (value: (pid: number, index: number) => number): string =>
    servers.map(({ pid }, index) => value(pid, index).toFixed(0)).join(", ");
  const rows = [
    ["writes, p99, ms", percentile(writesMs, 0.99).toFixed(0)],
    ["pod start, p99, ms", percentile(startsMs, 0.99).toFixed(0)],
    [
      "CPU of each node, % of a core",
      perServer((pid, index) => (familyCpuMsOf(pid) - startCpuMs[index]!) / seconds / 10),
    ],
    ["peak memory of each node, MB", perServer(peakResidentMb)],
  ];

  logProgress("killing the leader");
  const { leader } = (await readClusterStatus(client)).highAvailability;
  const killedMs = performance.now();
  process.kill(servers.find(({ name }) => name === leader)!.pid, "SIGKILL");
  await waitFor("a pod to be scheduled", () => timed.run(({ spec }) => spec.nodeName !== undefined));
  return [...rows, ["until a new leader schedules, ms", (performance.now() - killedMs).toFixed(0)]];
}

class TimedPods implements Disposable {
  readonly #client: ApiClient;
  readonly #informer;
  #count = 0;

  constructor(client: ApiClient) {
    this.#client = client;
    const ports = { clock: systemClock, logger: quiet };
    this.#informer = createInformer<Pod>({
      ...ports,
      client,
      resource: resources.pods,
      labelSelector: "timed",
    });
  }

  /** Creates a pod, and returns the milliseconds until it meets the condition. Then deletes it. */
  async run(condition: (pod: Pod) => boolean): Promise<number> {
    const name = `timed-${this.#count++}`;
    const startMs = performance.now();
    const met = Promise.withResolvers<void>();
    const unsubscribe = this.#informer.onChange((pod) => {
      if (pod?.metadata.name === name && condition(pod)) met.resolve();
    });
    try {
      await this.#client.create<KubeObject>(resources.pods, {
        metadata: { namespace, name, labels },
        spec: podSpec,
      });
      await met.promise;
    } finally {
      unsubscribe();
    }
    const elapsedMs = performance.now() - startMs;
    await this.#client.delete(resources.pods, namespace, name);
    return elapsedMs;
  }

  [Symbol.dispose](): void {
    this.#informer.stop();
  }
}
