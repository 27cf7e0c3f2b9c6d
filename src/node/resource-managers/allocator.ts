/** Allocates devices, CPUs and memory to the containers of a new pod. Either all allocations succeed or none does. */
import { errorMessage } from "#lib/base/errors.ts";
import type { PodObject } from "#kube/kinds/core/pod-columns.ts";
import { hasPodLevelResources, qosClassOf } from "#kube/kinds/core/pod-requests.ts";
import { isHugePages } from "#kube/kinds/core/resource-names.ts";
import { quantityMilliValue } from "#kube/kinds/quantity.ts";
import { chooseCpus, cpuHints } from "./plan/cpus.ts";
import { chooseDevices, deviceHints, isOnNumaNodes, narrowDevices } from "./plan/devices.ts";
import { align } from "./plan/hints.ts";
import { AdmissionError, containersOf, limitsOf, peakOf, unitUsage } from "./plan/allocation.ts";
import type { ContainerAllocation, DeviceGrant, ResourceAmounts } from "./plan/allocation.ts";
import { chooseMemory, memoryHints } from "./plan/memory.ts";
import type { MemoryUse } from "./plan/memory.ts";
import type { Policies } from "./plan/policies.ts";
import type { Mask, Topology } from "./plan/topology.ts";
import type { PluginResources } from "./plugin-resources.ts";

export interface Inventory {
  topology: Topology;
  policies: Policies;
  resources: Pick<PluginResources, "isOffered" | "devicesOf" | "pluginOf">;
  bootId: string;
}

export interface ContainerRequest {
  container: string;
  isPassing: boolean;
  /** Whole CPUs for "cpu", bytes for memory and huge pages, and a count for devices. */
  request: ResourceAmounts;
}

/** Returns each container's requests for the resources that these managers control. */
export function containerRequestsOf(
  { spec, status }: PodObject,
  { policies, resources }: Inventory,
): ContainerRequest[] {
  const isPinned = qosClassOf({ spec, status }) === "Guaranteed" && !hasPodLevelResources(spec);
  const claimBacked = (status?.extendedResourceClaimStatus?.requestMappings ?? []).map(
    (each) => each.resourceName,
  );
  return containersOf(spec).map(({ container, isPassing: isInit }) => {
    const isWhole = quantityMilliValue(container.resources?.limits?.["cpu"] ?? 0) % 1000 === 0;
    const request = limitsOf(container, (name) => {
      if (name === "cpu") return isPinned && isWhole && policies.cpu !== undefined;
      if (isMemory(name)) return isPinned && policies.memory !== undefined;
      return resources.isOffered(name) && !claimBacked.includes(name);
    });
    return { container: container.name, isPassing: isInit, request };
  });
}

/** `others` holds the allocations of the other pods. Rejects with an AdmissionError or the underlying error. */
export async function allocate(
  requests: readonly ContainerRequest[],
  others: MemoryUse["others"],
  inventory: Inventory,
): Promise<ContainerAllocation[]> {
  const { topology, policies } = inventory;
  const own: ContainerAllocation[] = [];
  const use = { others, own };
  const podMask = policies.alignment?.isPodScope
    ? alignRequest(podRequestOf(requests), use, inventory)
    : undefined;
  for (const { container, isPassing: isInit, request } of requests) {
    const mask = podMask ?? alignRequest(request, use, inventory);
    const allocation: ContainerAllocation = { container, isPassing: isInit, cpus: [], devices: {} };
    const { count, bytes, devices } = splitRequest(request);
    // Call plugins last, because Allocate may have side effects even if the pod is then rejected.
    if (policies.cpu && count > 0)
      allocation.cpus = chooseCpus(topology, policies.cpu, cpuUse(use), count, mask);
    if (policies.memory && bytes.size > 0)
      allocation.memory = chooseMemory(topology, policies.memory, use, bytes, mask);
    for (const [name, size] of devices)
      allocation.devices[name] = await grantDevices(name, size, mask, use, inventory);
    own.push(allocation);
  }
  return own;
}

function alignRequest(
  request: ResourceAmounts,
  use: MemoryUse,
  { topology, policies, resources }: Inventory,
): Mask | undefined {
  if (!policies.alignment) return undefined;
  const { count, bytes, devices } = splitRequest(request);
  const { mask, isAdmitted } = align(topology, policies.alignment, [
    policies.cpu && count > 0 ? cpuHints(topology, policies.cpu, cpuUse(use), count) : undefined,
    policies.memory && bytes.size > 0 ? memoryHints(topology, policies.memory, use, bytes) : undefined,
    ...devices.map(([name, size]) =>
      deviceHints(topology, resources.devicesOf(name), deviceUse(use, name), size),
    ),
  ]);
  if (!isAdmitted)
    throw new AdmissionError("TopologyAffinityError", "Resources cannot be allocated with Topology locality");
  return mask;
}

async function grantDevices(
  name: string,
  size: number,
  mask: Mask | undefined,
  use: MemoryUse,
  inventory: Inventory,
): Promise<DeviceGrant> {
  const { topology, resources, bootId } = inventory;
  const choice = narrowDevices(name, resources.devicesOf(name), deviceUse(use, name), size, (each) =>
    isOnNumaNodes(topology, mask, each),
  );
  const plugin = resources.pluginOf(name)!;
  const preferred = await plugin.prefer(choice, size).catch((cause: unknown) => {
    throw new Error(`device plugin GetPreferredAllocation rpc failed with err: ${errorMessage(cause)}`, {
      cause,
    });
  });
  const ids = chooseDevices(choice, size, preferred);
  return { ids, access: await plugin.allocate(ids), bootId };
}

function podRequestOf(requests: readonly ContainerRequest[]): ResourceAmounts {
  const peak = (name: string) =>
    peakOf(
      requests.map(({ isPassing: isInit, request }) => ({
        isPassing: isInit,
        amount: request.get(name) ?? 0,
      })),
    );
  return new Map(requests.flatMap(({ request }) => [...request.keys()]).map((name) => [name, peak(name)]));
}

function splitRequest(request: ResourceAmounts): {
  count: number;
  bytes: ResourceAmounts;
  devices: [string, number][];
} {
  return {
    count: request.get("cpu") ?? 0,
    bytes: new Map(request.entries().filter(([name]) => isMemory(name))),
    devices: [...request].filter(([name]) => name !== "cpu" && !isMemory(name)),
  };
}

function isMemory(resource: string): boolean {
  return resource === "memory" || isHugePages(resource);
}

function cpuUse({ others, own }: MemoryUse) {
  return unitUsage(others, own, ({ cpus }) => cpus);
}

function deviceUse({ others, own }: MemoryUse, name: string) {
  return unitUsage(others, own, ({ devices }) => devices[name]?.ids ?? []);
}
