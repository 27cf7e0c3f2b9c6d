/**
 * Keeps a node's address usable on a host that has lost it. The address is assigned to a device that is connected to
 * nothing, so certificates, endpoints and host-network pods remain valid. Only the host and its pods can reach it.
 */
import { existsSync } from "node:fs";

import { familyOf, singleHostCidr } from "#kube/kinds/ip-families.ts";
import { hideHostScopeFromArp, setDeviceIPv6 } from "#network/kernel/sysctls.ts";
import { batch, hostRunner } from "#network/kernel/tools.ts";
import { overlay } from "./compile-overlay.ts";

const device = overlay.retainedAddressDevice;

export async function retainAddress(address: string): Promise<void> {
  const isIPv6 = familyOf(address) === "IPv6";
  // Another machine may own the address on the next network. Unlike NDP, ARP responds for all devices of a host.
  if (!isIPv6) hideHostScopeFromArp(true);
  // A bridge without ports needs no kernel module beyond those of the pod network.
  if (!hasRetainingDevice()) await hostRunner("ip", ["link", "add", "name", device, "type", "bridge"]);
  setDeviceIPv6(device, isIPv6);
  await batch(hostRunner, "ip", [
    `link set dev ${device} up`,
    `addr replace ${singleHostCidr(address)} dev ${device} ${isIPv6 ? "nodad" : "scope host"}`,
  ]);
}

/** Does nothing if no address is retained. */
export async function releaseAddress(): Promise<void> {
  if (hasRetainingDevice()) await hostRunner("ip", ["link", "del", "dev", device]);
  hideHostScopeFromArp(false);
}

export function hasRetainingDevice(): boolean {
  return existsSync(`/proc/sys/net/ipv4/conf/${device}`);
}
