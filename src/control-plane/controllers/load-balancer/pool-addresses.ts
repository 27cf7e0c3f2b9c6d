/**
 * Allocates one stable address per IP family from the pool to each LoadBalancer Service. This file does not decide
 * which node announces an address.
 */
import { canHoldAddress } from "#kube/contracts/load-balancing.ts";
import type { BalancerNode } from "#kube/contracts/load-balancing.ts";
import { addressesOf, formatRange, hostsOf, overlapOf, rangeContains } from "#kube/kinds/ip-ranges.ts";
import type { IpRange } from "#kube/kinds/ip-ranges.ts";
import { parseCidr, parseIp } from "#kube/kinds/ip.ts";
import {
  canonicalIp,
  commonPorts,
  familyOf,
  preferNodes,
  failedAllocation,
  validateRequestedIps,
} from "./request.ts";
import type { Allocation, Request } from "./request.ts";

export interface PoolAllocationContext {
  pool: readonly IpRange[];
  /** Each node's `offer` reports its subnets and the addresses that other hosts use. */
  nodes: readonly BalancerNode[];
  /** Addresses that must not be allocated, with a description of their owner. */
  reserved: ReadonlyMap<string, string>;
}

const foreignHost = "another host on the network";

/** `requests` must be sorted oldest first. */
export function allocatePoolAddresses(
  requests: readonly Request[],
  context: PoolAllocationContext,
): Map<Request, Allocation> {
  const pool = new Pool(context);
  const hasChanged = ({ ports, held }: Request) =>
    Number(commonPorts(ports, held.ports).length < ports.length);
  // If two Services can no longer share an address, the Service that changed loses it.
  for (const request of requests.toSorted((a, b) => hasChanged(a) - hasChanged(b)))
    pool.retainExisting(request);
  const explicitFirst = requests.toSorted(
    (a, b) => Math.sign(b.requestedIps.length) - Math.sign(a.requestedIps.length),
  );
  return new Map(explicitFirst.map((request) => [request, pool.allocate(request)]));
}

class Pool {
  readonly #ranges: readonly IpRange[];
  /** The parts of the pool that are on some node's subnet. */
  readonly #reachable: IpRange[];
  readonly #hasNodeReports: boolean;
  readonly #reserved: Map<string, string>;
  /** Addresses with an unconfirmed conflict. They are not newly allocated, but not yet revoked either. */
  readonly #suspectedConflicts = new Set<string>();
  readonly #users = new Map<string, Request[]>();
  readonly #assigned = new Map<Request, string[]>();

  constructor({ pool, nodes, reserved }: PoolAllocationContext) {
    const subnets = new Set(
      nodes.flatMap(({ offer, isExcluded }) => (isExcluded ? [] : (offer?.subnets ?? []))),
    );
    const links = [...subnets].flatMap((subnet) => parseCidr(subnet) ?? []).map(hostsOf);
    this.#ranges = pool;
    this.#reachable = pool.flatMap((range) => links.flatMap((link) => overlapOf(range, link) ?? []));
    this.#hasNodeReports = nodes.some(({ offer }) => offer !== undefined);
    this.#reserved = new Map(reserved);
    for (const address of new Set(nodes.flatMap(({ offer }) => offer?.foreignAddresses ?? []))) {
      if (isConfirmedConflict(address, nodes)) this.#reserved.set(address, foreignHost);
      else this.#suspectedConflicts.add(address);
    }
    for (const { name, addresses } of nodes)
      for (const each of addresses) this.#reserved.set(canonicalIp(each), `node ${name}`);
  }

  retainExisting(request: Request): void {
    if (request.held.reason !== "PoolAddress" || validateRequestedIps(request) !== undefined) return;
    for (const family of request.families) {
      const address = request.held.addresses.find(ofFamily(family));
      const requestedIp = request.requestedIps.find(ofFamily(family)) ?? address;
      if (
        address !== undefined &&
        address === requestedIp &&
        this.#checkAvailable(address, request) === undefined
      )
        this.#assign(address, request);
    }
  }

  allocate(request: Request): Allocation {
    const problem = validateRequestedIps(request);
    if (problem !== undefined) return failedAllocation("NoAddress", problem);
    const kept = this.#assigned.get(request) ?? [];
    if (kept.length === 0 && !this.#hasNodeReports)
      return failedAllocation("WaitingForNodes", "waiting for a node to report its subnets");
    const addresses: string[] = [];
    const failures: string[] = [];
    for (const family of request.families) {
      const requestedIp = request.requestedIps.find(ofFamily(family));
      const existing = kept.find(ofFamily(family));
      const conflict =
        existing === undefined && requestedIp !== undefined
          ? this.#checkRequestedIp(requestedIp, request)
          : undefined;
      if (conflict !== undefined)
        return failedAllocation("NoAddress", `the requested address ${requestedIp} ${conflict}`);
      const address = existing ?? requestedIp ?? this.#find(family, request);
      if (address === undefined) failures.push(this.#describeShortage(family));
      else addresses.push(address);
    }
    if (addresses.length === 0 || (failures.length > 0 && request.needsAllFamilies))
      return failedAllocation("NoAddress", failures.join(", and "));
    for (const address of addresses) if (!kept.includes(address)) this.#assign(address, request);
    const allocation: Allocation = { reason: "PoolAddress", addresses, ports: request.ports };
    const unreachable = this.#hasNodeReports
      ? addresses.find((each) => !isIn(this.#reachable, each))
      : undefined;
    return unreachable
      ? { ...allocation, problem: `no eligible node is on the subnet of ${unreachable}` }
      : allocation;
  }

  #assign(address: string, request: Request): void {
    this.#users.set(address, [...(this.#users.get(address) ?? []), request]);
    this.#assigned.set(request, [...(this.#assigned.get(request) ?? []), address]);
  }

  /** Returns an address that the Service can share, or else the first free address. */
  #find(family: 4 | 6, request: Request): string | undefined {
    const isUsable = (address: string) =>
      familyOf(address) === family && !this.#checkAvailable(address, request);
    const shared = request.sharingKey === undefined ? undefined : this.#users.keys().find(isUsable);
    if (shared !== undefined) return shared;
    for (const range of this.#reachable) {
      const free = range.family === family ? addressesOf(range).find(isUsable) : undefined;
      if (free !== undefined) return free;
    }
    return undefined;
  }

  #checkAvailable(address: string, { sharingKey: sharing, ports, held }: Request): string | undefined {
    if (!isIn(this.#ranges, address)) return `is not in the pool ${this.#ranges.map(formatRange).join(",")}`;
    if (this.#reserved.has(address)) return `belongs to ${this.#reserved.get(address)}`;
    if (this.#suspectedConflicts.has(address) && !held.addresses.includes(address))
      return `belongs to ${foreignHost}`;
    for (const user of this.#users.get(address) ?? []) {
      if (sharing === undefined || user.sharingKey !== sharing) return `belongs to Service ${user.key}`;
      const [port] = commonPorts(ports, user.ports);
      if (port !== undefined) return `is shared with Service ${user.key}, which already uses port ${port}`;
    }
    return undefined;
  }

  #checkRequestedIp(address: string, request: Request): string | undefined {
    return (
      this.#checkAvailable(address, request) ??
      (isIn(this.#reachable, address) ? undefined : "is not on any node's subnet")
    );
  }

  #describeShortage(family: 4 | 6): string {
    const has = (ranges: readonly IpRange[]) => ranges.some((range) => range.family === family);
    if (!has(this.#ranges)) return `the pool has no IPv${family} addresses`;
    return has(this.#reachable)
      ? `all IPv${family} addresses in the pool are in use`
      : `no node is on the same subnet as the pool's IPv${family} addresses`;
  }
}

/** Returns true if another host uses the address. Two nodes must agree, if the subnet has two ready nodes. */
function isConfirmedConflict(address: string, nodes: readonly BalancerNode[]): boolean {
  const onLink = nodes.filter((node) => canHoldAddress(node, address));
  const observers = preferNodes(onLink, ({ isReady }) => isReady);
  const reporters = observers.filter(({ offer }) => offer!.foreignAddresses.includes(address));
  return reporters.length > 0 && reporters.length >= Math.min(2, observers.length);
}

function ofFamily(family: 4 | 6): (address: string) => boolean {
  return (address) => familyOf(address) === family;
}

function isIn(ranges: readonly IpRange[], address: string): boolean {
  const ip = parseIp(address)!;
  return ranges.some((range) => rangeContains(range, ip));
}
