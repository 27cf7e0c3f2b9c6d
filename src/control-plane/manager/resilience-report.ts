/**
 * Reads the objects for the resilience analysis, and builds the report. It runs in the `trivet status` process with the
 * user's credentials. The server therefore keeps no state for it, is not blocked by it, and needs no endpoint that
 * could leak workload names.
 */
import { StatusError } from "#lib/base/errors.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { unreachableTolerationSeconds } from "#kube/contracts/pod-failover.ts";
import type { ResilienceReport } from "#kube/contracts/resilience-report.ts";
import { ObjectStore } from "#kube/client/object-store.ts";
import type { Client } from "#kube/client/types.ts";
import type { View } from "#control-plane/controllers/controller.ts";
import { viewIndexes } from "#control-plane/controllers/indexes.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { schedulerReads, snapshotOf } from "./scheduler-cache.ts";
import { findRisks } from "#control-plane/resilience/risks.ts";
import { unfencedNodes } from "#kube/contracts/fencing.ts";
import { listReplicatedVolumes } from "#kube/client/replicated-volumes.ts";
import { isReplicated } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { configMaps, deployments, jobs, nodes, persistentVolumes } from "#kube/kinds/resources.ts";
import type { ConfigMap, Node } from "#kube/kinds/resources.ts";

const initialTimeoutMs = 2_000;
const listTimeoutMs = 8_000;
const analysisTimeoutMs = 3_000;
/** Read from the node's local cache, so that no request waits for another node. */
const cached = { resourceVersion: "0" };

/** Rejects with a StatusError if the nodes or the settings cannot be read. */
export async function readReport(
  clientWithTimeout: (deadlineMs: number) => Client,
  isFencing: boolean,
): Promise<ResilienceReport> {
  const client = clientWithTimeout(initialTimeoutMs);
  const [{ items: all }, settings] = await Promise.all([
    client.list<Node>(nodes, cached),
    client.list<ConfigMap>(configMaps, {
      ...cached,
      namespace: settingsNamespace,
      fieldSelector: `metadata.name=${settingsName}`,
    }),
  ]);
  const failoverSeconds = valueIn(settings.items[0]?.data, clusterSettings.podFailover);
  const notReady = isFencing ? unfencedNodes(all) : [];
  const report = {
    nodes: all.length,
    podFailoverSeconds: failoverSeconds === "off" ? null : failoverSeconds,
    fencing: { enabled: isFencing, notReady },
    risks: [],
  };
  if (all.length < 2) return report;
  let view: View;
  let volumes: ReplicatedVolume[] = [];
  try {
    view = await readView(clientWithTimeout(listTimeoutMs), [deployments, jobs, ...schedulerReads]);
    if (view.list(persistentVolumes).some(isReplicated)) volumes = await listReplicatedVolumes(client);
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    return { ...report, incomplete: `failed to list workloads: ${error.message}` };
  }
  const cluster = {
    view,
    replicatedVolumes: new Map(volumes.map((each) => [each.metadata.name, each])),
    allNodes: all,
    tolerationSeconds: unreachableTolerationSeconds(failoverSeconds),
    unfenced: isFencing ? new Set(notReady.map(({ node }) => node)) : undefined,
  };
  const endMs = performance.now() + analysisTimeoutMs;
  return { ...report, ...findRisks(cluster, snapshotOf(view), () => performance.now() < endMs) };
}

async function readView(client: Client, resources: readonly Resource[]): Promise<View> {
  const stores = new Map<Resource, unknown>();
  await Promise.all(
    resources.map(async (resource) => {
      const store = new ObjectStore(viewIndexes, () => undefined);
      for (const each of (await client.list(resource, cached)).items)
        store.put({ spec: {}, status: {}, ...each });
      stores.set(resource, store);
    }),
  );
  const storeOf = <T extends KubeObject>(resource: Resource<T>): ObjectStore<T> =>
    stores.get(resource) as ObjectStore<T>;
  return {
    resources: () => resources,
    get: (resource, namespace, name) =>
      storeOf(resource).get(resource.namespaced ? `${namespace}/${name}` : name),
    list: (resource, namespace) => storeOf(resource).list(namespace),
    byIndex: (resource, index, value) => storeOf(resource).byIndex(index, value),
  };
}
