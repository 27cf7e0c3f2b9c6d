/**
 * Finds devices for a pod's requests on one node by backtracking. Requests, subrequests and devices are tried in order,
 * and the first solution wins, as it does upstream. The search is bounded by a number of steps, not by time.
 */
import { getOwn } from "#lib/base/json.ts";
import { tolerates } from "#kube/kinds/core/node-selector.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import { maxDevicesPerClaim } from "#kube/kinds/resource/claim-spec.ts";
import type { DeviceAttribute, DeviceConstraint } from "#kube/kinds/types/resource-v1.d.ts";
import type { Inventory, ReachableDevices } from "./inventory.ts";
import type { DeviceOffer } from "./pool.ts";
import { hasCapacityFor, sumIsWithin, findQualifiedName, consumedCapacityOf } from "./consumed-capacity.ts";
import type { ConsumedCapacity } from "./consumed-capacity.ts";
import { claimKey } from "./tasks.ts";
import type { RequestOption, AllocationTask } from "./tasks.ts";

export interface DevicePick {
  option: RequestOption;
  offer: DeviceOffer;
  /** Set only for a device that allows multiple allocations. */
  consumed: ConsumedCapacity | undefined;
}

/** A claim or DeviceClass is invalid. The scheduler does not try other nodes. */
export class AllocationError extends Error {
  override name = "AllocationError";
}

/** The remaining steps. Trying a device costs one step, and so does each unit of a selector's CEL cost. */
export interface Budget {
  steps: number;
}

const outOfSteps = Symbol("out of steps");

/** Returns the chosen devices in task order, or the reason that allocation failed. Throws AllocationError. */
export function searchDevices(
  tasks: readonly AllocationTask[],
  reachable: ReachableDevices,
  inventory: Inventory,
  budget: Budget,
): DevicePick[] | string {
  try {
    const picks = new Search(tasks, reachable, inventory, budget).run();
    if (picks !== undefined) return picks;
  } catch (error) {
    if (error === outOfSteps) return "timed out trying to allocate devices";
    throw error;
  }
  return reachable.unusablePools.some(({ problem: flaw }) => flaw === "invalid")
    ? "invalid resource pools were encountered"
    : "cannot allocate all claims";
}

class Search {
  readonly #tasks: readonly AllocationTask[];
  readonly #reachable: ReachableDevices;
  readonly #inventory: Inventory;
  readonly #budget: Budget;
  readonly #picks: DevicePick[] = [];
  readonly #candidates = new Map<RequestOption, readonly DeviceOffer[]>();

  constructor(
    tasks: readonly AllocationTask[],
    reachable: ReachableDevices,
    inventory: Inventory,
    budget: Budget,
  ) {
    this.#tasks = tasks;
    this.#reachable = reachable;
    this.#inventory = inventory;
    this.#budget = budget;
  }

  run(): DevicePick[] | undefined {
    const minCounts = new Map<AllocationTask["claim"], number>();
    let total = 0;
    for (const { claim, options } of this.#tasks) {
      const earlier = minCounts.get(claim) ?? 0;
      const count = Math.min(...options.map((each) => this.#countOf(each)));
      if (earlier + count > maxDevicesPerClaim)
        throw new AllocationError(
          `claim ${claimKey(claim)}, request ${options[0]?.request}: adding ${count} devices exceeds the claim limit of ${maxDevicesPerClaim}, with ${earlier} already accounted for`,
        );
      minCounts.set(claim, earlier + count);
      total += count;
    }
    return !this.#hasFewerThan(total) && this.#solve(0) ? this.#picks : undefined;
  }

  /** Detects an obvious shortage, to avoid trying every permutation of similar requests. */
  #hasFewerThan(count: number): boolean {
    if (this.#tasks.length < 2 || this.#tasks.some(({ options }) => options[0]?.spec.adminAccess))
      return false;
    const free = this.#reachable.offers.filter((each) => !this.#isAllocated(each));
    return free.length < count && !free.some(({ device }) => device.allowMultipleAllocations);
  }

  #solve(taskIndex: number): boolean {
    const task = this.#tasks[taskIndex];
    if (task === undefined) return true;
    const remaining =
      maxDevicesPerClaim - this.#picks.filter(({ option }) => option.claim === task.claim).length;
    return task.options.some((option) => {
      const count = this.#countOf(option);
      return count > 0 && count <= remaining && this.#choose(taskIndex, option, 0, count);
    });
  }

  /** Chooses the devices of one request in ascending order only, because a permutation is the same solution. */
  #choose(taskIndex: number, option: RequestOption, first: number, count: number): boolean {
    if (count === 0) return this.#solve(taskIndex + 1);
    const offers = this.#candidatesOf(option);
    for (let index = first; index + count <= offers.length; index++) {
      const pick = this.#tryDevice(option, offers[index]!);
      if (pick === undefined) continue;
      this.#picks.push(pick);
      if (this.#choose(taskIndex, option, index + 1, count - 1)) return true;
      this.#picks.pop();
    }
    return false;
  }

  #countOf(option: RequestOption): number {
    return option.spec.allocationMode === "All"
      ? this.#candidatesOf(option).length
      : Number(option.spec.count ?? 1);
  }

  #candidatesOf(option: RequestOption): readonly DeviceOffer[] {
    if (option.spec.count === 1) return this.#reachable.offers;
    return this.#candidates.getOrInsertComputed(option, () => this.#filterOffers(option));
  }

  /** Devices whose selector throws are kept: the error is reported only if the search reaches that device. */
  #filterOffers(option: RequestOption): DeviceOffer[] {
    const { offers, unusablePools: flawed } = this.#reachable;
    if (option.spec.allocationMode !== "All")
      return offers.filter(
        (each) => this.#isAvailable(option, each) && this.#evaluateSelectors(option, each) !== false,
      );
    if (flawed[0] !== undefined)
      throw new AllocationError(
        `${describeRequest(option)}: asks for all devices, but resource pool ${flawed[0].key} is currently ${flawed[0].problem}`,
      );
    return offers.filter((each) => this.#selects(option, each));
  }

  #tryDevice(option: RequestOption, offer: DeviceOffer): DevicePick | undefined {
    this.#spend(1);
    if (!this.#isAvailable(option, offer)) return undefined;
    const isShared = offer.device.allowMultipleAllocations === true;
    const isAdmin = option.spec.adminAccess === true;
    const earlierPicks = this.#picks.filter((each) => each.offer === offer);
    if (
      isAdmin
        ? earlierPicks.some((each) => each.option.claim === option.claim)
        : !isShared && earlierPicks.length > 0
    )
      return undefined;
    if (!this.#selects(option, offer) || !this.#satisfiesConstraints(option, offer)) return undefined;
    const portions = isShared ? consumedCapacityOf(offer, option.spec) : undefined;
    if (isAdmin) return { option, offer, consumed: portions };
    const uses = this.#inventory.usesOf(offer);
    this.#spend(uses.length);
    const shares = [
      portions,
      ...earlierPicks.map((each) => each.consumed),
      ...uses.map((each) => each.consumedCapacity),
    ];
    return (!isShared || hasCapacityFor(offer, shares)) && this.#hasCounters(offer)
      ? { option, offer, consumed: portions }
      : undefined;
  }

  /** Applies the checks that do not depend on the search's other choices. */
  #isAvailable({ spec: wish }: RequestOption, offer: DeviceOffer): boolean {
    if (wish.adminAccess !== true && this.#isAllocated(offer)) return false;
    return this.#inventory.taintsOf(offer).every((each) => tolerates(wish.tolerations, each));
  }

  /** Checks `shareID`, because a driver can change `allowMultipleAllocations` while the device is in use. */
  #isAllocated(offer: DeviceOffer): boolean {
    const uses = this.#inventory.usesOf(offer);
    return offer.device.allowMultipleAllocations
      ? uses.some((each) => each.shareID === undefined)
      : uses.length > 0;
  }

  #selects(option: RequestOption, offer: DeviceOffer): boolean {
    const selection = this.#evaluateSelectors(option, offer);
    if (typeof selection === "string") throw new AllocationError(selection);
    return selection;
  }

  #evaluateSelectors({ selectors: tests, spec: wish }: RequestOption, offer: DeviceOffer): boolean | string {
    for (const { test, origin } of tests) {
      const matches = test(offer, this.#spend);
      if (matches !== true) return matches !== false && selectorFailure(origin, offer, matches);
    }
    return (
      (wish.capacity === undefined && !offer.device.allowMultipleAllocations) ||
      consumedCapacityOf(offer, wish) !== undefined
    );
  }

  #satisfiesConstraints(option: RequestOption, offer: DeviceOffer): boolean {
    const isSatisfied = option.constraints.every((constraint) => {
      const value = attributeOf(constraint, offer);
      const others = this.#picks.filter((each) => each.option.constraints.includes(constraint));
      this.#spend(others.length);
      const isSame = (other: DevicePick) => deepEqual(attributeOf(constraint, other.offer), value);
      return (
        value !== undefined &&
        (constraint.matchAttribute === undefined ? !others.some(isSame) : others.every(isSame))
      );
    });
    if (isSatisfied || option.spec.allocationMode !== "All") return isSatisfied;
    throw new AllocationError(
      `${describeRequest(option)}: cannot add device ${offer.id} because a claim constraint would not be satisfied`,
    );
  }

  /** A device consumes its counters once, regardless of how many allocations share it. */
  #hasCounters(offer: DeviceOffer): boolean {
    const { pool, device } = offer;
    if (device.consumesCounters === undefined) return true;
    this.#spend(pool.offers.length);
    const picked = new Set(
      this.#picks.filter(({ option }) => !option.spec.adminAccess).map((each) => each.offer),
    );
    const consumed = pool.offers
      .filter((each) => each === offer || picked.has(each) || this.#inventory.usesOf(each).length > 0)
      .flatMap((each) => each.device.consumesCounters ?? []);
    return device.consumesCounters.every(({ counterSet, counters = {} }) => {
      const inSet = consumed.filter((each) => each.counterSet === counterSet);
      return Object.keys(counters).every((name) =>
        sumIsWithin(
          inSet.map((each) => getOwn(each.counters ?? {}, name)?.value),
          pool.counterSets.get(counterSet)![name]!.value,
        ),
      );
    });
  }

  readonly #spend = (steps: number): void => {
    this.#budget.steps -= steps;
    if (this.#budget.steps < 0) throw outOfSteps;
  };
}

function attributeOf(
  { matchAttribute, distinctAttribute }: DeviceConstraint,
  offer: DeviceOffer,
): DeviceAttribute | undefined {
  const { attributes = {} } = offer.device;
  const name = findQualifiedName(attributes, matchAttribute ?? distinctAttribute ?? "", offer);
  return name === undefined ? undefined : attributes[name];
}

function describeRequest({ claim, name }: RequestOption): string {
  return `claim ${claimKey(claim)}, request ${name.split("/").at(-1)}`;
}

function selectorFailure(origin: string, { id }: DeviceOffer, cause: string): string {
  return `${origin} on device ${id}: CEL runtime error: ${cause}`;
}
