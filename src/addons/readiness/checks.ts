/** The readiness checks that need only the Kubernetes API or a port. */
import { isPortOpen } from "#lib/host/port-check.ts";
import { compatibilityClasses } from "#kube/contracts/compatibility-classes.ts";
import { podBundleName } from "#kube/contracts/pod-certificates.ts";
import { registryHost, registryPort } from "#kube/contracts/registry.ts";
import { fencingNotReported, unfencedNodes } from "#kube/contracts/fencing.ts";
import type { Identified } from "#kube/kinds/object.ts";
import { apiServices, clusterTrustBundles, ingressClasses, storageClasses } from "#kube/kinds/resources.ts";
import { fault, nameOf, waitingFor } from "./check.ts";
import type { Cluster, Finding } from "./check.ts";

const metricsApiService = "v1beta1.metrics.k8s.io";

const classResources = {
  StorageClass: storageClasses,
  IngressClass: ingressClasses,
};

export async function checkMetrics({ client, nodes }: Cluster): Promise<Finding[]> {
  let items: Identified[];
  try {
    ({ items } = await client.list<Identified>({
      group: "metrics.k8s.io",
      version: "v1beta1",
      plural: "nodes",
    }));
  } catch (error) {
    const service = (await client.list(apiServices)).items.find((each) => nameOf(each) === metricsApiService)
      ?.spec?.service;
    if (service === undefined) throw error;
    return [
      fault(
        `the APIService ${metricsApiService} sends requests to the Service ${service.namespace}/${service.name}, which does not answer them: ` +
          `repair that server, or run "kubectl delete apiservice ${metricsApiService}"`,
      ),
    ];
  }
  const measured = new Set(items.map(nameOf));
  return waitingFor(
    "a response from the kubelet port of",
    nodes.map(nameOf).filter((name) => !measured.has(name)),
  );
}

export async function checkRegistry(): Promise<Finding[]> {
  return (await isPortOpen("127.0.0.1", registryPort)) ? [] : waitingFor("the server at", [registryHost]);
}

export async function checkPodCertificates({ client }: Cluster): Promise<Finding[]> {
  const { items } = await client.list(clusterTrustBundles, {
    fieldSelector: `metadata.name=${podBundleName}`,
  });
  return items.length > 0 ? [] : waitingFor("ClusterTrustBundle", [podBundleName]);
}

export function checkFencing({ nodes }: Cluster): Finding[] {
  return unfencedNodes(nodes).flatMap(({ node, reason, message }) =>
    reason === fencingNotReported
      ? waitingFor("the watchdog of", [node])
      : fault(`node ${node} cannot be fenced: ${message}`),
  );
}

export async function checkReplication(cluster: Cluster): Promise<Finding[]> {
  const consequence = 'volumes on that node cannot fail over, unless their StorageClass has "failover: fast"';
  const fencing = checkFencing(cluster).map((each) =>
    each.kind === "fault" ? fault(`${each.cause}; ${consequence}`) : each,
  );
  return [...fencing, ...(await checkClasses(cluster, "StorageClass", ["replicated"]))];
}

export async function checkCompatibilityClasses(cluster: Cluster): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const kind of ["StorageClass", "IngressClass"] as const) {
    const { servedBy, names } = compatibilityClasses[kind];
    if (cluster.isEnabled(servedBy)) findings.push(...(await checkClasses(cluster, kind, names)));
  }
  return findings;
}

export function checkStorage(cluster: Cluster): Promise<Finding[]> {
  return checkClasses(cluster, "StorageClass", ["local"]);
}

/** The leader creates a class a moment after its add-on is enabled, unless an administrator has deleted it. */
async function checkClasses(
  { client }: Cluster,
  kind: keyof typeof classResources,
  names: readonly string[],
): Promise<Finding[]> {
  const existing = (await client.list<Identified>(classResources[kind])).items.map(nameOf);
  return names
    .filter((name) => !existing.includes(name))
    .map((name) => ({ cause: `${kind} "${name}" does not exist`, kind: "note" }));
}
