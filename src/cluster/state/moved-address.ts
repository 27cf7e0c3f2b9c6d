/** Chooses a node's new address when its host no longer has the current one. */
import type { NodeIdentity } from "./identity.ts";

/** An address of the machine that a node could use. */
export interface DeviceAddress {
  address: string;
  device: string;
  hasDefaultRoute: boolean;
  /** True for a /32 or /128, such as the virtual IP or a load balancer address. */
  isSingle: boolean;
  /** True for a device of containers, virtual machines or a VPN, which has an address even on an offline host. */
  isAuxiliary: boolean;
}

export type AddressChange = Pick<NodeIdentity, "address" | "previousDevice">;

/**
 * The address of a node that has never had a network. Loopback would not work, because pods must reach the node. The
 * IPv4 address is reserved for benchmarks (RFC 2544), and the IPv6 address follows the default Service CIDR.
 */
export const placeholderAddresses = { IPv4: "198.19.255.254", IPv6: "fd10:44::1" };

/**
 * Returns undefined if there is no suitable address. An address that the user set is never replaced, because it may not
 * be assigned to the host (NAT). `candidates` are in order of preference. `lost` is the old address as the running node
 * last saw it.
 */
export function nextAddress(
  { addressGiven, addressDevice }: Pick<NodeIdentity, "addressGiven" | "addressDevice">,
  candidates: readonly DeviceAddress[],
  lost?: DeviceAddress,
): string | undefined {
  if (addressGiven === true) return undefined;
  // While a link is down, the node must not move to a network that its peers are not on.
  const device = lost?.device ?? addressDevice ?? candidates.find(({ isAuxiliary }) => !isAuxiliary)?.device;
  const usable = candidates.filter((each) => each.device === device && !isLinkLocal(each.address));
  return (usable.find(({ isSingle }) => !isSingle) ?? (lost?.isSingle === false ? undefined : usable[0]))
    ?.address;
}

/** Chooses an address on another device for the only node of a cluster, which has no peers to lose. */
export function roamingAddress(
  { previousDevice }: Pick<NodeIdentity, "previousDevice">,
  candidates: readonly DeviceAddress[],
  lost?: DeviceAddress,
): AddressChange | undefined {
  const next = candidates.find((each) => each.device !== lost?.device && isOnNetwork(each));
  const origin = previousDevice ?? lost?.device;
  return next && { address: next.address, previousDevice: origin === next.device ? undefined : origin };
}

/** Returns true if the address shows that its device is connected to a network. */
export function isOnNetwork({ address, hasDefaultRoute, isSingle, isAuxiliary }: DeviceAddress): boolean {
  return !isAuxiliary && !isLinkLocal(address) && (hasDefaultRoute || !isSingle);
}

/** A DHCP client assigns a link-local address while it has no lease. */
export function isLinkLocal(address: string): boolean {
  return address.startsWith("169.254.");
}

export function isPlaceholder(address: string): boolean {
  return Object.values(placeholderAddresses).includes(address);
}
