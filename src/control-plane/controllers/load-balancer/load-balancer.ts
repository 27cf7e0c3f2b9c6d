/**
 * Assigns addresses to LoadBalancer Services while the add-on is enabled. Addresses and ports are cluster-wide, so one
 * key covers all Services. The Service status is the only record of an allocation.
 */
import { errorMessage } from "#lib/base/errors.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { storedText } from "#kube/contracts/former-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { hostPorts } from "#kube/kinds/core/host-ports.ts";
import * as balancing from "#kube/contracts/load-balancing.ts";
import { parseRanges } from "#kube/kinds/ip-ranges.ts";
import type { IpRange } from "#kube/kinds/ip-ranges.ts";
import { matchesSelectorMap } from "#kube/kinds/label-selector.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { configMaps, endpointSlices, nodes, pods, services } from "#kube/kinds/resources.ts";
import type { EndpointSlice, Pod, Service } from "#kube/kinds/resources.ts";
import { isAddonEnabled } from "../addons.ts";
import { setCondition } from "../conditions.ts";
import type { Condition } from "../conditions.ts";
import { keyOf, on, record, splitKey, updateStatus } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal } from "../equality.ts";
import { selectedBy } from "../selector.ts";
import { serviceNameLabel } from "../services/slice-writes.ts";
import { allocateNodeAddresses } from "./node-addresses.ts";
import { allocatePoolAddresses } from "./pool-addresses.ts";
import { failedAllocation, requestOf } from "./request.ts";
import type { Allocation, Request } from "./request.ts";

const all = ["all"];

export const loadBalancerController: Controller = {
  name: "service-lb-controller",
  eventSource: "service-controller",
  triggers: [
    on(services, (service) =>
      ["LoadBalancer", "NodePort"].includes(service.spec.type ?? "") || hasBalancerCondition(service)
        ? all
        : [],
    ),
    on(nodes, () => all, balancing.balancerNodeChanged),
    on(configMaps, ({ metadata }) => (metadata.namespace === settingsNamespace ? all : [])),
    on(endpointSlices, (slice, view) => (isLocal(serviceOf(slice, view)) ? all : [])),
    on(pods, (pod) => (hostPortsOf(pod).length > 0 ? all : [])),
  ],
  writes: [services],
  cooldownMs: 100,
  plan,
};

function* plan(view: View, _key: string, nowMs: number): Plan {
  const isEnabled = isAddonEnabled(view, "loadbalancer");
  const allServices = view.list(services);
  const live = allServices.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  const managed = new Set(isEnabled ? live.filter(isManaged).toSorted(byAge) : []);
  const requests = new Map([...managed].map((service) => [service, requestOf(service)]));
  const others = allServices.filter((service) => !managed.has(service));
  const allocations = managed.size === 0 ? undefined : allocateAll(view, [...requests.values()], others);
  // A failed status write blocks only the Services that would receive the same address.
  const failures: unknown[] = [];
  const unreleased = new Set<string>();
  const losesAddress = (service: Service): boolean =>
    addressesIn(service).some((each) => !allocations?.get(requests.get(service)!)?.addresses.includes(each));
  const affected = [...others.filter(hasBalancerCondition), ...managed];
  for (const service of affected.toSorted((a, b) => Number(losesAddress(b)) - Number(losesAddress(a)))) {
    const allocation = allocations?.get(requests.get(service)!);
    if (allocation?.reason === "PoolAddress" && allocation.addresses.some((each) => unreleased.has(each)))
      continue;
    try {
      yield* allocation === undefined ? withdraw(service) : publish(service, allocation, nowMs);
    } catch (error) {
      failures.push(error);
      for (const address of addressesIn(service)) unreleased.add(address);
    }
  }
  if (failures.length > 0) throw failures[0];
}

function allocateAll(view: View, requests: Request[], others: Service[]): Map<Request, Allocation> {
  const balancerNodes = view
    .list(nodes)
    .map(balancing.toBalancerNode)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const settings = view.get(configMaps, settingsNamespace, settingsName)?.data ?? {};
  const poolText = storedText(settings, clusterSettings.loadBalancerPool.key);
  if (poolText === undefined)
    return allocateNodeAddresses(requests, {
      nodes: balancerNodes,
      servingNodes: ({ key }) => balancing.servingNodes(slicesOf(view, key)),
      hostPorts: hostPortLookup(view),
      nodePortOwner: nodePortLookup(view),
    });
  let pool: IpRange[];
  try {
    pool = parseRanges(poolText);
  } catch (error) {
    // A typo in the pool must not revoke existing addresses.
    const rejected = failedAllocation(
      "NoAddress",
      `failed to parse the address pool: ${errorMessage(error)}`,
    );
    return new Map(requests.map((each) => [each, each.held.reason === "PoolAddress" ? each.held : rejected]));
  }
  const reserved = new Map(
    others.flatMap((other) => addressesIn(other).map((address) => [address, `Service ${keyOf(other)}`])),
  ).set(valueIn(settings, clusterSettings.apiAddress) ?? "", "the API server");
  return allocatePoolAddresses(requests, { pool, nodes: balancerNodes, reserved });
}

function* publish(service: Service, { reason, problem, addresses, ports }: Allocation, nowMs: number): Plan {
  const portStatuses = ports.map((name) => ({ port: Number.parseInt(name), protocol: name.split("/")[1]! }));
  const ingress = addresses.map((ip) => ({ ip, ipMode: "VIP", ports: portStatuses }));
  const source = reason === "PoolAddress" ? "an address from the pool" : "node addresses";
  const condition = {
    type: balancing.balancerCondition,
    status: problem === undefined ? "True" : "False",
    reason,
    message: problem ?? `the Service uses ${source}`,
  };
  const conditions = setCondition<Condition>(service.status.conditions, condition, nowMs);
  const status = { loadBalancer: ingress.length === 0 ? {} : { ingress }, conditions } as Service["status"];
  if (equal(status, service.status)) return;
  yield* updateStatus(services, { ...service, status });
  if (problem === undefined) yield* record(service, "Normal", "EnsuredLoadBalancer", "Ensured load balancer");
  else if (reason !== "WaitingForNodes")
    yield* record(service, "Warning", "SyncLoadBalancerFailed", `Error syncing load balancer: ${problem}`);
}

function* withdraw(service: Service): Plan {
  const conditions = service.status.conditions!.filter(({ type }) => type !== balancing.balancerCondition);
  const status = { loadBalancer: {}, ...(conditions.length > 0 && { conditions }) };
  yield* updateStatus(services, { ...service, status });
  yield* record(service, "Normal", "DeletedLoadBalancer", "Deleted load balancer");
}

/** Returns false for a Service that another load balancer implementation has already given an address. */
function isManaged(service: Service): boolean {
  const { type, loadBalancerClass = balancing.balancerClass } = service.spec;
  if (type !== "LoadBalancer" || loadBalancerClass !== balancing.balancerClass) return false;
  return hasBalancerCondition(service) || (service.status.loadBalancer?.ingress ?? []).length === 0;
}

function hasBalancerCondition(service: Service): boolean {
  return balancing.balancerReasonOf(service) !== undefined;
}

function isLocal(service: Service | undefined): boolean {
  return service?.spec.type === "LoadBalancer" && service.spec.externalTrafficPolicy === "Local";
}

function byAge(a: Service, b: Service): number {
  const age = (service: Service) => `${service.metadata.creationTimestamp} ${keyOf(service)}`;
  return age(a) < age(b) ? -1 : 1;
}

function addressesIn({ status }: Service): string[] {
  return (status.loadBalancer?.ingress ?? []).flatMap(({ ip }) => ip ?? []);
}

function serviceOf({ metadata }: EndpointSlice, view: View): Service | undefined {
  return view.get(services, metadata.namespace, metadata.labels?.[serviceNameLabel] ?? "");
}

function slicesOf(view: View, key: string): EndpointSlice[] {
  const { namespace, name } = splitKey(key);
  return selectedBy(view, endpointSlices, namespace, { matchLabels: { [serviceNameLabel]: name } });
}

/** A Service port that is its own NodePort is no conflict, because both lead to the same endpoints. */
function nodePortLookup(view: View): (port: string, request: Request) => string | undefined {
  const owners = new Map<string, { key: string; isSamePort: boolean }>();
  for (const service of view.list(services)) {
    const key = keyOf(service);
    const { ports = [], healthCheckNodePort } = service.spec;
    for (const { port, nodePort, protocol = "TCP" } of ports)
      if (nodePort)
        owners.set(balancing.portName({ port: nodePort, protocol }), { key, isSamePort: port === nodePort });
    if (healthCheckNodePort)
      owners.set(balancing.portName({ port: healthCheckNodePort }), { key, isSamePort: false });
  }
  return (port, { key }) => {
    const owner = owners.get(port);
    return owner?.key === key && owner.isSamePort ? undefined : owner?.key;
  };
}

function hostPortLookup(view: View): (node: string, request: Request) => string[] {
  const withHostPorts = view.list(pods).filter((pod) => hostPortsOf(pod).length > 0);
  const byNode = Map.groupBy(withHostPorts, ({ spec }) => spec.nodeName);
  return (node, { key }) => {
    const { namespace, name } = splitKey(key);
    const { selector } = view.get(services, namespace, name)!.spec;
    return (byNode.get(node) ?? [])
      .filter(
        ({ metadata }) => metadata.namespace !== namespace || !matchesSelectorMap(selector, metadata.labels),
      )
      .flatMap(hostPortsOf);
  };
}

function hostPortsOf({ spec, status }: Pod): string[] {
  if (status.phase === "Succeeded" || status.phase === "Failed") return [];
  return hostPorts({ spec }).map(balancing.portName);
}
