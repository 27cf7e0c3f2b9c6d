/**
 * Sets the sysctls that pod networking needs, and restores their original values. The originals are saved under /run,
 * because like the sysctls they are valid only until the next boot.
 */
import {
  accessSync,
  constants,
  existsSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { availableParallelism } from "node:os";
import * as v from "valibot";

import { hasCode, succeeds } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { type IpFamily, ipFamilies } from "#kube/kinds/ip-families.ts";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import type { Runner } from "./tools.ts";
import { readIptables } from "./iptables-tool.ts";
import { configuredSysctl } from "./sysctl-config.ts";

const forwarding = "/proc/sys/net/ipv4/ip_forward";
/** The kernel overwrites this sysctl whenever `ip_forward` changes. */
const redirects = "/proc/sys/net/ipv4/conf/all/accept_redirects";
/** These pass bridged packets through netfilter, because replies between pods on one bridge also need NAT. */
const bridged = {
  IPv4: "/proc/sys/net/bridge/bridge-nf-call-iptables",
  IPv6: "/proc/sys/net/bridge/bridge-nf-call-ip6tables",
};
const localnet = "/proc/sys/net/ipv4/conf/all/route_localnet";
const closeWaitTimeout = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait";
const ipv6Devices = "/proc/sys/net/ipv6/conf";
const ipv6Forwarding = `${ipv6Devices}/all/forwarding`;

export async function loadBridgeFilter(run: Runner, logger: Logger): Promise<void> {
  if (existsSync(bridged.IPv4)) return;
  try {
    await run("modprobe", ["br_netfilter"]).catch(async (error: unknown) => {
      // A container has no module files. When a process with CAP_SYS_MODULE looks up an unknown interface, the kernel
      // loads the host's module of that name. The lookup itself always fails.
      await run("ip", ["link", "show", "br_netfilter"]).catch(() => undefined);
      if (!existsSync(bridged.IPv4)) throw error;
    });
    // Loading the module enables both sysctls.
    saveOriginals({ [bridged.IPv4]: "0", [bridged.IPv6]: "0" });
  } catch (error) {
    logger.error("failed to load br_netfilter: pods cannot reach Service endpoints on the same node", {
      error: String(error),
    });
  }
}

/** Call this before a CNI plugin can run, because the bridge plugin also enables forwarding. */
export function recordForwarding(families: readonly IpFamily[]): void {
  if (families.includes("IPv4") && read(forwarding) === "0")
    saveOriginals({ [forwarding]: "0", [redirects]: read(redirects) });
  if (families.includes("IPv6") && kernelHasIPv6() && read(ipv6Forwarding) === "0")
    saveOriginals({ [ipv6Forwarding]: "0" });
}

/** Whether the host did not forward before Trivet, and is not configured to. Requires `recordForwarding`. */
export function isForwardingForPodsOnly(family: IpFamily): boolean {
  const keys = [`net.${family.toLowerCase()}.conf.all.forwarding`].concat(
    family === "IPv4" ? "net.ipv4.ip_forward" : [],
  );
  const original = readOriginals()[family === "IPv4" ? forwarding : ipv6Forwarding];
  return original === "0" && (configuredSysctl(keys) ?? "0") === "0";
}

/** Idempotent. It is called repeatedly, because firewalls apply their own sysctls when they reload. */
export function setSysctls(families: readonly IpFamily[]): void {
  recordForwarding(families);
  if (families.includes("IPv4") && read(forwarding) === "0") writeFileSync(forwarding, "1");
  if (families.includes("IPv6")) enableIPv6Forwarding();
  for (const family of families) if (existsSync(bridged[family])) enableSysctl(bridged[family]);
  extendCloseWaitTimeout();
  growConntrackTable();
}

/** A full table drops new connections. These are kube-proxy's sizes. They are read-only in a network namespace. */
export function growConntrackTable(
  directory = "/proc/sys/net/netfilter",
  cores = availableParallelism(),
): void {
  const max = Math.max(32_768 * cores, 131_072);
  for (const [name, minimum] of Object.entries({ buckets: max / 4, max })) {
    const path = `${directory}/nf_conntrack_${name}`;
    // The kernel may lack the memory for a larger table, and the network works without one.
    if (isWritable(path) && Number(read(path)) < minimum)
      succeeds(() => writeFileSync(path, String(minimum)));
  }
}

/**
 * By default, conntrack forgets a half-closed connection and its NAT after 60 s, so a later response is lost. This sets
 * kube-proxy's value unless an administrator has chosen one. The file appears when the first rule loads conntrack.
 */
function extendCloseWaitTimeout(): void {
  if (!isWritable(closeWaitTimeout) || read(closeWaitTimeout) !== "60") return;
  saveOriginals({ [closeWaitTimeout]: "60" });
  writeFileSync(closeWaitTimeout, "3600");
}

/**
 * Enable this only while the rules that protect the loopback addresses are installed, and disable it before removing
 * them.
 */
export function setRouteLocalnet(shouldEnable: boolean): void {
  if (shouldEnable) enableSysctl(localnet);
  else restoreSysctl(localnet);
}

/** Mode 3 stops ARP responses for addresses with host scope. An administrator's mode 1 or 2 already hides other devices. */
export function hideHostScopeFromArp(shouldHide: boolean): void {
  const path = "/proc/sys/net/ipv4/conf/all/arp_ignore";
  if (shouldHide) enableSysctl(path, "3");
  else restoreSysctl(path);
}

/** Lets an IPv4 socket that is still connecting select another source address when the host loses the first one. */
export function enableDynamicSourceAddress(): void {
  enableSysctl("/proc/sys/net/ipv4/ip_dynaddr");
}

/**
 * Switches strict reverse path filtering, which drops asymmetrically routed packets, to loose mode (2). Setting `all`
 * is enough, because the kernel uses the higher of that and the device's value.
 */
export function loosenReversePathFilter(): void {
  const pathOf = (device: string) => `/proc/sys/net/ipv4/conf/${device}/rp_filter`;
  const modes = readdirSync("/proc/sys/net/ipv4/conf")
    .filter((device) => !device.startsWith("veth"))
    .map((device) => read(pathOf(device)));
  if (read(pathOf("all")) === "2" || !modes.includes("1")) return;
  saveOriginals({ [pathOf("all")]: read(pathOf("all")) });
  writeFileSync(pathOf("all"), "2");
}

export function kernelHasIPv6(): boolean {
  return existsSync(ipv6Devices);
}

/**
 * Only for Trivet's own devices, so no original is saved. Router advertisements are ignored, so that pods cannot inject
 * routes.
 */
export function setDeviceIPv6(device: string, isEnabled: boolean): void {
  const values = isEnabled ? { accept_ra: "0", accept_dad: "0", disable_ipv6: "0" } : { disable_ipv6: "1" };
  for (const [name, value] of Object.entries(values)) {
    const path = `${ipv6Devices}/${device}/${name}`;
    if (existsSync(path) && read(path) !== value) writeFileSync(path, value);
  }
}

/**
 * Enables IPv6 forwarding. A forwarding kernel drops advertised routes and ignores router advertisements unless
 * `accept_ra` is 2, so the host would lose its default route. Nothing is changed if the administrator had already
 * enabled forwarding.
 */
function enableIPv6Forwarding(): void {
  if (!kernelHasIPv6()) throw new Error("the cluster has IPv6 CIDRs, but IPv6 is disabled in this kernel");
  if (readOriginals()[ipv6Forwarding] === undefined) return;
  for (const device of readdirSync(ipv6Devices)) {
    const acceptRaPath = `${ipv6Devices}/${device}/accept_ra`;
    if (/^(all$|default$|lo$|veth|trivet)/.test(device) || read(acceptRaPath) !== "1") continue;
    saveOriginals({ [acceptRaPath]: "1" });
    writeFileSync(acceptRaPath, "2");
  }
  enableSysctl(ipv6Forwarding);
}

function enableSysctl(path: string, value = "1"): void {
  if (read(path) !== "0") return;
  saveOriginals({ [path]: "0" });
  writeFileSync(path, value);
}

function restoreSysctl(path: string): void {
  const { [path]: original, ...others } = readOriginals();
  if (original === undefined) return;
  writeFileSync(path, original);
  writeOriginals(others);
}

/** Must be called after Trivet's devices and rules are removed. */
export async function restoreSysctls(run: Runner): Promise<void> {
  const original = Object.entries(readOriginals());
  if (original.length > 0 && !(await isForwardingUsedByOthers(run)))
    for (const [path, value] of original) if (existsSync(path)) writeFileSync(path, value);
  rmSync(originalsPath(), { force: true });
}

/**
 * Detects Docker, libvirt or a VPN. If one of them started after Trivet, it found the sysctls enabled and will not set
 * them again.
 */
async function isForwardingUsedByOthers(run: Runner): Promise<boolean> {
  const bridges = await run("ip", ["-brief", "link", "show", "type", "bridge"]);
  if (/^(docker|br-|podman|cni|virbr|lx[cd]br|incusbr)/m.test(bridges)) return true;
  const tables = await readIptables(run, "nat", ipFamilies);
  if (tables.some(({ listing }) => /-j (MASQUERADE|SNAT)\b|^-N DOCKER$/m.test(listing))) return true;
  return /\b(masquerade|snat)\b/.test(await run("nft", ["--terse", "list", "ruleset"]));
}

function saveOriginals(values: Record<string, string>): void {
  writeOriginals({ ...values, ...readOriginals() });
}

function writeOriginals(values: Record<string, string>): void {
  writeFileAtomicSync(originalsPath(), JSON.stringify(values), { mode: 0o644 });
}

function readOriginals(): Record<string, string> {
  return parseJson(v.record(v.string(), v.string()), readIfExists(originalsPath()) ?? "{}", originalsPath());
}

/** The path is unique to the network namespace, because each has its own sysctls. */
function originalsPath(): string {
  return `/run/trivet-sysctls-${statSync("/proc/self/ns/net").ino}.json`;
}

/** A container may lack a sysctl, or have it read-only. */
function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch (error) {
    if (hasCode(error, "ENOENT", "EROFS", "EACCES", "EPERM")) return false;
    throw error;
  }
}

function read(path: string): string {
  return readFileSync(path, "utf8").trim();
}
