/**
 * Tracks the cluster's devices and their allocations, updated incrementally from watch events. A reserved device counts
 * as allocated before the claim's status shows it.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { classResourcePrefix, poolKey } from "#kube/kinds/resource/claim-consumers.ts";
import { selectsDevice } from "#kube/kinds/resource/taint-selector.ts";
import type {
  AllocationResult,
  DeviceRequestAllocationResult,
  DeviceTaint,
} from "#kube/kinds/types/resource-v1.d.ts";
import type { DeviceClass, DeviceTaintRule, ResourceSlice } from "#kube/kinds/resources.ts";
import type { ResourceClaim } from "#kube/kinds/resource/types.ts";
import { deviceId, buildPool, reachesNode } from "./pool.ts";
import type { DeviceOffer, Pool } from "./pool.ts";
import { SelectorCache } from "./selectors.ts";

/** The devices that one node can reach. */
export interface ReachableDevices {
  offers: readonly DeviceOffer[];
  /** The incomplete or invalid pools that would otherwise offer devices to the node. */
  unusablePools: readonly Pool[];
}

const noUses: readonly DeviceRequestAllocationResult[] = [];

export class Inventory {
  readonly selectors = new SelectorCache();
  readonly #classes = new Map<string, DeviceClass>();
  /** Keyed by pool key, then by slice name. */
  readonly #slices = new Map<string, Map<string, ResourceSlice>>();
  /** A cache. A pool is dropped when one of its slices changes. */
  readonly #pools = new Map<string, Pool>();
  /** Keyed by node name, or by "" for pools that are not tied to one node. Reset when a slice changes. */
  #poolsByNode: Map<string, Pool[]> | undefined;
  #reachable = new WeakMap<KubeObject, ReachableDevices>();
  readonly #rules = new Map<string, DeviceTaintRule>();
  /** A cache, which is reset when a rule changes. */
  #taints = new WeakMap<DeviceOffer, DeviceTaint[]>();
  /** Both maps are keyed by claim UID. */
  readonly #stored = new Map<string, AllocationResult>();
  readonly #reserved = new Map<string, AllocationResult>();
  /** Keyed by device ID. */
  readonly #uses = new Map<string, DeviceRequestAllocationResult[]>();

  onClass(deviceClass: DeviceClass | undefined, old: DeviceClass | undefined): void {
    if (old !== undefined) this.#classes.delete(old.metadata.name);
    if (deviceClass !== undefined) this.#classes.set(deviceClass.metadata.name, deviceClass);
  }

  onSlice(slice: ResourceSlice | undefined, old: ResourceSlice | undefined): void {
    for (const each of [old, slice]) {
      if (each === undefined) continue;
      const key = poolKey(each.spec.driver, each.spec.pool.name);
      const slices = this.#slices.get(key) ?? new Map<string, ResourceSlice>();
      if (each === slice) slices.set(each.metadata.name, each);
      else slices.delete(each.metadata.name);
      if (slices.size > 0) this.#slices.set(key, slices);
      else this.#slices.delete(key);
      this.#pools.delete(key);
    }
    this.#poolsByNode = undefined;
    this.#reachable = new WeakMap();
  }

  onRule(rule: DeviceTaintRule | undefined, old: DeviceTaintRule | undefined): void {
    if (old !== undefined) this.#rules.delete(old.metadata.name);
    if (rule !== undefined) this.#rules.set(rule.metadata.name, rule);
    this.#taints = new WeakMap();
  }

  onClaim(claim: ResourceClaim | undefined, old: ResourceClaim | undefined): void {
    if (old !== undefined) this.#setAllocation(this.#stored, old.metadata.uid!, undefined);
    if (claim !== undefined) this.#setAllocation(this.#stored, claim.metadata.uid!, claim.status.allocation);
  }

  /** Reserves the devices. Call `release` once the claim's status shows the allocation, or never will. */
  reserve(uid: string, allocation: AllocationResult): void {
    this.#setAllocation(this.#reserved, uid, allocation);
  }

  release(uid: string): void {
    this.#setAllocation(this.#reserved, uid, undefined);
  }

  isReserved(uid: string): boolean {
    return this.#reserved.has(uid);
  }

  get hasClasses(): boolean {
    return this.#classes.size > 0;
  }

  deviceClass(name: string): DeviceClass | undefined {
    return this.#classes.get(name);
  }

  /** Returns the DeviceClass that backs an extended resource. The newest class wins, and ties are broken by name. */
  classOfResource(resource: string): DeviceClass | undefined {
    if (resource.startsWith(classResourcePrefix))
      return this.#classes.get(resource.slice(classResourcePrefix.length));
    const createdMs = ({ metadata }: DeviceClass) => Date.parse(metadata.creationTimestamp ?? "");
    return [...this.#classes.values()]
      .filter(({ spec }) => spec.extendedResourceName === resource)
      .sort((a, b) => createdMs(b) - createdMs(a) || (a.metadata.name < b.metadata.name ? -1 : 1))[0];
  }

  /** Returns the device's allocations. Admin access is excluded, because it does not consume the device. */
  usesOf({ id }: DeviceOffer): readonly DeviceRequestAllocationResult[] {
    return this.#uses.get(id) ?? noUses;
  }

  /** Returns the taints that a request must tolerate, from the device's slice and from DeviceTaintRules. */
  taintsOf(offer: DeviceOffer): readonly DeviceTaint[] {
    return this.#taints.getOrInsertComputed(offer, () => {
      const rules = this.#rules.values().filter((rule) => selectsDevice(rule, offer.reference));
      return [...(offer.device.taints ?? []), ...rules.map(({ spec }) => spec.taint)].filter(
        ({ effect }) => effect === "NoSchedule" || effect === "NoExecute",
      );
    });
  }

  /** Devices are ordered by pool name. Pools with binding conditions come last. */
  reachableFrom(node: KubeObject): ReachableDevices {
    let reachable = this.#reachable.get(node);
    if (reachable !== undefined) return reachable;
    const byNode = (this.#poolsByNode ??= this.#indexPoolsByNode());
    const pools = [...new Set([node.metadata.name!, ""].flatMap((name) => byNode.get(name) ?? []))]
      .filter(({ nodeSelections: reaches }) => reaches.some((each) => reachesNode(each, node)))
      .sort((a, b) => Number(a.needsBinding) - Number(b.needsBinding) || (a.key < b.key ? -1 : 1));
    reachable = {
      offers: pools.flatMap(({ problem: flaw, offers }) =>
        flaw ? [] : offers.filter(({ nodeSelection: reach }) => reachesNode(reach, node)),
      ),
      unusablePools: pools.filter(({ problem: flaw }) => flaw),
    };
    this.#reachable.set(node, reachable);
    return reachable;
  }

  #indexPoolsByNode(): Map<string, Pool[]> {
    const byNode = new Map<string, Pool[]>();
    for (const [key, slices] of this.#slices) {
      const pool = this.#pools.getOrInsertComputed(key, () => buildPool(key, [...slices.values()]));
      for (const name of new Set(pool.nodeSelections.map(({ nodeName = "" }) => nodeName)))
        if (byNode.has(name)) byNode.get(name)!.push(pool);
        else byNode.set(name, [pool]);
    }
    return byNode;
  }

  /**
   * Updates the device index. A claim counts once: by its stored allocation if it has one, or else by its reservation.
   */
  #setAllocation(
    allocations: Map<string, AllocationResult>,
    uid: string,
    allocation: AllocationResult | undefined,
  ): void {
    const counted = () =>
      (this.#stored.get(uid) ?? this.#reserved.get(uid))?.devices.results?.filter(
        (each) => !each.adminAccess,
      ) ?? [];
    for (const use of counted()) {
      const all = this.#uses.get(deviceId(use))!;
      const others = all.toSpliced(all.indexOf(use), 1);
      if (others.length > 0) this.#uses.set(deviceId(use), others);
      else this.#uses.delete(deviceId(use));
    }
    if (allocation === undefined) allocations.delete(uid);
    else allocations.set(uid, allocation);
    for (const use of counted())
      this.#uses.set(deviceId(use), [...(this.#uses.get(deviceId(use)) ?? []), use]);
  }
}
