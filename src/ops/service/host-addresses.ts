/** Lists the host's addresses, and chooses a default address for a node. */
import { existsSync, readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { isLinkLocal, placeholderAddresses } from "#cluster/state/moved-address.ts";
import type { DeviceAddress } from "#cluster/state/moved-address.ts";
import { type IpFamily, familyOf } from "#kube/kinds/ip-families.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { tunnel } from "#network/wireguard/tunnel.ts";

/** IFA_F_TEMPORARY, IFA_F_DADFAILED, IFA_F_DEPRECATED and IFA_F_TENTATIVE */
const unstableFlags = 0x01 | 0x08 | 0x20 | 0x40;
const auxiliaryDevices =
  /^(lo|br-[\da-f]{12}|(vir|lx[cd]|incus|mpqemu)br|podman|vboxnet|vmnet|flannel|cilium|vxlan|kube-|tun|tailscale|wg|zt)/;

/** Prefers IPv4, with IPv6 as the other address. Falls back to placeholders on a host without a network. */
export function defaultAddresses(): { address: string; otherAddress?: string } {
  const [address, otherAddress] = [defaultAddress("IPv4"), defaultAddress("IPv6")].filter(
    (each) => each !== undefined,
  );
  if (address === undefined)
    return { address: placeholderAddresses.IPv4, otherAddress: placeholderAddresses.IPv6 };
  return { address, ...(otherAddress === undefined ? {} : { otherAddress }) };
}

/** Prefers the interface that has the address `sameDeviceAs`, then one with a default route, and then any other. */
export function defaultAddress(family: IpFamily, sameDeviceAs?: string): string | undefined {
  return deviceAddresses(family, sameDeviceAs).find(
    ({ address, isAuxiliary }) => !isAuxiliary && !isLinkLocal(address),
  )?.address;
}

/** Returns the addresses that a node could use, in the order in which `defaultAddress` prefers them. */
export function deviceAddresses(family: IpFamily, sameDeviceAs?: string): DeviceAddress[] {
  const devices = networkInterfaces();
  const preferred = Object.keys(devices).filter((name) =>
    devices[name]!.some(({ address }) => address === sameDeviceAs),
  );
  const isStable = family === "IPv4" ? () => true : stableIPv6Filter();
  const routed = defaultRouteDevices(family);
  return [...new Set([...preferred, ...routed, ...Object.keys(devices)])]
    .filter((name) => !/^(veth|trivet|docker|cni)/.test(name))
    .flatMap((device) =>
      (devices[device] ?? [])
        .filter(({ address, internal }) => familyOf(address) === family && !internal && isStable(address))
        .map(({ address, cidr }) => ({
          address,
          device,
          hasDefaultRoute: routed.includes(device),
          isSingle: cidr?.endsWith(family === "IPv4" ? "/32" : "/128") === true,
          isAuxiliary:
            auxiliaryDevices.test(device) && !routed.includes(device) && !preferred.includes(device),
        })),
    );
}

/** Returns all current addresses of the host. */
export function hostAddresses(): string[] {
  // These devices keep the node's address even after the host has lost it.
  const {
    [tunnel.device]: _tunnel,
    [overlay.retainedAddressDevice]: _retained,
    ...devices
  } = networkInterfaces();
  return Object.values(devices).flatMap((each) => (each ?? []).map(({ address }) => address));
}

/** Selects routes by their mask or prefix length. */
function defaultRouteDevices(family: IpFamily): string[] {
  return family === "IPv4"
    ? readProcNetTable("route").flatMap((row) => (row[7] === "00000000" ? row[0]! : []))
    : readProcNetTable("ipv6_route").flatMap((row) => (row[1] === "00" ? row.at(-1)! : []));
}

/** Returns a filter that excludes link-local addresses and the temporary addresses of IPv6 privacy extensions. */
function stableIPv6Filter(): (address: string) => boolean {
  const stable = readProcNetTable("if_inet6")
    .filter(([, , , scope, flags]) => scope === "00" && (Number(`0x${flags}`) & unstableFlags) === 0)
    .map(([digits]) => BigInt(`0x${digits}`));
  return (address) => stable.includes(parseIp(address)!.value);
}

function readProcNetTable(table: string): string[][] {
  const path = `/proc/net/${table}`;
  const text = existsSync(path) ? readFileSync(path, "utf8") : "";
  return text.split("\n").map((line) => line.trim().split(/\s+/));
}
