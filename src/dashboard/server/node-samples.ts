/** Samples the usage of each Ready node and its pods from the kubelets' /stats/summary, for the dashboard's charts. */
import { readStatsSummary } from "#addons/metrics/stats-summary.ts";
import type { Stats } from "#addons/metrics/stats-summary.ts";
import { nodes } from "#kube/kinds/resources.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { forEachConcurrently } from "#ops/undo/object-client.ts";
import type { Sample } from "./metrics-ring.ts";

/** The full summary would make each kubelet query its runtime and walk its volumes. An upstream kubelet knows only the first parameter. */
const countersOnly = "only_cpu_and_memory=true&only_counters=true";

/**
 * Calls `onSample` with the keys "node/NAME" and "pod/NAMESPACE/NAME". Never rejects: errors are passed to `onError`.
 */
export async function sampleNodes(
  client: ApiClient,
  onSample: (key: string, sample: Sample) => void,
  onError: (error: unknown) => void,
): Promise<void> {
  const names = await readyNodes(client).catch(onError);
  await forEachConcurrently(names ?? [], (name) =>
    readStatsSummary(client, name, countersOnly)
      .then(({ node = {}, pods }) => {
        onSample(`node/${name}`, toSample(node));
        for (const pod of pods ?? [])
          onSample(`pod/${pod.podRef?.namespace}/${pod.podRef?.name}`, toSample(pod));
      })
      .catch(onError),
  );
}

async function readyNodes(client: ApiClient): Promise<string[]> {
  const { items } = await client.list(nodes, { resourceVersion: "0" });
  return items.filter(isReady).map(({ metadata }) => metadata.name);
}

function toSample({ cpu, memory, network }: Stats): Sample {
  return {
    cpu: (cpu?.usageCoreNanoSeconds ?? NaN) / 1e9,
    memory: memory?.workingSetBytes ?? undefined,
    received: network?.rxBytes ?? undefined,
    sent: network?.txBytes ?? undefined,
  };
}
