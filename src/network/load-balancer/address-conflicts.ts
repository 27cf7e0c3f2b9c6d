/**
 * Checks with ARP or NDP whether an address that the built-in load balancer would announce is already in use: by a host
 * outside the cluster, or by this host for another purpose.
 */
import type { Clock } from "#lib/base/ports.ts";
import type { BalancerNode } from "#kube/contracts/load-balancing.ts";
import { isFloating, readAddresses, readLinks } from "./link/devices.ts";
import { Neighbours } from "./link/neighbours.ts";
import type { AddressOwner } from "./link/packets.ts";

/** Probes this host's links. For an address of this host, `mac` is a description instead of a MAC address. */
export async function findAddressOwners(addresses: readonly string[], clock: Clock): Promise<AddressOwner[]> {
  if (addresses.length === 0) return [];
  const assigned = readAddresses();
  const own = assigned.filter((each) => addresses.includes(each.address) && !isFloating(each));
  using neighbours = new Neighbours(clock);
  const others = await neighbours.probe(
    readLinks(assigned),
    addresses.filter((address) => !own.some((each) => each.address === address)),
  );
  return [...own.map(({ address }) => ({ address, mac: "this host" })), ...others];
}

export class AddressConflicts {
  readonly #clock: Clock;
  readonly #onChange: (found?: AddressOwner) => void;
  readonly #addresses = new Set<string>();

  constructor(clock: Clock, onChange: (found?: AddressOwner) => void) {
    this.#clock = clock;
    this.#onChange = onChange;
  }

  has(address: string): boolean {
    return this.#addresses.has(address);
  }

  /** Returns the conflicting addresses, sorted. */
  list(): string[] {
    return [...this.#addresses].sort();
  }

  /**
   * Probes the addresses, and replaces their previous results. Replies from the MACs that nodes publish (`offer`) are
   * ignored.
   */
  async probe(addresses: readonly string[], nodes: readonly BalancerNode[]): Promise<void> {
    const nodeMacs = new Set(nodes.flatMap(({ offer }) => offer?.macs ?? []));
    const found = (await findAddressOwners(addresses, this.#clock)).filter(({ mac }) => !nodeMacs.has(mac));
    for (const address of addresses) {
      const owner = found.find((each) => each.address === address);
      if ((owner !== undefined) === this.has(address)) continue;
      if (owner === undefined) this.#addresses.delete(address);
      else this.#addresses.add(address);
      this.#onChange(owner);
    }
  }
}
