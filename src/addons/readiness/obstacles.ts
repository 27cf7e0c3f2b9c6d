/** Finds what keeps an enabled built-in add-on from doing its job, as a client of the cluster sees it. */
import { httpPort, httpsPort, portsAnnotation } from "#addons/ingress/names.ts";
import { proxyErrors, proxyNode } from "#addons/ingress/plan/addresses.ts";
import { isPortOpen } from "#lib/host/port-check.ts";
import type { Client } from "#kube/client/types.ts";
import { compatibilityClasses } from "#kube/contracts/compatibility-classes.ts";
import { registryHost, registryPort } from "#kube/contracts/registry.ts";
import { abbreviateNames } from "#kube/contracts/resilience-report.ts";
import { fencingCondition } from "#kube/kinds/coordination/fencing.ts";
import { hostPorts } from "#kube/kinds/core/host-ports.ts";
import { isReadyTrivetNode } from "#ops/status/trivet-nodes.ts";
import type { Node, Pod } from "#kube/kinds/types/core-v1.d.ts";
import type { ListedAddon } from "#ops/admin-client/addons.ts";

export interface Obstacle {
  addon: string;
  cause: string;
  /** `starting` is a step of a normal start. A `warning` may be what the administrator wants. */
  kind: "starting" | "warning" | "fault";
}

interface Cluster {
  client: Client;
  /** The Ready nodes that run Trivet. The others catch up when they return. */
  nodes: Node[];
  isEnabled(addon: string): boolean;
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

/** Checks the add-ons in `names`. `addons` is the local node's list. */
export async function findObstacles(
  client: Client,
  addons: readonly ListedAddon[],
  names: readonly string[],
): Promise<Obstacle[]> {
  const { items } = await client.list<Node>({ group: "", version: "v1", plural: "nodes" });
  const cluster: Cluster = {
    client,
    nodes: items.filter(isReadyTrivetNode),
    isEnabled: (name) => addons.some((each) => each.name === name && each.enabled),
  };
  const obstacles: Obstacle[] = [];
  for (const { name, trouble } of addons.filter((each) => names.includes(each.name))) {
    const findings = trouble ? [fault(trouble)] : ((await checks.get(name)?.(cluster)) ?? []);
    obstacles.push(...findings.map((each) => ({ addon: name, ...each })));
  }
  return obstacles;
}

async function checkIngress({ client, nodes }: Cluster): Promise<Finding[]> {
  const { items: pods } = await client.list<Pod>(
    { group: "", version: "v1", plural: "pods" },
    { fieldSelector: "status.phase=Running" },
  );
  // A host port is redirected before it reaches the proxy, which therefore listens without an error.
  const intercepted = pods.flatMap(({ metadata, spec }) =>
    (spec === undefined || spec.hostNetwork ? [] : hostPorts({ spec }))
      .filter(
        ({ ip, protocol, port }) =>
          ip === "0.0.0.0" && protocol === "TCP" && [httpPort, httpsPort].includes(port),
      )
      .map(({ port }) =>
        fault(
          `node ${spec?.nodeName}: pod ${metadata.namespace}/${metadata.name} receives the traffic of port ${port}; remove its hostPort`,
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
  return nodes.flatMap((node) => {
    const condition = node.status?.conditions?.find(({ type }) => type === fencingCondition);
    if (condition === undefined) return waitingFor("the watchdog of", [nameOf(node)]);
    return condition.status === "True"
      ? []
      : fault(`node ${nameOf(node)} cannot be fenced: ${condition.message}`);
  });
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
    .map((name) => ({ cause: `${kind} "${name}" does not exist`, kind: "warning" }));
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
