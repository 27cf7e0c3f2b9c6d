/**
 * Runs the service proxy, Trivet's equivalent of kube-proxy. It watches Services and EndpointSlices, applies their
 * nftables rules, and then deletes the conntrack entries that no longer match the rules.
 */
import { Metrics } from "#lib/base/metrics.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { createInformer } from "#kube/client/informer.ts";
import { objectKey } from "#kube/client/object-store.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import {
  nthAddressInCidr,
  wildcardAddress,
  splitCidrs,
  familiesIn,
  filterByFamily,
} from "#kube/kinds/ip-families.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { closedPortsOf } from "#kube/contracts/closed-ports.ts";
import { networkConditions } from "#kube/contracts/conditions.ts";
import type { AddedServiceCidrs } from "./added-service-cidrs.ts";
import { watchFailover } from "#network/dns/failover-watch.ts";
import type { FailoverWatch } from "#network/dns/failover-watch.ts";
import { attemptAll } from "#network/kernel/tools.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { ClosedPorts } from "./closed-ports.ts";
import type { ProxyNode } from "./compile-hooks.ts";
import { HealthChecks } from "./health-checks.ts";
import { serveWhenFree } from "#lib/http/health-server.ts";
import { addressesOfNode, HostUsageReader } from "./host-usage.ts";
import type { OwnPorts } from "./host-usage.ts";
import type { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import { peerAddresses } from "#network/overlay/compile-overlay.ts";
import { ProblemReporter } from "#network/state/problem-reporter.ts";
import { ProxyHealth } from "./proxy-health.ts";
import { ProxyMeter } from "./proxy-meter.ts";
import { Quarantine } from "#network/nftables/quarantine.ts";
import { RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { EndpointSlice, Node, Service } from "#network/state/objects.ts";
import { serviceKeysOf, servicesWithChangedReachability } from "./service-port.ts";
import { ServiceTable } from "./service-table.ts";
import { StaleFlows } from "./stale-flows.ts";

export interface ProxyOptions {
  client: Client;
  node: ProxiedNode;
  nodes: Informer<Node>;
  ranges: AddedServiceCidrs;
  /** Reports which other nodes respond to pings. */
  machines: ReachabilityTracker;
  /** The node's ports that Services must not intercept. */
  ownPorts?: OwnPorts | undefined;
  clock: Clock;
  logger: Logger;
  run: Runner;
  onRepeatedFailure?: ((message: string) => void) | undefined;
  metrics?: Metrics | undefined;
}

/** Like `ProxyNode`, but with the CIDRs and addresses of all IP families. */
interface ProxiedNode extends Pick<
  ProxyNode,
  "name" | "clusterCidr" | "podDevicePrefixes" | "serviceCidr" | "ownServiceIPs" | "localhostNodePorts"
> {
  nodeIPs: readonly string[];
  hasExternalCni?: boolean;
}

export interface ServiceProxy {
  /** Resolves when the rules are first applied. Rejects if the proxy is closed before its informers have synced. */
  readonly ready: Promise<void>;
  /** Writes the rules again if another process has removed them. */
  repair(): void;
  close(): Promise<void>;
}

/** These are kube-proxy's ports, which load balancers and tools expect. */
export const healthPort = 10_256;
const metricsAddress = { host: "127.0.0.1", port: 10_249 };

export function startProxy(options: ProxyOptions): ServiceProxy {
  return new Proxier(options);
}

class Proxier implements ServiceProxy {
  readonly #ready = Promise.withResolvers<void>();
  readonly ready = this.#ready.promise;
  readonly #options: ProxyOptions;
  readonly #services: Informer<Service>;
  readonly #slices: IndexedInformer<EndpointSlice>;
  readonly #source = {
    service: (key: string) => this.#services.get(key),
    slicesOf: (key: string) => this.#slices.byIndex("service", key),
  };
  readonly #families: FamilyState[];
  readonly #hosts: HostUsageReader;
  readonly #health: ProxyHealth;
  readonly #meter: ProxyMeter;
  readonly #servers: { close(): Promise<void> }[];
  readonly #checks: HealthChecks;
  readonly #reporter: ProblemReporter;
  readonly #reconciler: Reconciler;
  readonly #burst: BurstTrigger;
  readonly #unsubscribe: () => void;
  readonly #dns: FailoverWatch;
  /** The keys of the Services that must be recompiled. */
  readonly #changed = new Set<string>();
  /** The Services that have external addresses. */
  readonly #exposed = new Map<string, Service>();
  readonly #closedPorts = new ClosedPorts();
  /** Matches the addresses on unreachable nodes, which the compiled rules avoid. */
  #avoided: ReachabilityTracker["avoidance"]["covers"];

  constructor(options: ProxyOptions) {
    const { client, clock, logger, node, nodes, machines: reachability, metrics = new Metrics() } = options;
    this.#options = options;
    this.#services = createInformer({ client, clock, logger, resource: resources.services });
    const indexes = { service: serviceKeysOf };
    this.#slices = createInformer({ client, clock, logger, resource: resources.endpointSlices, indexes });
    this.#families = familiesIn(node.serviceCidr).map((family) => familyState(family, options));
    this.#hosts = new HostUsageReader(options);
    this.#health = new ProxyHealth(clock, () => nodes.get(node.name), metrics);
    this.#meter = new ProxyMeter(metrics, clock, familiesIn(node.serviceCidr));
    const host = wildcardAddress(node.serviceCidr);
    this.#servers = [
      serveWhenFree(
        { host, port: healthPort },
        (path) => this.#health.handleHealthRequest(path),
        clock,
        logger,
      ),
      serveWhenFree(metricsAddress, (path) => this.#health.handleMetricsRequest(path), clock, logger),
    ];
    const { slicesOf } = this.#source;
    const isProxyHealthy = () => this.#health.isAlive;
    this.#checks = new HealthChecks({ nodeName: node.name, host, slicesOf, isProxyHealthy, clock, logger });
    const subjects = { apiVersion: "v1", kind: "Service", informer: this.#services };
    this.#reporter = new ProblemReporter(networkConditions.services, subjects, options);
    const loop = { name: "syncing the Service rules", clock, logger, coalesceMs: 20, resyncMs: 30_000 };
    this.#reconciler = new Reconciler({ ...loop, onRepeatedFailure: options.onRepeatedFailure }, () =>
      this.#sync(),
    );
    this.#burst = new BurstTrigger(clock, () => this.#reconciler.trigger());
    this.#avoided = reachability.avoidance.covers;
    this.#unsubscribe = reachability.onAvoidance(() => this.#reconciler.trigger());
    this.#dns = watchFailover(options, () => this.#reconciler.trigger());
    this.#addEventHandlers();
  }

  repair(): void {
    if (this.#families.some(({ applier }) => applier.isLost())) this.#reconciler.trigger();
  }

  async close(): Promise<void> {
    this.#unsubscribe();
    this.#burst.cancel();
    this.#dns.stop();
    this.#services.stop();
    this.#slices.stop();
    await Promise.all([this.#reconciler, ...this.#servers].map((each) => each.close()));
    await Promise.all([this.#checks.close(), this.#reporter.close()]);
  }

  #addEventHandlers(): void {
    const { node, nodes, ranges } = this.#options;
    const recompile = (keys: readonly string[], cause: KubeObject): void => {
      for (const key of keys) this.#changed.add(key);
      this.#burst.trigger(objectKey(cause));
    };
    this.#services.onChange((service, old) => {
      const key = objectKey((service ?? old)!);
      if (service?.spec?.externalIPs?.length || service?.status?.loadBalancer?.ingress?.length) {
        this.#exposed.set(key, service);
        this.#hosts.invalidate();
      } else this.#exposed.delete(key);
      this.#closedPorts.update(key, service);
      recompile([key], (service ?? old)!);
    });
    this.#slices.onChange((slice, old) => {
      this.#meter.sliceChanged(slice, old);
      recompile(
        [slice, old].flatMap((each) => (each ? serviceKeysOf(each) : [])),
        (slice ?? old)!,
      );
    });
    ranges.onChange(() => {
      this.#hosts.invalidate();
      this.#reconciler.trigger();
    });
    nodes.onChange((current, old) => {
      const changed = (current ?? old)!;
      if (changed.metadata.name === node.name) {
        if (zoneOf(current) !== zoneOf(old)) recompile(this.#services.list().map(objectKey), changed);
        if (closedPortsOf(current).join() !== closedPortsOf(old).join()) this.#reconciler.trigger();
      }
      // External addresses must not capture the nodes' ports, and closed ports admit the nodes' addresses.
      if (addressesOfNode(current).join() === addressesOfNode(old).join()) return;
      this.#hosts.invalidate();
      recompile([], changed);
    });
    const synced = [nodes, this.#services, this.#slices].map((informer) => informer.whenSynced());
    Promise.all(synced).then(() => this.#reconciler.trigger(), this.#ready.reject);
  }

  async #sync(): Promise<void> {
    const { nodes, machines: reachability, logger } = this.#options;
    if (!nodes.synced || !this.#services.synced || !this.#slices.synced) return;
    const fail = (error: unknown) => this.#reporter.failed(error);
    this.#health.beginUpdate();
    const endSync = this.#meter.beginSync();
    if (this.#exposed.size > 0) await this.#hosts.refresh(this.#exposed.values()).catch(fail);
    const { avoidance } = reachability;
    if (avoidance.covers !== this.#avoided)
      for (const key of servicesWithChangedReachability(this.#avoided, avoidance.covers, this.#slices.list()))
        this.#changed.add(key);
    this.#avoided = avoidance.covers;
    // All families are compiled before the first write, during which more Services may change.
    const writes = this.#families.map((state) => this.#compile(state));
    for (const key of this.#changed) this.#checks.update(key, this.#services.get(key));
    this.#changed.clear();
    await attemptAll(writes).catch(fail);
    this.#reporter.applied(new Map(this.#families.flatMap(({ table }) => [...table.rejected])));
    this.#health.endUpdate();
    endSync();
    this.#ready.resolve();
    try {
      for (const each of this.#families.flatMap(({ flows }) => flows)) await each.deleteStale(avoidance);
    } catch (error) {
      // Failing the sync would delay rule changes by its backoff. The next sync tries again.
      logger.warn("failed to delete stale conntrack entries", { error: String(error) });
    }
  }

  /** Compiles the changed Services, and returns a function that writes the result to the kernel. */
  #compile({ family, table, flows, applier, quarantine }: FamilyState): () => Promise<void> {
    const { node, nodes, ranges } = this.#options;
    const zone = zoneOf(nodes.get(node.name));
    const closed = closedPorts(this.#closedPorts.on(nodes.get(node.name)), node.name, nodes, family);
    const dnsFailover = this.#dns.planFor(family);
    const view = {
      ...nodeForFamily(node, family, ranges.current),
      zone,
      closed,
      dnsFailover,
      avoids: this.#avoided,
    };
    const change = table.update(this.#changed, this.#source, view, this.#hosts.current);
    for (const each of flows) each.recordChange(change);
    for (const key of this.#changed) quarantine.release(key);
    return async () => {
      const outcome = await quarantine.apply(table.quarantined(view, (parts) => applier.applyParts(parts)));
      if (outcome === "replaced") for (const each of flows) each.markAll();
    };
  }
}

type FamilyState = ReturnType<typeof familyState>;

function familyState(family: IpFamily, { run, clock, logger }: ProxyOptions) {
  const table = new ServiceTable(family);
  const flows = (["tcp", "udp", "sctp"] as const).map((protocol) => new StaleFlows(family, protocol, table));
  const applier = new RulesetApplier(run, logger);
  return { family, table, flows, applier, quarantine: new Quarantine(run, clock) };
}

export function nodeForFamily(
  node: ProxiedNode,
  family: IpFamily,
  addedRanges: readonly string[] = [],
): ProxyNode {
  return {
    ...node,
    family,
    nodeIP: filterByFamily(family, node.nodeIPs)[0],
    clusterCidr: filterByFamily(family, splitCidrs(node.clusterCidr))[0]!,
    serviceCidr: filterByFamily(family, splitCidrs(node.serviceCidr))[0]!,
    apiServiceIP: filterByFamily(family, [nthAddressInCidr(node.serviceCidr, 1)])[0],
    addedRanges: filterByFamily(family, addedRanges),
  };
}

/** The Node and the Services are read before any rule is written, so no rule serves a closed port, even after a reboot. */
function closedPorts(
  ports: number[],
  name: string,
  nodes: Informer<Node>,
  family: IpFamily,
): ProxyNode["closed"] {
  if (ports.length === 0) return undefined;
  return { ports, nodeIPs: filterByFamily(family, peerAddresses(nodes.list(), { name })) };
}

function zoneOf(node: Node | undefined): string | undefined {
  return node?.metadata.labels?.["topology.kubernetes.io/zone"];
}
