/**
 * Compiles the rules that reserve the ports of replicated volumes for the nodes' kernels. Every node needs them, because
 * it would otherwise masquerade its pods behind an address that the other nodes trust. Pure.
 */
import { familyOf, filterByFamily } from "#kube/kinds/ip-families.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { emptyRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import {
  exportDevicePrefix,
  exportPorts,
  formatRange,
  mountPorts,
  storageGuardTable,
  storagePorts,
} from "./ports.ts";

/** Other packets may be replies to a connection that was masqueraded to one of the ports. */
const opensConnection = "tcp flags & (syn | ack) == syn";
/** DRBD's sockets belong to the kernel, and have no owner. */
const fromProcess = "meta skuid >= 0";

export function compileStorageGuard(
  nodeIP: string,
  peerIPs: readonly string[],
  tunnelDevice: string | undefined,
): Ruleset {
  const family = familyOf(nodeIP);
  const { ip, addressType } = familySyntax[family];
  const allPorts = formatRange(storagePorts);
  const nfsPorts = formatRange({ first: exportPorts.first, last: mountPorts.last });
  const wasSentTo = (address: string, ports: string): string =>
    `meta l4proto tcp ct status dnat ct original ${ip} daddr ${address} ct original proto-dst ${ports}`;
  const toStorage = `${ip} daddr @nodes tcp dport ${allPorts}`;
  const toExport = `oifname "${exportDevicePrefix}*"`;
  // Neither a Service nor a host port may lead to the ports, or away from them.
  const dropTranslated = [`ct status dnat ${toStorage} drop`, `${wasSentTo("@nodes", allPorts)} drop`];
  const rulesByHook = {
    prerouting: [
      `${toStorage} iifname { "${overlay.bridge}", "${overlay.device}" } drop`,
      `${toStorage} ${ip} saddr != @nodes drop`,
      ...(tunnelDevice ? [`${toStorage} iifname != { "lo", "${tunnelDevice}" } drop`] : []),
    ],
    // A hard mount retries until its port is forwarded, and no process may respond meanwhile.
    input: [...dropTranslated, `${ip} daddr @nodes tcp dport ${nfsPorts} drop`],
    postrouting: [
      // Only connections from privileged ports are translated. The NFS client's sockets have an owner, root.
      `${wasSentTo(nodeIP, nfsPorts)} ${toExport} accept`,
      `${wasSentTo(nodeIP, formatRange(mountPorts))} ${toStorage} accept`,
      `${toExport} drop`,
      ...dropTranslated,
      // This covers host-network pods, and the proxies and probes that connect on a pod's behalf.
      `${toStorage} ${fromProcess} drop`,
    ],
  };
  const ruleset = emptyRuleset(storageGuardTable);
  const elements = new Map([nodeIP, ...filterByFamily(family, peerIPs)].map((address) => [address, ""]));
  ruleset.collections.set("nodes", { type: "set", declaration: `type ${addressType};`, elements });
  for (const [hook, rules] of Object.entries(rulesByHook)) {
    ruleset.chains.set(`new-${hook}`, { rules });
    // Each chain runs before the address translation of its hook.
    ruleset.chains.set(hook, {
      hook: `type filter hook ${hook} priority -130; policy accept;`,
      rules: [`${opensConnection} jump new-${hook}`],
    });
  }
  // A removed node also loses its open NFS connections.
  ruleset.chains
    .get("prerouting")!
    .rules.push(
      `${ip} daddr ${nodeIP} tcp dport ${nfsPorts} ${ip} saddr != @nodes ct direction original drop`,
    );
  return ruleset;
}
