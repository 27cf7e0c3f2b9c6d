/** Decides what is observed on both clusters. A probe has no side effects, and means the same on either. Does no I/O. */
import { familyOf } from "#kube/kinds/ip-families.ts";
import type { Node, Service } from "#kube/kinds/types/core-v1.d.ts";
import type { PolicyRule } from "#kube/kinds/types/rbac-v1.d.ts";
import { containersOf, Inventory, nameOf, templateOf } from "#migration/plan/inventory.ts";
import type { MigrationPlan } from "#migration/plan/plan.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import type { Probe } from "./observation.ts";
import { routesOf } from "./routes.ts";

export const webPorts = { "http:": 80, "https:": 443 };
/** These reveal rights that no role of the source grants. */
const broadPermissions = [
  { verb: "*", group: "*", resource: "*" },
  { verb: "list", group: "", resource: "secrets" },
];

export function planProbes(
  snapshot: ClusterSnapshot,
  plan: MigrationPlan,
  { isSameMachine, checksRoutes }: { isSameMachine: boolean; checksRoutes: boolean },
): Probe[] {
  const [source, copied] = [
    new Inventory(snapshot.objects),
    new Inventory(plan.copies.map(({ past }) => past)),
  ];
  const routes = routesOf(copied.objects);
  const ofNodes = source.list<Node>("Node").flatMap(({ status }) => status?.addresses ?? []);
  const nodePlaces = ofNodes.flatMap(({ type, address }) =>
    type === "InternalIP" ? familyOf(address) : type === "ExternalIP" && isSameMachine ? address : [],
  );
  const ownAddresses = (service: Service): string[] =>
    balancerAddresses(service).filter((each) => !ofNodes.some(({ address }) => address === each));
  const servesWeb = (service: Service): boolean =>
    tcpPorts(service).some(({ port }) => port === 80 || port === 443);
  const webPlaces = [
    ...nodePlaces,
    ...source.list<Service>("Service").filter(servesWeb).flatMap(ownAddresses),
  ];
  const ports = (places: readonly string[], numbers: readonly number[]): Probe[] =>
    places.flatMap((each) => numbers.map((port) => ({ kind: "port", place: each, port })));
  const probes: Probe[] = [
    ...ports([...nodePlaces, "loopback"], nodePorts(copied)),
    ...ports([...webPlaces, "loopback"], routes.length > 0 ? Object.values(webPorts) : []),
    ...copied.list<Service>("Service").flatMap((each) =>
      ports(
        ownAddresses(each),
        tcpPorts(each).map(({ port }) => port),
      ),
    ),
    ...(checksRoutes ? webPlaces : []).flatMap((each) =>
      routes.flatMap(({ host, path }): Probe[] => [
        ...Object.keys(webPorts).map((scheme): Probe => ({
          kind: "route",
          place: each,
          url: `${scheme}//${host}${path}`,
        })),
        { kind: "certificate", place: each, host },
      ]),
    ),
    ...[
      ...copied.list("Service").map((each) => `${nameOf(each)}.${each.metadata.namespace}.svc.cluster.local`),
      ...source.list("Node").map(nameOf),
      ...routes.flatMap(({ host, isLiteral }) => (isLiteral ? host : [])),
    ].map((name): Probe => ({ kind: "name", name })),
    ...permissionProbes(source, copied),
  ];
  return [...new Map(probes.map((probe) => [JSON.stringify(probe), probe])).values()];
}

export function portOf(probe: Extract<Probe, { place: string }>): number {
  if (probe.kind === "port") return probe.port;
  return webPorts[probe.kind === "route" && probe.url.startsWith("http:") ? "http:" : "https:"];
}

export function balancerAddresses({ status }: Service): string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => ip ?? []);
}

function tcpPorts({ spec }: Service): { port: number; nodePort?: number }[] {
  return (spec?.ports ?? []).filter(({ protocol = "TCP" }) => protocol === "TCP");
}

/** Returns the ports that either cluster may open on a node. */
function nodePorts(copied: Inventory): number[] {
  const ofServices = copied
    .list<Service>("Service")
    .flatMap((service) =>
      tcpPorts(service).flatMap(({ port, nodePort }) => [
        nodePort,
        service.spec?.type === "LoadBalancer" ? port : undefined,
      ]),
    );
  const ofPods = copied.objects
    .flatMap((each) => containersOf(templateOf(each)?.spec))
    .flatMap(({ ports = [] }) =>
      ports.map(({ protocol = "TCP", hostPort }) => (protocol === "TCP" ? hostPort : undefined)),
    );
  return [...ofServices, ...ofPods].flatMap((port) => port || []);
}

/** Samples each rule that is bound to an account. A binding that is left behind counts too, because its loss matters. */
function permissionProbes(source: Inventory, copied: Inventory): Probe[] {
  const ofWorkloads = copied.objects.flatMap((object) => {
    const { spec } = templateOf(object) ?? {};
    const { namespace = "" } = object.metadata;
    const account = spec && source.tokenAccountOf(namespace, spec);
    return account === undefined
      ? []
      : broadPermissions.map((each): Probe => ({ kind: "permission", namespace, account, permission: each }));
  });
  const ofBindings = source.bindings().flatMap((binding) => {
    const { metadata, subjects = [] } = binding;
    const samples = ((source.roleOf(binding)?.["rules"] ?? []) as PolicyRule[]).flatMap(
      ({ verbs: [verb], apiGroups: [group] = [], resources: [resource] = [], resourceNames: [name] = [] }) =>
        verb && resource ? { verb, group: group ?? "", resource, namespace: metadata.namespace, name } : [],
    );
    return subjects.flatMap(({ kind, namespace = metadata.namespace ?? "", name: account }) =>
      copied.get(kind, namespace, account)
        ? samples.map((each): Probe => ({ kind: "permission", namespace, account, permission: each }))
        : [],
    );
  });
  return [...ofWorkloads, ...ofBindings];
}
