/** Tests a cluster with real pods: a server and then a client on every node, and one pod with a volume. */
import { joinHostPort } from "#lib/base/host-port.ts";
import type { Client } from "#kube/client/types.ts";
import { defaultStorageClass } from "#kube/kinds/default-class.ts";
import { services, storageClasses } from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { failure } from "#ops/diagnostics/problem.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";
import { clientPod, serverPod, service, serviceName, volumePod } from "./manifests.ts";
import { networkChecks, networkResults } from "./network-results.ts";
import { resultOf, skipped } from "./result.ts";
import type { CheckResult } from "./result.ts";
import { TestNamespace } from "./test-namespace.ts";
import type { PodOutcome } from "./test-namespace.ts";

export interface WorkloadOptions {
  nodeNames: string[];
  clusterDomain: string;
  /** A known conflict between a host's routes and the cluster's ranges. */
  rangeConflict?: string | undefined;
  /** The limit for all pods together. */
  timeoutMs: number;
  signal: AbortSignal;
}

export const workloadChecks = ["pods", ...networkChecks, "volume"];
/** Each node tests the next nodes in a ring, which covers every pair of a small cluster. */
const peersMax = 4;

export async function checkWorkloads(client: Client, options: WorkloadOptions): Promise<CheckResult[]> {
  await using namespace = await TestNamespace.create(client, options.signal);
  await namespace.waitForServiceAccount(options.timeoutMs);
  return (
    await Promise.all([checkNetwork(namespace, options), checkVolume(client, namespace, options)])
  ).flat();
}

async function checkNetwork(
  namespace: TestNamespace,
  { nodeNames, clusterDomain, timeoutMs, rangeConflict }: WorkloadOptions,
): Promise<CheckResult[]> {
  const deadlineMs = performance.now() + timeoutMs;
  const ip = (await namespace.add(services, service)).spec.clusterIP!;
  const target = {
    name: `${serviceName}.${namespace.name}.svc.${clusterDomain}`,
    ip,
    url: `http://${joinHostPort(ip, 80)}/healthz`,
  };
  const started = await Promise.all(
    nodeNames.map((name) => namespace.run(serverPod(name), "Running", timeoutMs / 2)),
  );
  const servers = successful(started);
  const finished = await Promise.all(
    servers.map(({ spec }, index) => {
      const peers = [...servers.slice(index + 1), ...servers.slice(0, index)].slice(0, peersMax);
      const peerIps = peers.flatMap(({ status }) => status?.podIPs ?? []).map((each) => each.ip);
      return namespace.run(
        clientPod(spec!.nodeName!, target, peerIps),
        "Succeeded",
        deadlineMs - performance.now(),
      );
    }),
  );
  const problems = [...started, ...finished].flatMap(({ pod, error }): Problem[] =>
    error === undefined
      ? []
      : [
          failure(
            `A pod failed on node ${pod.spec?.nodeName}`,
            error,
            "If the error names runc or a CNI plugin, reinstall its package on that node. Otherwise check its log. On a slow node, raise --timeout.",
          ),
        ],
  );
  return [resultOf("pods", problems), ...networkResults(servers, successful(finished), rangeConflict)];
}

async function checkVolume(
  client: Client,
  namespace: TestNamespace,
  { nodeNames, timeoutMs }: WorkloadOptions,
): Promise<CheckResult> {
  const { items } = await client.list(storageClasses);
  // A class that retains its volumes would leave one behind.
  const classes = items.filter(({ reclaimPolicy }) => reclaimPolicy === "Delete");
  const chosen = classes.some(({ metadata }) => metadata.name === "local")
    ? "local"
    : defaultStorageClass(classes);
  if (chosen === undefined)
    return skipped("volume", "no local or default StorageClass has the reclaim policy Delete");
  const { error } = await namespace.run(volumePod(chosen, nodeNames), "Succeeded", timeoutMs);
  const nextStep = `If the pods check failed too, fix that first. Otherwise check the nodes' free disk space, and the provisioner of the class. On a slow node, raise --timeout.`;
  const problems =
    error === undefined ? [] : [failure("A pod failed to write to a new volume", error, nextStep)];
  return resultOf("volume", problems, `StorageClass ${chosen}`);
}

function successful(outcomes: readonly PodOutcome[]): Pod[] {
  return outcomes.filter(({ error }) => error === undefined).map(({ pod }) => pod);
}
