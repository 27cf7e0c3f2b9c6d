/**
 * Configures the pod network's bridge, VXLAN device and routes to match the desired state from compile-overlay.ts.
 * Every function is idempotent.
 */
import { splitCidrs, familyOf, singleHostCidr, filterByFamily } from "#kube/kinds/ip-families.ts";
import { formatCidr, parseCidr } from "#kube/kinds/ip.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { ipv6MtuMin, overlay, overlayCommands, vxlanOverheadBytes } from "./compile-overlay.ts";
import type { Overlay, OverlayState } from "./compile-overlay.ts";
import { addressBytes } from "#network/kernel/addresses.ts";
import { attribute, attributesOf, netlinkRequest } from "#network/kernel/netlink.ts";
import { KernelSocket } from "#network/kernel/socket.ts";
import { disableChecksumOffload, hasChecksumOffload } from "#network/kernel/offload.ts";
import { setDeviceIPv6 } from "#network/kernel/sysctls.ts";
import {
  batch,
  familyFlags,
  forwardingSchema,
  linkSchema,
  list,
  neighbourSchema,
  routeSchema,
} from "#network/kernel/tools.ts";
import type { Schema } from "#lib/base/validate.ts";

export interface ServiceAddresses {
  serviceCidr: string;
  /** The Service IPs that this node serves directly. */
  ownServiceIPs: readonly string[];
}

/** Identifies the routes of additional ServiceCIDRs, and gives precedence to the host's own route for the same CIDR. */
const rangeMetric = 4043;

/** RTM_GETLINK and the size of its struct ifinfomsg. The attributes are from linux/if_link.h. */
const getLink = { type: 18, headerBytes: 16 };
const linkAttributes = { name: 3, info: 18 };
const infoAttributes = { kind: 1, data: 2 };
const vxlanAttributes = { id: 1, local: 4, port: 15, local6: 17 };

/** Returns the MTU of the device that has the node's address, or `mtuMax` if that is lower, minus the VXLAN overhead. */
export async function podMtu(run: Runner, nodeIP: string, mtuMax = 65_535): Promise<number> {
  const links = await list(run, "ip addr show", linkSchema);
  // There may be several, because the WireGuard device also has the node's address.
  const devices = links.filter((link) => link.addr_info.some((address) => address.local === nodeIP));
  if (devices.length === 0) throw new Error(`no network device has this node's address ${nodeIP}`);
  return Math.min(...devices.map(({ mtu }) => mtu), mtuMax) - vxlanOverheadBytes[familyOf(nodeIP)];
}

/**
 * Reconciles the pod bridge: the gateway addresses, the Service IPs that the node serves directly, and the route by
 * which host processes reach Services. Returns true if it created the bridge.
 */
export async function reconcileBridge(
  run: Runner,
  desired: Overlay,
  mtu: number,
  services: ServiceAddresses,
): Promise<boolean> {
  const { bridge } = overlay;
  if (hasIPv6(desired) && mtu < ipv6MtuMin)
    throw new Error(
      `IPv6 requires a pod MTU of at least ${ipv6MtuMin}, but only ${mtu} is available: raise the mtu setting, or the MTU of the device with address ${desired.nodeIP}`,
    );
  const links = await listLinks(run);
  const lines: string[] = [];
  const missing = !links.some(({ ifname }) => ifname === bridge);
  if (missing) {
    // Set a fixed MAC address. Otherwise it would change as pods are added and removed.
    await run("ip", ["link", "add", "name", bridge, "address", desired.gatewayMac, "type", "bridge"]);
  }
  // An IPv4-only cluster has no IPv6 rules, so pods could bypass all rules through the node's link-local address.
  setDeviceIPv6(bridge, hasIPv6(desired));
  const desiredAddresses = [
    ...desired.blocks.map(({ gatewayIP, prefixLength }) => `${gatewayIP}/${prefixLength}`),
    ...services.ownServiceIPs.map(singleHostCidr),
  ];
  const actualAddresses = links.find(({ ifname }) => ifname === bridge)?.addresses ?? [];
  // The bridge plugin fails for every pod unless the gateway is the bridge's first IPv4 address.
  const isGatewayFirst =
    filterByFamily("IPv4", actualAddresses)[0] === filterByFamily("IPv4", desiredAddresses)[0];
  const kept = isGatewayFirst ? actualAddresses.filter((address) => desiredAddresses.includes(address)) : [];
  for (const address of actualAddresses.toReversed())
    if (!kept.includes(address)) lines.push(`addr del ${address} dev ${bridge}`);
  // NetworkPolicies must see bridged IPv6 traffic in every cluster, regardless of the host's setting for other bridges.
  lines.push(`link set dev ${bridge} mtu ${mtu} up type bridge nf_call_ip6tables 1`);
  for (const address of desiredAddresses)
    if (!kept.includes(address)) lines.push(addAddress(address, bridge));
  await batch(run, "ip", lines);
  await reconcileBridgeRoutes(run, desired, services);
  return missing;
}

/** Returns pods' devices to the bridge, with the settings that the bridge plugin gave them. */
export function attachPorts(run: Runner, ports: readonly string[]): Promise<void> {
  const lines = ports.flatMap((port) => [
    `link set dev ${port} master ${overlay.bridge}`,
    `link set dev ${port} type bridge_slave hairpin on`,
  ]);
  return batch(run, "ip", lines);
}

/** Reconciles the routes by which host processes reach Services in additional ServiceCIDRs. */
export async function reconcileRangeRoutes(
  run: Runner,
  desired: Overlay,
  ranges: readonly string[],
): Promise<void> {
  const routeSelector = `dev ${overlay.bridge} metric ${rangeMetric}`;
  const routes = await listPerFamily(run, desired, `route show dev ${overlay.bridge}`, routeSchema);
  const lines = [
    ...routes
      .filter(({ dst, metric }) => metric === rangeMetric && !ranges.includes(dst))
      .map(({ dst }) => `route del ${dst} ${routeSelector}`),
    ...ranges
      .flatMap((range) => routeToBridge(range, desired))
      .map((line) => `${line} metric ${rangeMetric}`),
  ];
  await batch(run, "ip", lines);
}

/** Reconciles the VXLAN device and its entries for the peers. */
export async function reconcileVxlan(run: Runner, desired: Overlay, mtu: number): Promise<void> {
  const { device, vni, port } = overlay;
  const existing = (await listLinks(run)).find(({ ifname }) => ifname === device);
  const isUpToDate = existing !== undefined && existing.mac === desired.mac && isVxlanFrom(desired.nodeIP);
  if (existing !== undefined && !isUpToDate) await run("ip", ["link", "del", "dev", device]);
  if (!isUpToDate) {
    const vxlan = ["type", "vxlan", "id", vni, "local", desired.nodeIP, "dstport", port, "nolearning"].map(
      String,
    );
    await run("ip", ["link", "add", "name", device, "address", desired.mac, ...vxlan]);
  }
  // Some drivers, notably vmxnet3, corrupt checksums inside a tunnel, so that pings work but TCP and UDP do not. The
  // sender cannot detect this, so offload is always disabled.
  if (hasChecksumOffload(device)) disableChecksumOffload(device);
  if (hasIPv6(desired)) setDeviceIPv6(device, true);
  const actualAddresses = isUpToDate ? existing.addresses : [];
  const desiredAddresses = desired.blocks.map(({ tunnelIP }) => singleHostCidr(tunnelIP));
  const lines = [
    `link set dev ${device} mtu ${mtu} up`,
    ...actualAddresses
      .filter((each) => !desiredAddresses.includes(each))
      .map((each) => `addr del ${each} dev ${device}`),
    ...desiredAddresses
      .filter((each) => !actualAddresses.includes(each))
      .map((each) => addAddress(each, device)),
  ];
  await batch(run, "ip", lines);

  const commands = overlayCommands(desired, await readOverlayState(run, desired));
  await batch(run, "bridge", commands.bridge);
  await batch(run, "ip", commands.ip);
}

/** Deletes the devices and thereby their routes. Pods lose their network. */
export async function removeLinks(run: Runner): Promise<void> {
  for (const { ifname } of await listLinks(run)) {
    if (ifname === overlay.device || ifname === overlay.bridge)
      await run("ip", ["link", "del", "dev", ifname]);
  }
}

/** Routes are appended, because `replace` would delete a route that the host has for the same CIDR. */
async function reconcileBridgeRoutes(
  run: Runner,
  desired: Overlay,
  services: ServiceAddresses,
): Promise<void> {
  const { bridge } = overlay;
  const routes = await listPerFamily(run, desired, `route show dev ${bridge}`, routeSchema);
  const lines: string[] = [];
  for (const { podCIDR, gatewayIP } of desired.blocks) {
    // The kernel adds this route with the gateway address, but does not restore it.
    const attributes = familyOf(podCIDR) === "IPv4" ? `src ${gatewayIP}` : "metric 256";
    if (!routes.some(({ dst }) => dst === podCIDR))
      lines.push(`route append ${podCIDR} dev ${bridge} proto kernel ${attributes}`);
    // The route's source is the gateway, to which pods on any node can reply through the overlay.
    for (const text of filterByFamily(familyOf(podCIDR), splitCidrs(services.serviceCidr))) {
      const range = formatCidr(parseCidr(text)!);
      const existing = routes.filter(({ dst }) => dst === range);
      if (existing.some(({ prefsrc }) => prefsrc === gatewayIP)) continue;
      lines.push(...existing.map(() => `route del ${range} dev ${bridge}`));
      lines.push(`route append ${range} dev ${bridge} src ${gatewayIP}`);
    }
  }
  await batch(run, "ip", lines);
}

function hasIPv6({ blocks }: Overlay): boolean {
  return blocks.some(({ podCIDR }) => familyOf(podCIDR) === "IPv6");
}

/** Skips duplicate address detection: the address is unique, and a tentative IPv6 address cannot be bound. */
function addAddress(address: string, device: string): string {
  return `addr replace ${address} dev ${device}${familyOf(address) === "IPv6" ? " nodad" : ""}`;
}

function routeToBridge(range: string, { blocks }: Overlay): string[] {
  const gateways = filterByFamily(
    familyOf(range),
    blocks.map(({ gatewayIP }) => gatewayIP),
  );
  return gateways.map((source) => `route replace ${range} dev ${overlay.bridge} src ${source}`);
}

async function listLinks(run: Runner) {
  const links = await list(run, "ip addr show", linkSchema);
  return links.map((link) => ({
    ifname: link.ifname,
    mac: link.address,
    addresses: link.addr_info
      .filter(({ family, scope }) => family === "inet" || scope === "global")
      .map(({ local, prefixlen }) => `${local}/${prefixlen}`),
  }));
}

/**
 * Reports whether the existing tunnel device has the overlay's settings. It asks the kernel, because Ubuntu 24.04's
 * `ip -details` crashes or prints invalid JSON for any VXLAN device on Linux 6.14 and later.
 */
function isVxlanFrom(nodeIP: string): boolean {
  using socket = new KernelSocket("route");
  const attributes = [attribute(linkAttributes.name, Buffer.from(`${overlay.device}\0`))];
  const header = Buffer.alloc(getLink.headerBytes);
  const [link] = netlinkRequest(socket, { type: getLink.type, header, attributes });
  const info = attributesOf(link?.attributes.get(linkAttributes.info) ?? Buffer.alloc(0));
  if (info.get(infoAttributes.kind)?.toString() !== "vxlan\0") return false;
  const vxlan = attributesOf(info.get(infoAttributes.data)!);
  const local = vxlan.get(vxlanAttributes.local) ?? vxlan.get(vxlanAttributes.local6);
  return (
    local?.equals(addressBytes(nodeIP)) === true &&
    vxlan.get(vxlanAttributes.id)?.readUInt32LE() === overlay.vni &&
    vxlan.get(vxlanAttributes.port)?.readUInt16BE() === overlay.port
  );
}

async function readOverlayState(run: Runner, desired: Overlay): Promise<OverlayState> {
  const { device } = overlay;
  const [routes, neighbours, forwarding] = await Promise.all([
    listPerFamily(run, desired, `route show dev ${device}`, routeSchema),
    listPerFamily(run, desired, `neigh show dev ${device} nud permanent`, neighbourSchema),
    list(run, `bridge fdb show dev ${device}`, forwardingSchema),
  ]);
  return {
    routes: routes
      .filter(({ protocol }) => protocol !== "kernel")
      .map(({ dst, gateway }) => ({ dst, gateway })),
    neighbours: neighbours.map(({ dst, lladdr = "" }) => ({ ip: dst, mac: lladdr })),
    forwarding: forwarding.flatMap(({ mac, dst }) => (dst === undefined ? [] : { mac, nodeIP: dst })),
  };
}

/** Runs an `ip` listing command for each family in which this node has a pod CIDR. */
async function listPerFamily<T>(
  run: Runner,
  { blocks }: Overlay,
  command: string,
  entry: Schema<T>,
): Promise<T[]> {
  const flags = blocks.map(({ podCIDR }) => familyFlags[familyOf(podCIDR)]);
  return (await Promise.all(flags.map((flag) => list(run, `ip ${flag} ${command}`, entry)))).flat();
}
