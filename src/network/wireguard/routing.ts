/**
 * Routes all traffic for other nodes' addresses into the WireGuard tunnel. Nodes keep their addresses, so the tunnel is
 * transparent to other modules. Each route has an `unreachable` fallback, so nothing is sent unencrypted if the device
 * is missing.
 */
import { existsSync } from "node:fs";

import { familyOf, singleHostCidr, ipFamilies, filterByFamily } from "#kube/kinds/ip-families.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import {
  attemptAll,
  batch,
  familyFlags,
  hostRunner,
  linkSchema,
  list,
  routeSchema,
  ruleSchema,
} from "#network/kernel/tools.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { removeTable } from "#network/nftables/ruleset-applier.ts";
import { tunnel } from "./tunnel.ts";

const guardTable = "inet trivet-wireguard";
const { device, table, mark, port } = tunnel;
/**
 * The policy routing rules, by priority. Nodes exchange the tunnel's public keys on the TCP port, so that traffic
 * bypasses the tunnel.
 */
const rules = new Map([
  [table - 2, `ipproto tcp dport ${port} lookup main`],
  [table - 1, `ipproto tcp sport ${port} lookup main`],
  [table, `not fwmark ${mark}/${mark} lookup ${table}`],
]);

/** The device must exist. `mtuMax` limits the size of encrypted packets. */
export async function reconcileRouting(
  ownIPs: readonly string[],
  peerIPs: readonly string[],
  mtuMax = Infinity,
): Promise<void> {
  const devices = await list(hostRunner, "ip addr show", linkSchema);
  const addressesOf = (each?: (typeof devices)[number]) =>
    each?.addr_info.flatMap(({ local }) => local ?? []) ?? [];
  const underlay = devices.find((each) => each.ifname !== device && addressesOf(each).includes(ownIPs[0]!));
  const stale = addressesOf(devices.find(({ ifname }) => ifname === device)).filter(
    (each) => !ownIPs.includes(each) && !each.startsWith("fe80:"),
  );
  await batch(hostRunner, "ip", [
    ...stale.map((address) => `addr del ${singleHostCidr(address)} dev ${device}`),
    // The device needs the node's addresses, because masquerading picks an address of the outgoing device.
    ...ownIPs.map((address) => `addr replace ${singleHostCidr(address)} dev ${device} noprefixroute`),
    `link set dev ${device} mtu ${Math.min(underlay?.mtu ?? 1500, mtuMax, 9000) - tunnel.overheadBytes} up`,
  ]);
  for (const source of ownIPs) {
    const family = familyOf(source);
    const desired = filterByFamily(family, peerIPs);
    const routes = await tunnelRoutes(family);
    const priorities = await rulePriorities(family);
    const lines = [
      ...routes
        .filter((route) => !desired.includes(route.dst))
        .map(({ dst, metric }) => `route del ${dst} table ${table} metric ${metric}`),
      ...desired.flatMap((address) => [
        `route replace ${address} dev ${device} src ${source} table ${table} metric 1`,
        `route replace unreachable ${address} table ${table} metric 2`,
      ]),
      // systemd-networkd removes foreign rules unless their protocol is `kernel`.
      ...[...rules].flatMap(([priority, rule]) =>
        priorities.includes(priority) ? [] : `rule add priority ${priority} protocol kernel ${rule}`,
      ),
    ];
    await batch(hostRunner, "ip", lines, family);
  }
}

/** Compiles the tunnel's nftables rules, which drop VXLAN packets that arrive unencrypted. */
export function compileGuard(ownIPs: readonly string[]): Ruleset {
  const ruleset = emptyRuleset(guardTable);
  ruleset.chains.set("input", {
    hook: "type filter hook input priority -5; policy accept;",
    rules: [`udp dport ${overlay.port} iifname != "${device}" drop`],
  });
  // Replies from another address of this host, such as the virtual IP, bypass the tunnel, because the peer's WireGuard
  // would drop that source.
  const replyRules = ownIPs.map(
    (address) =>
      `oifname "${device}" ct direction reply ${familySyntax[familyOf(address)].ip} saddr != ${address} meta mark set meta mark or ${mark}`,
  );
  ruleset.chains.set("output", {
    hook: "type route hook output priority -150; policy accept;",
    rules: replyRules,
  });
  return ruleset;
}

export async function removeRouting(): Promise<void> {
  const families = ipFamilies.filter((family) => family === "IPv4" || existsSync("/proc/sys/net/ipv6"));
  await attemptAll([
    ...families.map((family) => async () => {
      const installed = (await rulePriorities(family)).filter((priority) => rules.has(priority));
      if (installed.length === 0) return;
      const routes = await tunnelRoutes(family);
      const lines = [
        ...installed.map((priority) => `rule del priority ${priority}`),
        ...(routes.length > 0 ? [`route flush table ${table}`] : []),
      ];
      await batch(hostRunner, "ip", lines, family);
    }),
    () => removeTable(hostRunner, guardTable),
  ]);
}

async function rulePriorities(family: IpFamily): Promise<number[]> {
  const installed = await list(hostRunner, `ip ${familyFlags[family]} rule show`, ruleSchema);
  return installed.map(({ priority }) => priority);
}

async function tunnelRoutes(family: IpFamily) {
  const routes = await list(hostRunner, `ip ${familyFlags[family]} route show table all`, routeSchema);
  return routes.filter((route) => route.table === String(table));
}
