/** Finds what keeps an enabled built-in add-on from doing its job, as a client of the cluster sees it. */
import { httpPort, httpsPort, portsAnnotation } from "#ingress/names.ts";
import { proxyErrors, proxyNode } from "#ingress/plan/addresses.ts";
import { isPortOpen } from "#lib/host/port-check.ts";
import type { Client } from "#kube/client/types.ts";
import { compatibilityClasses } from "#kube/contracts/compatibility-classes.ts";
import { registryHost, registryPort } from "#kube/contracts/registry.ts";
import { abbreviateNames } from "#kube/contracts/resilience-report.ts";
import { fencingNotReported, unfencedNodes } from "#kube/contracts/fencing.ts";
import { hostPorts } from "#kube/kinds/core/host-ports.ts";
import { isReadyTrivetNode } from "#ops/status/trivet-nodes.ts";
import type { Node, Pod } from "#kube/kinds/types/core-v1.d.ts";
import type { ListedAddon } from "#ops/admin-client/addons.ts";

export interface Obstacle {
  addon: string;
  cause: string;
  /** `starting` is a step of a normal start. A `note` may be what the administrator wants. */
  kind: "starting" | "note" | "fault";
}

interface Cluster {
  client: Client;
  /** The Ready nodes that run Trivet. The others catch up when they return. */
  nodes: Node[];
  isEnabled(addon: string): boolean;
  /** Returns the running pods that have a port of the ingress proxy as a host port. */
  podsOnProxyPorts(): Promise<Pod[]>;
}

type Finding = Omit<Obstacle, "addon">;

const classResources = {
  StorageClass: { group: "storage.k8s.io", version: "v1", plural: "storageclasses" },
  IngressClass: { group: "networking.k8s.io", version: "v1", plural: "ingressclasses" },
};

/** The other add-ons work as soon as they run on a control-plane node. */
const checks = new Map<string, (cluster: Cluster) => Finding[] | Promise<Finding[]>>([
  ["compatibility-classes", checkCompatibilityClasses],
  ["fencing", checkFencing],
  ["ingress", checkIngress],
  ["metrics", checkMetrics],
  ["registry", checkRegistry],
  ["replicated-storage", checkReplication],
  ["storage", (cluster) => checkClasses(cluster, "StorageClass", ["local"])],
]);

/** Returns a function that checks the enabled add-ons among `names`. Its argument is the local node's list. */
export function createObstacleFinder(
  client: Client,
  names: readonly string[],
): (addons: readonly ListedAddon[]) => Promise<Obstacle[]> {
  let pods: Pod[] | undefined;
  return async (addons) => {
    const { items } = await client.list<Node>({ group: "", version: "v1", plural: "nodes" });
    const cluster: Cluster = {
      client,
      nodes: items.filter(isReadyTrivetNode),
      isEnabled: (name) => addons.some((each) => each.name === name && each.enabled),
      podsOnProxyPorts: async () => (pods = await listPodsOnProxyPorts(client, pods)),
    };
    const obstacles: Obstacle[] = [];
    for (const { name, trouble } of addons.filter((each) => each.enabled && names.includes(each.name))) {
      const findings = trouble ? [fault(trouble)] : ((await checks.get(name)?.(cluster)) ?? []);
      obstacles.push(...findings.map((each) => ({ addon: name, ...each })));
    }
    return obstacles;
  };
}

/** A list of all pods is expensive, so later polls read only the `previous` result again. */
async function listPodsOnProxyPorts(client: Client, previous: readonly Pod[] | undefined): Promise<Pod[]> {
  const running = "status.phase=Running";
  const queries = previous?.map(({ metadata: { namespace = "", name } }) => ({
    namespace,
    fieldSelector: `${running},metadata.name=${name}`,
  })) ?? [{ fieldSelector: running }];
  const lists = await Promise.all(
    queries.map((query) => client.list<Pod>({ group: "", version: "v1", plural: "pods" }, query)),
  );
  return lists.flatMap(({ items }) => items).filter((pod) => interceptedPorts(pod).length > 0);
}

/** A host port is redirected before it reaches the proxy, which therefore listens without an error. */
function interceptedPorts({ spec }: Pod): number[] {
  return (spec === undefined || spec.hostNetwork ? [] : hostPorts({ spec }))
    .filter(({ ip, protocol }) => ip === "0.0.0.0" && protocol === "TCP")
    .map(({ port }) => port)
    .filter((port) => port === httpPort || port === httpsPort);
}

async function checkIngress(cluster: Cluster): Promise<Finding[]> {
  const { nodes } = cluster;
  const intercepted = (await cluster.podsOnProxyPorts()).flatMap((pod) =>
    interceptedPorts(pod).map((port) =>
      fault(
        `node ${pod.spec?.nodeName}: pod ${pod.metadata.namespace}/${pod.metadata.name} receives the traffic of port ${port}; remove its hostPort`,
      ),
    ),
  );
  const starting = nodes.filter(({ metadata }) => metadata.annotations?.[portsAnnotation] === undefined);
  const errors = proxyErrors(nodes.map(proxyNode)).map(fault);
  return [...intercepted, ...errors, ...waitingFor("the proxy on", starting.map(nameOf))];
}

async function checkMetrics({ client, nodes }: Cluster): Promise<Finding[]> {
  const { items } = await client.list({ group: "metrics.k8s.io", version: "v1beta1", plural: "nodes" });
  const measured = new Set(items.map(nameOf));
  return waitingFor(
    "a response from the kubelet port of",
    nodes.map(nameOf).filter((name) => !measured.has(name)),
  );
}

async function checkRegistry(): Promise<Finding[]> {
  return (await isPortOpen("127.0.0.1", registryPort)) ? [] : waitingFor("the server at", [registryHost]);
}

function checkFencing({ nodes }: Cluster): Finding[] {
  return unfencedNodes(nodes).flatMap(({ node, reason, message }) =>
    reason === fencingNotReported
      ? waitingFor("the watchdog of", [node])
      : fault(`node ${node} cannot be fenced: ${message}`),
  );
}

async function checkReplication(cluster: Cluster): Promise<Finding[]> {
  return [...checkFencing(cluster), ...(await checkClasses(cluster, "StorageClass", ["replicated"]))];
}

async function checkCompatibilityClasses(cluster: Cluster): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const kind of ["StorageClass", "IngressClass"] as const) {
    const { servedBy, names } = compatibilityClasses[kind];
    if (cluster.isEnabled(servedBy)) findings.push(...(await checkClasses(cluster, kind, names)));
  }
  return findings;
}

/** The leader creates a class a moment after its add-on is enabled, unless an administrator has deleted it. */
async function checkClasses(
  { client }: Cluster,
  kind: keyof typeof classResources,
  names: readonly string[],
): Promise<Finding[]> {
  const existing = (await client.list(classResources[kind])).items.map(nameOf);
  return names
    .filter((name) => !existing.includes(name))
    .map((name) => ({ cause: `${kind} "${name}" does not exist`, kind: "note" }));
}

function waitingFor(what: string, names: readonly string[]): Finding[] {
  return names.length === 0
    ? []
    : [{ cause: `waiting for ${what} ${abbreviateNames(names)}`, kind: "starting" }];
}

function fault(cause: string): Finding {
  return { cause, kind: "fault" };
}

function nameOf({ metadata }: Pick<Node, "metadata">): string {
  return metadata.name ?? "";
}
