/**
 * Keeps the EndpointSlices of each Service with a selector equal to its pods. A plan describes the pods as endpoints,
 * adds hints, places the endpoints in slices, and writes the slices that differ. Each IP family is planned on its own.
 */
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import { endpointSlices, nodes, pods, services } from "#kube/kinds/resources.ts";
import type { EndpointSlice, Node, Pod, Service } from "#kube/kinds/resources.ts";
import type { Endpoint } from "#kube/kinds/types/discovery-v1.d.ts";
import { annotated } from "../annotations.ts";
import { keyOf, on, record, self, splitKey } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal, omitEmpty } from "../equality.ts";
import { controllerReference, isControlledBy } from "../owner.ts";
import { isPodReady } from "../pod.ts";
import { isNamespaceTerminating } from "../workloads/pod-control.ts";
import { ChangeClock, triggerTimeAnnotation } from "./change-clock.ts";
import {
  endpointsCooldownMs,
  familiesOf,
  groupByPorts,
  inheritedLabels,
  isBackedByPods,
  podAddress,
  podBudget,
  selectedPods,
  servicesOfPod,
  servingPods,
} from "./endpoint-addresses.ts";
import { placeEndpoints } from "./slice-placement.ts";
import {
  layoutOf,
  managedLabels,
  managedSlices,
  onManagedSlices,
  perform,
  slicePorts,
  sliceWrites,
} from "./slice-writes.ts";
import type { Draft, MetadataRules, SliceWrite } from "./slice-writes.ts";
import { balanceZones, isAutoMode, localHints, trafficSource, zoneOf } from "./topology-hints.ts";

const manager = "endpointslice-controller.k8s.io";

interface Memory {
  clock: ChangeClock;
  /** "KEY FAMILY" for each family that had hints of Auto mode. A slice does not tell which mode its hints are from. */
  balanced: Set<string>;
}

export function endpointSliceController(): Controller {
  const memory: Memory = { clock: new ChangeClock(), balanced: new Set() };
  return {
    name: "endpointslice-controller",
    eventSource: "endpoint-slice-controller",
    triggers: [
      on(services, self),
      on(pods, servicesOfPod),
      onManagedSlices(manager),
      on(nodes, servicesOfNode, (node, old) => old === undefined || zoneOf(node) !== zoneOf(old)),
      on(
        nodes,
        (_, view) => view.list(services).filter(isAutoMode).map(keyOf),
        (node, old) => !equal(trafficSource(node), trafficSource(old)),
      ),
    ],
    writes: [endpointSlices],
    concurrency: 5,
    cooldownMs: endpointsCooldownMs,
    batchesUnderLoad: true,
    plan: (view, key) => planService(view, key, memory),
  };
}

function* servicesOfNode({ metadata }: Node, view: View): Iterable<string> {
  for (const pod of view.byIndex(pods, "node", metadata.name)) yield* servicesOfPod(pod, view);
}

function* planService(view: View, key: string, { clock, balanced }: Memory): Plan {
  const { namespace, name } = splitKey(key);
  const service = view.get(services, namespace, name);
  if (service === undefined) {
    // The garbage collector deletes the slices.
    clock.forget(key);
    for (const family of ["IPv4", "IPv6"]) balanced.delete(`${key} ${family}`);
    return;
  }
  if (!isBackedByPods(service)) return;
  const selected = selectedPods(view, service);
  const rules = metadataRules(service, clock.observe(service, selected));
  const { members = [], nodeless = [] } = Object.groupBy(servingPods(service, selected), ({ spec }) =>
    service.spec.publishNotReadyAddresses || view.get(nodes, undefined, spec.nodeName ?? "")
      ? "members"
      : "nodeless",
  );
  const managed = managedSlices(view, manager, key);
  const families = familiesOf(service).map((family) => ({
    family,
    stored: managed.filter((slice) => slice.addressType === family && isControlledBy(slice, service)),
    endpoints: endpointsOf(view, service, members, family),
  }));
  const foreign = managed.filter((slice) => !families.some(({ stored }) => stored.includes(slice)));
  const groups = groupByPorts(service, members);

  const budget = podBudget(service);
  if (selected.length > budget)
    yield* record(
      service,
      "Warning",
      "TooManyEndpoints",
      `A Service with this many ports is limited to ${budget} endpoints`,
    );
  const batches: SliceWrite[][] = [];
  for (const { family: addressType, stored, endpoints } of families) {
    yield* addHints(view, service, { addressType, stored, endpoints: [...endpoints.values()] }, balanced);
    const byLayout = Map.groupBy(stored, layoutOf);
    const drafts: Draft[] = groups.flatMap((group) => {
      const content = group.pods.flatMap((pod) => endpoints.get(pod) ?? []);
      const draft = { addressType, ports: slicePorts(group.ports), endpoints: content };
      return placeEndpoints(draft, byLayout.get(layoutOf(draft)) ?? [], rules);
    });
    // An empty slice tells clients that the Service has no endpoints, and not that they are yet to be written.
    if (drafts.length === 0) drafts.push({ addressType, ports: [], endpoints: [] });
    batches.push(sliceWrites(drafts, stored, rules));
  }
  const skipped = nodeless.map(
    ({ metadata, spec }) =>
      `skipping Pod ${metadata.name} for Service ${key}: Node ${spec.nodeName ?? ""} Not Found`,
  );
  yield* writeAndReport(service, [...batches, sliceWrites([], foreign, rules)], skipped);
}

function metadataRules(service: Service, triggerTime: string | undefined): MetadataRules {
  const { namespace, name } = service.metadata;
  const labels = { ...inheritedLabels(service), ...managedLabels(manager, name) };
  const annotations = { [triggerTimeAnnotation]: triggerTime };
  const ownerReferences = [controllerReference(services, service)];
  return {
    owner: service,
    created: annotated({ generateName: `${name}-`, namespace, labels, ownerReferences }, annotations),
    updated: ({ metadata }) => annotated({ ...metadata, labels }, annotations),
    isCurrent: ({ metadata }) => equal(metadata.labels, labels),
  };
}

function endpointsOf(
  view: View,
  service: Service,
  members: readonly Pod[],
  family: string,
): Map<Pod, Endpoint> {
  const endpoints = new Map<Pod, Endpoint>();
  for (const pod of members) {
    const address = podAddress(service, pod, family);
    if (address === undefined) continue;
    const { ip, hostname, targetRef, nodeName } = address;
    const serving = isPodReady(pod);
    const terminating = pod.metadata.deletionTimestamp !== undefined;
    const ready = service.spec.publishNotReadyAddresses === true || (serving && !terminating);
    const zone = zoneOf(view.get(nodes, undefined, nodeName ?? ""));
    endpoints.set(pod, {
      addresses: [ip],
      conditions: { ready, serving, terminating },
      ...omitEmpty({ hostname, targetRef, nodeName, zone }),
    });
  }
  return endpoints;
}

/** Sets the hints of one family's new endpoints, and reports the state of Auto mode. */
function* addHints(
  view: View,
  service: Service,
  { addressType, stored, endpoints }: { addressType: string; stored: EndpointSlice[]; endpoints: Endpoint[] },
  balanced: Set<string>,
): Plan {
  const report = (type: "Normal" | "Warning", state: string, text: string): Plan =>
    record(service, type, `TopologyAwareHints${state}`, `${text}, addressType: ${addressType}`);
  const id = `${keyOf(service)} ${addressType}`;
  const wasBalanced = balanced.delete(id);
  const ready = endpoints.filter(({ conditions }) => conditions?.ready);
  if (!isAutoMode(service)) {
    for (const endpoint of ready) {
      const hints = localHints(service, endpoint);
      if (hints !== undefined) endpoint.hints = hints;
    }
    if (wasBalanced) yield* report("Warning", "Disabled", "Topology Aware Hints has been disabled");
    return;
  }
  const zones = balanceZones(ready, view.list(nodes));
  if ("problem" in zones) return yield* report("Warning", "Disabled", zones.problem);
  for (const [index, name] of zones.entries()) ready[index]!.hints = { forZones: [{ name }] };
  balanced.add(id);
  if (!stored.some((slice) => slice.endpoints?.some(({ hints }) => hints !== undefined)))
    yield* report("Normal", "Enabled", "Topology Aware Hints has been enabled");
}

/** A failed write ends only its own batch. One event reports the failures together with the `skipped` pods. */
function* writeAndReport(
  service: Service,
  batches: readonly SliceWrite[][],
  skipped: readonly string[],
): Plan {
  const key = keyOf(service);
  const problems = [...skipped];
  const errors: unknown[] = [];
  for (const batch of batches) {
    for (const write of batch) {
      try {
        yield* perform(write);
      } catch (error) {
        errors.push(error);
        const action = write.verb === "create" ? "create" : `${write.verb} ${write.slice.metadata.name}`;
        if (!hasReason(error, "Conflict") && !isNamespaceTerminating(error))
          problems.push(`failed to ${action} EndpointSlice for Service ${key}: ${errorMessage(error)}`);
        break;
      }
    }
  }
  if (problems.length > 0) {
    const detail = problems.length === 1 ? problems[0] : `[${problems.join(", ")}]`;
    yield* record(
      service,
      "Warning",
      "FailedToUpdateEndpointSlices",
      `Error updating Endpoint Slices for Service ${key}: ${detail}`,
    );
  }
  if (errors.length > 0) throw errors[0];
}
