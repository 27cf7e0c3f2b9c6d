/**
 * Starts and removes the node's networking. It wires together the devices and the overlay, the service proxy,
 * NetworkPolicies, the host firewall rules and the peer monitor. The CNI configuration is written once the devices and
 * rules are in place.
 */
import { rm } from "node:fs/promises";
import { dirname } from "node:path";

import { equalJson } from "#lib/base/json.ts";
import type { Metrics } from "#lib/base/metrics.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import { createInformer } from "#kube/client/informer.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { hostPorts } from "#kube/kinds/core/host-ports.ts";
import { familiesIn, ipFamilies } from "#kube/kinds/ip-families.ts";
import { cidrContains, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import { AddedServiceCidrs } from "#network/proxy/added-service-cidrs.ts";
import type { CniSettings } from "#network/cni/cni-config.ts";
import { readLeases } from "#network/cni/cni-state.ts";
import { removeSourceGuard, SourceGuard } from "#network/cni/source-guard.ts";
import { attemptAll, hostRunner } from "#network/kernel/tools.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { compileOverlay, overlay as overlayNames, peerAddresses } from "#network/overlay/compile-overlay.ts";
import type { Overlay, PodBlock } from "#network/overlay/compile-overlay.ts";
import { serviceTable } from "#network/proxy/compile-hooks.ts";
import { policyTable } from "#network/policy/compile-policies.ts";
import { dnsTable } from "#network/dns/compile-redirect.ts";
import { reconcileFirewalls } from "#network/firewall/firewalls.ts";
import { reconcileHostPorts, removeHostPorts } from "#network/cni/host-ports.ts";
import type { OwnPorts } from "#network/proxy/host-usage.ts";
import { LinkReconciler } from "#network/overlay/link-reconciler.ts";
import { removeLinks } from "#network/overlay/links.ts";
import { RangeMonitor } from "#network/overlay/range-monitor.ts";
import { RoutingWatch } from "#network/kernel/routing-watch.ts";
import { removeSourceFilter, SourceFilter } from "#network/overlay/source-filter.ts";
import { releaseAddress } from "#network/overlay/retained-address.ts";
import type { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import { startPeerMonitor } from "#network/liveness/peer-monitor.ts";
import type { PeerMonitor } from "#network/liveness/peer-monitor.ts";
import { startMasquerade } from "#network/proxy/masquerade.ts";
import { watchNetfilter } from "#network/nftables/netfilter-watch.ts";
import { unroutableNodes } from "#network/overlay/pod-cidrs.ts";
import { perimeterTable } from "#network/perimeter/compile-perimeter.ts";
import { closePerimeter, PerimeterGuard } from "#network/perimeter/perimeter.ts";
import type { DnsAccess } from "#network/policy/dns-access.ts";
import { PolicyController } from "#network/policy/policies.ts";
import { ProblemReporter } from "#network/state/problem-reporter.ts";
import { startProxy } from "#network/proxy/proxy.ts";
import { removeTable } from "#network/nftables/ruleset-applier.ts";
import {
  loadBridgeFilter,
  recordForwarding,
  restoreSysctls,
  setRouteLocalnet,
  setSysctls,
} from "#network/kernel/sysctls.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import type { NetfilterWatch } from "#network/nftables/netfilter-watch.ts";
import type { ServiceProxy } from "#network/proxy/proxy.ts";
import { networkConditions } from "#kube/contracts/conditions.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Node } from "#network/state/objects.ts";
import { removeStorageGuard, StoragePortGuard, usesReplication } from "#network/storage-ports/guard.ts";

export interface NetworkOptions {
  client: Client;
  nodeName: string;
  /** The address by which the other nodes reach this one. */
  nodeIP: string;
  /** The node's address in the other family, in a dual-stack cluster. */
  secondIP?: string | undefined;
  /** The MTU of the network between the nodes. It applies if it is lower than that of the node's device. */
  underlayMtu?: number | undefined;
  /** One CIDR, or one per family. See kinds/ip-families.ts. */
  clusterCidr: string;
  serviceCidr: string;
  /** Also serves NodePorts on 127.0.0.1. */
  localhostNodePorts?: boolean | undefined;
  /**
   * The Service IPs that the node serves directly, such as that of the DNS Service. They are assigned to the pod
   * bridge.
   */
  ownServiceIPs?: readonly string[];
  /** TCP ports of this node that the host's firewall must let pods and other nodes reach. */
  servedPorts?: readonly number[];
  /** The node's ports that Services must not intercept. */
  ownPorts?: OwnPorts | undefined;
  /** Called when the network is first ready, and when the pod CIDR changes because the Node has registered again. */
  onPodCIDR?(network: NodeNetwork): void;
  /** Stops sandboxes that are unreachable because their addresses are from a previous pod CIDR. */
  stopSandboxes?(ids: string[]): Promise<void>;
  /** Called while a step keeps failing that `ready` depends on. */
  onRepeatedFailure?: (message: string) => void;
  /** Called when any process has changed nftables, so that the owners of other tables can restore them. */
  onNftablesChange?: () => void;
  /** True if an external proxy implements Services. */
  hasExternalProxy?: boolean;
  /** The tunnel device on which this node may relay packets between other nodes. */
  relayDevice?: string | undefined;
  /** Records which other nodes respond to this node's pings. */
  machines: ReachabilityTracker;
  /** Is told which pods may resolve names outside the cluster. */
  dnsAccess?: DnsAccess | undefined;
  /** Writes the CNI configuration. */
  configureCni: (settings: CniSettings) => Promise<void>;
  /** The directory in which host-local records allocated addresses. */
  cniDataDir: string;
  clock: Clock;
  logger: Logger;
  run?: Runner;
  /** The registry for the service proxy's metrics. */
  metrics?: Metrics;
}

export interface NodeNetwork {
  /** The pod CIDR and the gateway are those of the primary family. */
  podCIDR: string;
  /** The node's address on the pod bridge. */
  gatewayIP: string;
  mtu: number;
}

export interface Network {
  /** Resolves when pods can start: the bridge, overlay, Service rules and CNI configuration are in place. */
  readonly ready: Promise<NodeNetwork>;
  readonly nodes: Informer<Node>;
  /** Call it for each new sandbox. Resolves when the NetworkPolicies that select the pod are enforced. */
  protect: PolicyController["protect"];
  /** Opens these ports in addition to `servedPorts`. Each call replaces the ports of the previous call. */
  setExtraPorts(ports: readonly number[]): void;
  /** Opens the host firewall for mDNS on exactly these devices. Resolves after the attempt. */
  allowMdns(devices: readonly string[]): Promise<void>;
  /** Stops reconciling. The kernel state stays, so that pods keep their network. */
  close(): Promise<void>;
}

/**
 * Reconcilers that the netfilter watch triggers resync rarely, because the watch misses only a rule that is replaced in
 * place.
 */
const watchedResyncMs = 600_000;

export async function startNetwork(options: NetworkOptions): Promise<Network> {
  return new NetworkManager(await prepareNetwork(options));
}

/** Sets the sysctls and starts the watches that are needed with any CNI plugin. Returns what the components share. */
export async function prepareNetwork(options: NetworkOptions, cni?: "none") {
  const { client, clock, logger, nodeIP, clusterCidr, run = hostRunner } = options;
  const node = {
    name: options.nodeName,
    nodeIP,
    nodeIPs: [nodeIP].concat(options.secondIP ?? []),
    families: familiesIn(clusterCidr),
    clusterCidr,
    serviceCidr: options.serviceCidr,
    ownServiceIPs: options.ownServiceIPs ?? [],
    localhostNodePorts: options.localhostNodePorts === true && !options.hasExternalProxy,
  };
  await loadBridgeFilter(run, logger);
  if (!node.localhostNodePorts) setRouteLocalnet(false);
  recordForwarding(node.families);
  const perimeterOptions = { ...options, run, node, hasExternalCni: cni === "none" };
  await closePerimeter(perimeterOptions);
  setSysctls(node.families);
  const nodes = createInformer<Node>({ client, clock, logger, resource: resources.nodes });
  const ranges = new AddedServiceCidrs({ client, clock, logger, node, nodes });
  const routing = new RoutingWatch(overlayNames.device);
  const settings = {
    clusterCidr,
    serviceCidr: node.serviceCidr,
    ...(cni && { cni }),
    ...(options.hasExternalProxy && { serviceProxy: "none" as const }),
  };
  return {
    ...options,
    run,
    node,
    nodes,
    ranges,
    perimeter: new PerimeterGuard(perimeterOptions, ranges),
    routing,
    rangeMonitor: new RangeMonitor({ client, clock, logger, node, nodes, nodeIP, settings, routing }),
  };
}

type NetworkContext = Awaited<ReturnType<typeof prepareNetwork>>;

/** Runs three reconcilers, so that a failure in one does not delay the others: overlay, host firewall and sandboxes. */
class NetworkManager implements Network {
  readonly #ready = Promise.withResolvers<NodeNetwork>();
  readonly ready = this.#ready.promise;
  readonly nodes: Informer<Node>;
  readonly #context: NetworkContext;
  readonly #proxy: ServiceProxy;
  readonly #policies: PolicyController;
  readonly #storagePorts: StoragePortGuard;
  readonly #sourceFilter: SourceFilter;
  readonly #podSources: SourceGuard;
  readonly #links: LinkReconciler;
  readonly #podCidrReporter: ProblemReporter;
  readonly #recorder: EventRecorder;
  readonly #netfilter: NetfilterWatch;
  readonly #nodeBurst: BurstTrigger;
  readonly #loops: Record<"overlay" | "firewall" | "sandboxes", Reconciler>;
  /** The CNI configuration, and therefore the first pod, waits for these steps. */
  readonly #pending = new Set(["perimeter", "services", "firewall"] as const);
  #peerMonitor: PeerMonitor | undefined;
  #extraPorts: readonly number[] = [];
  #mdnsDevices: readonly string[] = [];
  /** The pod CIDRs in the CNI configuration. */
  #blocks: readonly PodBlock[] | undefined;

  constructor(context: NetworkContext) {
    const { client, clock, logger, run, node, nodes, routing, underlayMtu } = context;
    this.#context = context;
    this.nodes = nodes;
    this.#proxy = (context.hasExternalProxy ? startMasquerade : startProxy)(context);
    this.#policies = new PolicyController({ ...context, recordDir: dirname(context.cniDataDir) });
    this.#storagePorts = new StoragePortGuard(context);
    this.#sourceFilter = new SourceFilter(context);
    this.#podSources = new SourceGuard(context);
    // After a boot, the addresses that host-local has recorded are free.
    const onFirstBridge = () => rm(context.cniDataDir, { recursive: true, force: true });
    this.#links = new LinkReconciler({ run, clock, routing, services: node, underlayMtu, onFirstBridge });
    const subjects = { apiVersion: "v1", kind: "Node", informer: nodes };
    this.#podCidrReporter = new ProblemReporter(networkConditions.podCidr, subjects, context);
    this.#recorder = createEventRecorder({ client, clock, logger, component: "kube-proxy", host: node.name });
    const loop = (
      name: string,
      resyncMs: number,
      reconcile: () => Promise<void>,
      onRepeatedFailure?: NetworkOptions["onRepeatedFailure"],
    ) => new Reconciler({ name, clock, logger, coalesceMs: 20, resyncMs, onRepeatedFailure }, reconcile);
    this.#loops = {
      overlay: loop(
        "syncing the overlay network",
        60_000,
        () => this.#syncOverlay(),
        context.onRepeatedFailure,
      ),
      firewall: loop("opening the host's firewall", watchedResyncMs, () => this.#syncFirewall()),
      sandboxes: loop("repairing pod networks", watchedResyncMs, () => this.#syncSandboxes()),
    };
    this.#netfilter = watchNetfilter({
      clock,
      logger,
      families: node.families,
      onTransaction: () => {
        this.#proxy.repair();
        this.#policies.repair();
        this.#storagePorts.repair();
        this.#sourceFilter.repair();
        this.#podSources.repair();
        context.perimeter.repair();
        context.onNftablesChange?.();
      },
      onForeignChange: () => {
        this.#loops.firewall.trigger();
        this.#loops.sandboxes.trigger();
      },
      onPoll: () => {
        if (routing.takeChange() || this.#links.detachedPorts().length > 0) this.#loops.overlay.trigger();
      },
    });
    context.ranges.onChange(() => this.#loops.overlay.trigger());
    this.#nodeBurst = new BurstTrigger(clock, () => this.#onNodesChanged());
    nodes.onChange((current, old) => {
      // Heartbeats change Nodes all the time; only these parts matter here.
      if (!equalJson(networkFields(current), networkFields(old)))
        this.#nodeBurst.trigger((current ?? old)!.metadata.name);
    });
    void context.perimeter.ready.then(() => {
      this.#pending.delete("perimeter");
      this.#loops.overlay.trigger();
    });
    this.#proxy.ready.then(() => {
      this.#pending.delete("services");
      this.#onNodesChanged();
    }, this.#ready.reject);
    // Callers need not wait for `ready`, so its rejection may be unobserved.
    this.ready.catch(() => {});
  }

  readonly protect: Network["protect"] = async (pod, sandbox) => {
    // The portmap plugin has just written to a foreign table.
    if (pod.spec !== undefined && hostPorts({ spec: pod.spec }).length > 0) this.#netfilter.invalidate();
    const [hasOwnSources] = await Promise.all([
      this.#podSources.protect(),
      this.#policies.protect(pod, sandbox),
      this.#storagePorts.protect(),
    ]);
    // Policies identify pods by their addresses. Without any, a kernel that cannot filter a bridge may still run pods.
    if (!hasOwnSources && this.#policies.hasPolicies)
      throw new Error(
        "failed to restrict the pod's source addresses for NetworkPolicies; see the node's log",
      );
  };

  setExtraPorts(ports: readonly number[]): void {
    this.#extraPorts = ports;
    this.#loops.firewall.trigger();
  }

  allowMdns(devices: readonly string[]): Promise<void> {
    this.#mdnsDevices = devices;
    return this.#loops.firewall.runNow();
  }

  async close(): Promise<void> {
    this.#netfilter.close();
    this.#nodeBurst.cancel();
    this.#context.nodes.stop();
    this.#context.ranges.close();
    const components = [
      this.#proxy,
      this.#policies,
      this.#storagePorts,
      this.#sourceFilter,
      this.#podSources,
      this.#context.perimeter,
      ...Object.values(this.#loops),
      this.#podCidrReporter,
      this.#context.rangeMonitor,
    ];
    await Promise.all(components.map((each) => each.close()));
    this.#peerMonitor?.close();
    this.#context.routing[Symbol.dispose]();
  }

  #onNodesChanged(): void {
    this.#context.ranges.refresh();
    this.#sourceFilter.trigger();
    this.#loops.overlay.trigger();
    this.#loops.firewall.trigger();
  }

  async #syncOverlay(): Promise<void> {
    const { node, nodes, ranges, rangeMonitor } = this.#context;
    if (!nodes.synced) return;
    rangeMonitor.check(ranges.current);
    const unroutable = unroutableNodes(nodes.list(), node.clusterCidr);
    this.#podCidrReporter.applied(new Map([...unroutable].filter(([name]) => name === node.name)));
    const routable = nodes.list().filter(({ metadata }) => !unroutable.has(metadata.name));
    const overlay = compileOverlay(routable, node);
    if (overlay === undefined) return;
    setSysctls(node.families);
    const mtu = await this.#links.reconcile(overlay, ranges.current);
    if (this.#peerMonitor?.tunnelIP !== overlay.tunnelIP) {
      const previous = this.#peerMonitor;
      this.#peerMonitor = startPeerMonitor(overlay.tunnelIP, this.#context);
      previous?.close();
    }
    this.#peerMonitor.setPeers(overlay.peers);
    if (this.#pending.size === 0) await this.#enablePodNetwork(overlay, mtu);
  }

  async #enablePodNetwork({ blocks }: Overlay, mtu: number): Promise<void> {
    const { node, configureCni, cniDataDir } = this.#context;
    if (node.localhostNodePorts) setRouteLocalnet(true);
    await configureCni({ blocks, mtu, dataDir: cniDataDir });
    if (equalJson(this.#blocks, blocks)) return;
    this.#blocks = blocks;
    const network = { podCIDR: blocks[0]!.podCIDR, gatewayIP: blocks[0]!.gatewayIP, mtu };
    this.#ready.resolve(network);
    this.#context.onPodCIDR?.(network);
    this.#loops.sandboxes.trigger();
  }

  async #syncFirewall(): Promise<void> {
    const { node, nodes, clusterCidr, nodeIP, relayDevice } = this.#context;
    if (!nodes.synced) return;
    try {
      setSysctls(node.families);
      const peerIPs = peerAddresses(nodes.list(), node);
      const servedPorts = [...(this.#context.servedPorts ?? []), ...this.#extraPorts];
      await reconcileFirewalls(this.#runWatched, {
        clusterCidr,
        nodeIP,
        peerIPs,
        relayDevice,
        servedPorts,
        mdnsDevices: this.#mdnsDevices,
        hasReplicatedStorage: this.#storagePorts.isNeeded,
      });
    } catch (error) {
      const target = { apiVersion: "v1", kind: "Node", name: node.name, uid: node.name };
      const message = `Failed to open the host firewall, so pods may have no network: ${String(error)}`;
      this.#recorder.event(target, "Warning", "FirewallNotOpened", message);
      throw error;
    } finally {
      // Pods wait for the attempt, not for its success: the administrator may have opened what is needed.
      if (this.#pending.delete("firewall")) this.#loops.overlay.trigger();
    }
  }

  async #syncSandboxes(): Promise<void> {
    if (this.#blocks === undefined) return;
    const podCIDRs = this.#blocks.map(({ podCIDR }) => podCIDR);
    await stopSandboxesOutside(podCIDRs, this.#context);
    await reconcileHostPorts(this.#runWatched, this.#context.cniDataDir, this.#context.node.families);
  }

  /** Notifies the netfilter watch of writes to foreign tables. Tools that write rules receive them on stdin. */
  readonly #runWatched: Runner = async (program, args, options) => {
    const output = await this.#context.run(program, args, options);
    if (options?.input !== undefined) this.#netfilter.invalidate();
    return output;
  };
}

/**
 * Removes the devices, rules, firewall rules and sysctls that this package and its CNI plugins have set up. Pods lose
 * their network. All steps are attempted before a failure is reported.
 */
export async function removeNetwork(run: Runner = hostRunner): Promise<void> {
  await attemptAll([
    () => reconcileFirewalls(run, undefined),
    () => removeHostPorts(run),
    async () => setRouteLocalnet(false),
    ...[serviceTable, policyTable, dnsTable, perimeterTable]
      .flatMap((tableOf) => ipFamilies.map(tableOf))
      .map((table) => () => removeTable(run, table)),
    () => removeStorageGuard(run),
    () => removeLinks(run),
    () => removeSourceFilter(run),
    () => removeSourceGuard(run),
    releaseAddress,
    () => restoreSysctls(run),
  ]);
}

async function stopSandboxesOutside(podCIDRs: readonly string[], options: NetworkOptions): Promise<void> {
  const blocks = podCIDRs.map((each) => parseCidr(each)!);
  const staleLeases = await readLeases(
    options.cniDataDir,
    (ip) => !blocks.some((block) => cidrContains(block, parseIp(ip)!)),
  );
  if (staleLeases.length === 0) return;
  const sandboxIds = [...new Set(staleLeases.map(({ sandboxId }) => sandboxId))];
  options.logger.warn("the node's pod CIDR has changed, restarting pods with old addresses", {
    podCIDR: podCIDRs.join(),
    pods: sandboxIds.length,
  });
  await options.stopSandboxes?.(sandboxIds);
  for (const { path } of staleLeases) await rm(path, { force: true });
}

function networkFields(node: Node | undefined): unknown {
  return (
    node && [
      node.spec?.podCIDR,
      node.spec?.podCIDRs,
      node.status?.addresses?.filter(({ type }) => type === "InternalIP"),
      usesReplication(node),
    ]
  );
}
