/**
 * The kernel switches that pods need, and what they were before. That is noted below /run, since it holds for this boot
 * only, as the switches do.
 */
import { existsSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";

import type { Logger } from "#base/ports.ts";
import type { RunCommand } from "./command.ts";
import { readIptables } from "./iptables-tool.ts";

const forwarding = "/proc/sys/net/ipv4/ip_forward";
/** The kernel overwrites this one whenever forwarding is switched. */
const redirects = "/proc/sys/net/ipv4/conf/all/accept_redirects";
/** Shows bridged packets to the rules: answers between pods of one bridge must be rewritten too. */
const bridged = "/proc/sys/net/bridge/bridge-nf-call-iptables";

export async function loadBridgeFilter(run: RunCommand, logger: Logger): Promise<void> {
  if (existsSync(bridged)) return;
  try {
    await run("modprobe", ["br_netfilter"]);
    // The module comes switched on.
    note({ [bridged]: "0" });
  } catch (error) {
    logger.error("the kernel lacks br_netfilter: pods can't reach Services whose pods are on the same node", {
      error: String(error),
    });
  }
}

/** May be called again at any time: firewalls apply sysctls of their own when they reload. */
export function setSysctls(): void {
  if (read(forwarding) === "0") {
    note({ [forwarding]: "0", [redirects]: read(redirects) });
    writeFileSync(forwarding, "1");
  }
  if (existsSync(bridged) && read(bridged) === "0") {
    note({ [bridged]: "0" });
    writeFileSync(bridged, "1");
  }
}

/** Of a device of the cluster's own, so there is nothing to restore. */
export function disableIPv6(device: string): void {
  const path = `/proc/sys/net/ipv6/conf/${device}/disable_ipv6`;
  if (existsSync(path) && read(path) === "0") writeFileSync(path, "1");
}

/** Call it when the cluster's own devices and rules are gone. */
export async function restoreSysctls(run: RunCommand): Promise<void> {
  const earlier = Object.entries(noted());
  if (earlier.length > 0 && !(await routesForOthers(run)))
    for (const [path, value] of earlier) if (existsSync(path)) writeFileSync(path, value);
  rmSync(notePath(), { force: true });
}

/** Docker, libvirt or a VPN that started later found the switches on, and would not set them again. */
async function routesForOthers(run: RunCommand): Promise<boolean> {
  const bridges = await run("ip", ["-brief", "link", "show", "type", "bridge"]);
  if (/^(docker|br-|podman|cni|virbr|lx[cd]br|incusbr)/m.test(bridges)) return true;
  const tables = await readIptables(run, "nat");
  if (tables.some(({ listing }) => /-j (MASQUERADE|SNAT)\b|^-N DOCKER$/m.test(listing))) return true;
  return /\b(masquerade|snat)\b/.test(await run("nft", ["--terse", "list", "ruleset"]));
}

function note(values: Record<string, string>): void {
  writeFileSync(`${notePath()}.new`, JSON.stringify({ ...values, ...noted() }));
  renameSync(`${notePath()}.new`, notePath());
}

function noted(): Record<string, string> {
  return existsSync(notePath()) ? (JSON.parse(read(notePath())) as Record<string, string>) : {};
}

/** Each network namespace has switches of its own. */
function notePath(): string {
  return `/run/trivet-sysctls-${statSync("/proc/self/ns/net").ino}.json`;
}

function read(path: string): string {
  return readFileSync(path, "utf8").trim();
}
