/**
 * Manages the virtual switch of `trivet lab`: a bridge with one port per simulated host and one for the real machine.
 * It has its own network namespace, so traffic leaves the machine only through `internet.ts`. Faults are nftables rules
 * on the bridge. With the user-space switch (`user-switch.ts`), each port has its own bridge instead, and a relay
 * process injects the faults.
 */
import { execute, run } from "#lib/host/subprocess.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import { gatewayOf } from "./layout.ts";
import { isAlive } from "./processes.ts";
import type { FaultState, HostState, LabState } from "./state.ts";
import { applyUserFaults, bridgeOf, createUserSwitch, removeUserSwitch } from "./user-switch.ts";

/** The machine's switch port. Partitions include it only on request. */
export const machinePort = "machine";

export function switchNamespace(lab: LabState): string {
  return `trivet-${lab.id}`;
}

/** Returns the name of the machine's network device in the lab's subnet. */
export function machineDevice(lab: LabState): string {
  return `tlab-${lab.id}`;
}

export function machineBridge(lab: LabState): string {
  return lab.userSwitch === true ? bridgeOf("machine") : "br0";
}

export function portOf(host: Pick<HostState, "index">): string {
  return `p${host.index}`;
}

/** Creates the switch unless it already works. Idempotent. */
export async function createSwitch(lab: LabState): Promise<void> {
  const namespace = switchNamespace(lab);
  const exists = (await execute("ip", ["-n", namespace, "link", "show", machineBridge(lab)])).exitCode === 0;
  if (exists && (lab.userSwitch !== true || isAlive(lab.relay))) return;
  await removeSwitch(lab);
  await run("ip", ["netns", "add", namespace]);
  // The switch is not a router, so bridged packets can bypass the IP netfilter hooks.
  await run("nsenter", [
    `--net=/run/netns/${namespace}`,
    "sh",
    "-c",
    "for f in /proc/sys/net/bridge/bridge-nf-call-*; do test ! -e $f || echo 0 > $f; done",
  ]);
  if (lab.userSwitch === true) await createUserSwitch(lab, namespace);
  else {
    await run("ip", ["-n", namespace, "link", "add", "name", "br0", "type", "bridge"]);
    await run("ip", ["-n", namespace, "link", "set", "dev", "br0", "up"]);
  }
  const device = machineDevice(lab);
  await run("ip", [
    "link",
    "add",
    "name",
    device,
    "type",
    "veth",
    "peer",
    "name",
    machinePort,
    "netns",
    namespace,
  ]);
  await run("ip", ["-n", namespace, "link", "set", "dev", machinePort, "master", machineBridge(lab), "up"]);
  for (const link of linksOf(lab)) {
    await run("ip", [link.flag, "rule", "add", ...noForwardingRule(lab)]);
    await run("ip", link.addAddress(link.machineAddress, device).split(" "));
  }
  await run("ip", ["link", "set", "dev", device, "up"]);
}

/**
 * Returns a routing rule that stops the machine from forwarding the hosts' traffic. The machine is their default
 * gateway, and Docker or a Trivet node would enable forwarding on it. The rule directly follows the one for local
 * addresses, and neither `ip_forward` nor a firewall reload affects it.
 */
function noForwardingRule(lab: LabState): string[] {
  // systemd-networkd removes foreign rules unless their protocol is "kernel".
  return ["iif", machineDevice(lab), "priority", "1", "protocol", "kernel", "blackhole"];
}

export async function removeSwitch(lab: LabState): Promise<void> {
  await execute("ip", ["link", "del", "dev", machineDevice(lab)]);
  for (const { flag } of linksOf(lab)) await execute("ip", [flag, "rule", "del", ...noForwardingRule(lab)]);
  const namespace = switchNamespace(lab);
  await removeUserSwitch(lab, namespace);
  await execute("ip", ["netns", "del", namespace]);
}

/** Connects a running host to the switch and assigns its addresses. */
export async function plugIn(lab: LabState, host: HostState): Promise<void> {
  const namespace = switchNamespace(lab);
  const port = portOf(host);
  await unplug(lab, host);
  const pid = String(host.init!.pid);
  const veth = ["link", "add", "name", port, "type", "veth", "peer", "name", "eth0"];
  await run("ip", ["-n", namespace, ...veth, "address", macOf(host.address), "netns", pid]);
  await run("ip", ["-n", namespace, "link", "set", "dev", port, "master", bridgeFor(lab, host), "up"]);
  const addresses = [host.address, host.secondAddress];
  const lines = [
    "link set dev lo up",
    "link set dev eth0 up",
    ...linksOf(lab).flatMap((link, at) => [
      link.addAddress(addresses[at]!, "eth0"),
      `route add default via ${link.router}`,
    ]),
  ];
  await run("nsenter", ["-t", pid, "-n", "ip", "-batch", "-"], { input: `${lines.join("\n")}\n` });
}

/** Simulates a pulled cable: peers see timeouts, not refused connections. */
export async function unplug(lab: LabState, host: HostState): Promise<void> {
  await execute("ip", ["-n", switchNamespace(lab), "link", "del", "dev", portOf(host)]);
}

/** Blocks or unblocks all frames on a host's port, while its link stays up. `plugIn` also unblocks the port. */
export async function setPortBlocked(lab: LabState, host: HostState, isBlocked: boolean): Promise<void> {
  const master = isBlocked ? ["nomaster"] : ["master", bridgeFor(lab, host)];
  await run("ip", ["-n", switchNamespace(lab), "link", "set", "dev", portOf(host), ...master]);
}

export async function applyFaults(lab: LabState): Promise<void> {
  if (lab.userSwitch === true) return applyUserFaults(lab);
  await run("nsenter", [`--net=/run/netns/${switchNamespace(lab)}`, "nft", "-f", "-"], {
    input: compileFaults(lab.hosts, lab.faults),
  });
}

/** Returns the faults as one nftables transaction. */
export function compileFaults(hosts: readonly HostState[], faults: FaultState): string {
  const port = (name: string) =>
    name === machinePort ? machinePort : portOf(hosts.find((host) => host.name === name)!);
  const lines = ["add table bridge faults", "delete table bridge faults", "table bridge faults {"];
  lines.push("  chain forward {", "    type filter hook forward priority 0; policy accept;");
  for (const [from, to] of faults.cuts) lines.push(`    iifname "${port(from)}" oifname "${port(to)}" drop`);
  for (const [from, percent] of Object.entries(faults.loss)) {
    // nft rejects a comparison with 100, which is outside numgen's range.
    const chance = percent < 100 ? ` numgen random mod 100 < ${percent}` : "";
    lines.push(`    iifname "${port(from)}"${chance} drop`);
  }
  lines.push("  }", "}", "");
  return lines.join("\n");
}

function bridgeFor(lab: LabState, host: HostState): string {
  return lab.userSwitch === true ? bridgeOf(host) : "br0";
}

/** Returns the subnet settings for each of the lab's IP families. */
function linksOf(lab: LabState) {
  return [lab, ...(lab.second === undefined ? [] : [lab.second])].map(({ subnet, machineAddress }) => {
    const isIPv6 = familyOf(subnet) === "IPv6";
    const addAddress = (address: string, device: string): string =>
      `addr add ${address}/${subnet.split("/")[1]} dev ${device}${isIPv6 ? " nodad" : ""}`;
    const router = (isIPv6 ? undefined : gatewayOf(lab)?.router) ?? machineAddress;
    return { machineAddress, router, flag: isIPv6 ? "-6" : "-4", addAddress };
  });
}

function macOf(address: string): string {
  const digits = BigInt.asUintN(32, parseIp(address)!.value).toString(16).padStart(8, "0");
  return `02:1a:${digits.match(/../g)!.join(":")}`;
}
