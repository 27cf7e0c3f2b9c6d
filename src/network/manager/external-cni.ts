/**
 * Starts the node's networking when an external CNI plugin connects the pods and enforces policies (`cni: none`).
 * Trivet still sets the sysctls, assigns the DNS Service's IP, monitors the other nodes at their own addresses, and
 * writes the Service rules unless an external proxy does.
 */
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { toBalancerNode } from "#kube/contracts/load-balancing.ts";
import { familyOf, singleHostCidr, filterByFamily } from "#kube/kinds/ip-families.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";
import type { Node } from "#network/state/objects.ts";
import { hostRunner as run, linkSchema, list } from "#network/kernel/tools.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import type { Peer } from "#network/overlay/compile-overlay.ts";
import { startPeerMonitor } from "#network/liveness/peer-monitor.ts";
import { watchNetfilter } from "#network/nftables/netfilter-watch.ts";
import { startProxy } from "#network/proxy/proxy.ts";
import type { Network, NetworkOptions } from "./start.ts";
import { setRouteLocalnet, setSysctls } from "#network/kernel/sysctls.ts";
import { prepareNetwork } from "./start.ts";
import { StoragePortGuard } from "#network/storage-ports/guard.ts";

/**
 * `ready` resolves when the Service rules are installed, because the plugin's own pods reach the API through its
 * Service.
 */
export type ExternalCniNetwork = Omit<Network, "ready"> & { readonly ready: Promise<void> };

const ownMetric = overlay.loopbackMetric;
/**
 * Calico's default pool ignores the cluster CIDR. If the proxy masqueraded its pods, NetworkPolicies would see a node
 * as the client of a Service. Cilium's pool does too, but Cilium translates cluster IPs before they reach the host.
 */
const podDevicePrefixes = ["cali"];

export async function startExternalCniNetwork(options: NetworkOptions): Promise<ExternalCniNetwork> {
  const { clock, logger, nodeIP, ownServiceIPs = [] } = options;
  // A dedicated device is avoided, because a plugin that autodetects the node's address might select it.
  for (const ip of ownServiceIPs)
    await run(
      "ip",
      `addr replace ${singleHostCidr(ip)} dev lo metric ${ownMetric} preferred_lft 0`.split(" "),
    );

  const context = await prepareNetwork(options, "none");
  const { nodes, ranges, perimeter, routing, rangeMonitor } = context;
  const { families, localhostNodePorts } = context.node;
  const node = { ...context.node, podDevicePrefixes, hasExternalCni: true };
  const proxy = options.hasExternalProxy ? undefined : startProxy({ ...context, node });
  const storagePorts = new StoragePortGuard(context);
  function onTransaction(): void {
    proxy?.repair();
    storagePorts.repair();
    perimeter.repair();
    options.onNftablesChange?.();
  }
  function onPoll(): void {
    if (routing.takeChange()) peerReconciler.trigger();
  }
  const watch = watchNetfilter({ clock, logger, families, onTransaction, onForeignChange() {}, onPoll });
  const peerMonitor = startPeerMonitor(nodeIP, options);
  const peerReconciler = new Reconciler(
    { name: "updating the peer nodes", clock, logger, coalesceMs: 20, resyncMs: 60_000 },
    async () => {
      setSysctls(families);
      ranges.refresh();
      if (nodes.synced) rangeMonitor.check(ranges.current);
      peerMonitor.setPeers(nodes.list().flatMap((each) => asPeer(each, nodeIP)));
    },
  );
  const burst = new BurstTrigger(clock, () => peerReconciler.trigger());
  nodes.onChange((current, old) => {
    const addresses = (each?: Node) => each && toBalancerNode(each).addresses.join();
    if (addresses(current) !== addresses(old)) burst.trigger((current ?? old)!.metadata.name);
  });
  return {
    ready: Promise.all([proxy?.ready, perimeter.ready]).then(() => setRouteLocalnet(localhostNodePorts)),
    nodes,
    // The plugin enforces NetworkPolicies.
    protect: () => storagePorts.protect(),
    // The plugin and the administrator are responsible for host firewalls.
    setExtraPorts() {},
    async allowMdns() {},
    async close() {
      watch.close();
      burst.cancel();
      nodes.stop();
      ranges.close();
      await Promise.all([
        proxy?.close(),
        storagePorts.close(),
        perimeter.close(),
        peerReconciler.close(),
        rangeMonitor.close(),
      ]);
      routing[Symbol.dispose]();
      peerMonitor.close();
    },
  };
}

export async function removeLoopbackServiceIPs(): Promise<void> {
  const links = await list(run, "ip addr show", linkSchema);
  for (const { local, metric } of links.find(({ ifname }) => ifname === "lo")?.addr_info ?? [])
    if (metric === ownMetric) await run("ip", ["addr", "del", singleHostCidr(local!), "dev", "lo"]);
}

/** The peer has no routes, because a plugin need not allocate pod IPs from the Node's pod CIDR. */
function asPeer(node: Node, ownIP: string): Peer[] {
  const { name, addresses } = toBalancerNode(node);
  const hostIPs = addresses.flatMap((each) => parseIp(each) ?? []).map(formatIp);
  const [nodeIP = ownIP] = filterByFamily(familyOf(ownIP), hostIPs);
  return nodeIP === ownIP ? [] : [{ name, nodeIP, hostIPs, tunnelIP: nodeIP, mac: "", routes: [] }];
}
