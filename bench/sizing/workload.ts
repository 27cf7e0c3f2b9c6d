/** Fills a control plane with hollow nodes, pods and CRDs, and measures its processes while the pods are replaced. */
import { setTimeout as delay } from "node:timers/promises";
import type { ApiClient, ResourceName } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Pod } from "#kube/kinds/types/core-v1.d.ts";
import * as resources from "#kube/kinds/resources.ts";
import { isReady } from "#lab/drill/cluster.ts";
import { structural } from "../../e2e/api/large-crds.ts";
import { waitFor } from "../../e2e/harness/harness.ts";
import { memoryOf, peakResidentMb } from "../datastore/process-memory.ts";
import { scheduledMsOf } from "../datastore/process-time.ts";
import { addApplication, addHollowNodes, namespace } from "./hollow-cluster.ts";

export interface Usage {
  residentMb: number;
  peakMb: number;
  /** Of one core. */
  cpuPercent: number;
}

type CustomResource = ResourceName & { kind: string };

/** The usual size. Each Deployment has a Service, and each CRD has objects. */
const usual = { nodes: 3, deployments: 20, replicas: 5, crds: 50, objectsPerCrd: 2 };
/** Each pod is replaced once in this time. */
const podLifetimeMs = 1_200_000;
const crds = { group: "apiextensions.k8s.io", version: "v1", plural: "customresourcedefinitions" };

/** Waits `seconds` for the control plane to settle, and then measures for as long. */
export async function measureAtScale(
  kubeconfig: string,
  pids: readonly number[],
  { scale, seconds }: { scale: number; seconds: number },
): Promise<Usage[]> {
  await using stack = new AsyncDisposableStack();
  const { client } = stack.use(await addHollowNodes(kubeconfig, { nodes: scale * usual.nodes }));
  // kube-apiserver delays the writes to a new CRD by two seconds, so all CRDs come first.
  const custom: CustomResource[] = [];
  for (let index = 0; index < scale * usual.crds; index++) custom.push(await addCrd(client, index));
  for (const resource of custom) await addObjects(client, resource);
  for (let index = 0; index < scale * usual.deployments; index++)
    await addApplication(client, `web-${index}`, usual.replicas);
  const pods = await waitFor("all pods", async () => {
    const { items } = await client.list<Pod>(resources.pods, { namespace });
    return items.filter(isReady).length === scale * usual.deployments * usual.replicas && items;
  });

  const replacePod = (): void => void client.delete(resources.pods, namespace, pods.pop()!.metadata.name!);
  stack.use(setInterval(replacePod, podLifetimeMs / pods.length));
  await delay(seconds * 1000);
  const cpuMs = pids.map(scheduledMsOf);
  await delay(seconds * 1000);
  return pids.map((pid, index) => ({
    residentMb: memoryOf(pid).residentMb,
    peakMb: peakResidentMb(pid),
    cpuPercent: (scheduledMsOf(pid) - cpuMs[index]!) / seconds / 10,
  }));
}

/** Ten CRDs share a group. Their schema is that of a container, with descriptions. */
async function addCrd(api: ApiClient, index: number): Promise<CustomResource> {
  const kind = `Widget${index % 10}`;
  const resource: ResourceName = {
    group: `g${Math.floor(index / 10)}.example.com`,
    version: "v1",
    plural: `${kind.toLowerCase()}s`,
  };
  const { group, version, plural } = resource;
  const openAPIV3Schema = {
    type: "object",
    properties: { spec: structural("io.k8s.api.core.v1.Container") },
  };
  const versions = [{ name: version, served: true, storage: true, schema: { openAPIV3Schema } }];
  await api.create<KubeObject>(crds, {
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: "Namespaced", names: { kind, plural }, versions },
  });
  return { ...resource, kind };
}

async function addObjects(api: ApiClient, { kind, ...resource }: CustomResource): Promise<void> {
  const { group, plural } = resource;
  await waitFor(`${plural}.${group} is served`, () => api.list(resource));
  for (let each = 0; each < usual.objectsPerCrd; each++) {
    const name = `item-${each}`;
    await api.create<KubeObject>(resource, {
      apiVersion: `${group}/v1`,
      kind,
      metadata: { namespace, name },
      spec: { name },
    });
  }
}
