/**
 * Announces LoadBalancer IPs from the configured address pool with ARP or NDP, like MetalLB's layer 2 mode. A node
 * holds the addresses for which it is elected, after probing the link for conflicts. It never waits for the API.
 */
import type { HostReachability } from "#kube/contracts/host-reachability.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { canHoldAddress } from "#kube/contracts/load-balancing.ts";
import type { BalancerNode } from "#kube/contracts/load-balancing.ts";
import type { Service } from "#network/state/objects.ts";
import { hostRunner } from "#network/kernel/tools.ts";
import { removeTable, RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import { winsService } from "./election.ts";
import type { Candidate } from "./election.ts";
import { AddressHolder } from "./holder.ts";
import type { AddressClaim } from "./holder.ts";
import { floatingAddressMetrics } from "./link/devices.ts";
import { hasLocalTrafficPolicy } from "./service-addresses.ts";
import type { PoolAddress } from "./service-addresses.ts";
import { compilePoolFilter, poolFilterTable } from "./pool-filter.ts";
import type { AddressConflicts } from "./address-conflicts.ts";

export interface PoolView {
  addresses: ReadonlyMap<string, PoolAddress>;
  nodes: readonly BalancerNode[];
  servingNodes(service: Service): ReadonlySet<string>;
}

export interface PoolAnnouncerOptions {
  nodeName: string;
  /** Returns undefined until all informers have synced. */
  view(): PoolView | undefined;
  conflicts: AddressConflicts;
  /** Reports which other nodes respond to pings. */
  machines: HostReachability;
  clock: Clock;
  logger: Logger;
}

/**
 * The kernel removes an address that is not renewed within this time. The lifetime outlasts a restart of Trivet, and
 * expires soon after the node is marked NotReady.
 */
const lifetimeSeconds = 45;
const renewalMs = 10_000;
const handoverMs = 3000;
/** An address that has been assigned to another node for this long counts as probed for conflicts. */
const verifiedAfterMs = 3000;

export class PoolAnnouncer {
  readonly #options: PoolAnnouncerOptions;
  readonly #holder: AddressHolder;
  #filter: RulesetApplier | undefined;
  readonly #reconciler: Reconciler;
  readonly #unsubscribe: () => void;
  /** Maps each address that another node holds to the time since which that has been so. */
  #elsewhereSinceMs = new Map<string, number>();
  /** Maps each address that is moving to another node to the time until which this node keeps it. */
  #handovers = new Map<string, number>();
  #handoverTimer: Timer | undefined;
  /** Initially true, because a previous process may have left the table behind. */
  #hasFilter = true;
  #hasReachabilityChanged = false;

  constructor(options: PoolAnnouncerOptions) {
    const { clock, logger } = options;
    this.#options = options;
    this.#holder = new AddressHolder(floatingAddressMetrics.services, clock, logger);
    this.#reconciler = new Reconciler(
      { name: "reconciling the load balancer addresses", clock, logger, coalesceMs: 5, resyncMs: renewalMs },
      () => this.#reconcile(),
    );
    this.#unsubscribe = options.machines.onChange(() => {
      this.#hasReachabilityChanged = true;
      this.trigger();
    });
  }

  /** True if no pool address or rule remains on the host. */
  get isIdle(): boolean {
    return !this.#hasFilter;
  }

  trigger(): void {
    this.#reconciler.trigger();
  }

  /** The addresses stay assigned. */
  async close(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.close();
    this.#handoverTimer?.cancel();
    this.#holder[Symbol.dispose]();
  }

  async #reconcile(): Promise<void> {
    const { nodeName, machines: reachability, conflicts, clock } = this.#options;
    const view = this.#options.view();
    if (view === undefined || (view.addresses.size === 0 && !this.#hasFilter)) return;
    const nodes = view.nodes.map((node) => ({
      ...node,
      isUnreachable: reachability.reachOf(node.name) === "silent",
    }));
    const held = this.#holder.held();
    await this.#applyFilter(view, held);
    const elected = this.#elect(view, nodes);
    const nowMs = clock.monotonicMs();
    const sinceMs = (address: string): number => this.#elsewhereSinceMs.get(address) ?? nowMs;
    // The previous holder has already probed for conflicts, so a failover skips that delay.
    const isVerified = (address: string): boolean =>
      nowMs - sinceMs(address) > verifiedAfterMs &&
      !nodes.some(({ offer }) => offer?.foreignAddresses.includes(address));
    await conflicts.probe(
      [...elected.keys()].filter((each) => !held.includes(each) && !isVerified(each)),
      nodes,
    );
    const elsewhere = [...view.addresses.keys()].filter((address) => !elected.has(address));
    this.#elsewhereSinceMs = new Map(elsewhere.map((address) => [address, sinceMs(address)]));
    const claims = [
      ...[...elected.values()].filter(({ address }) => !conflicts.has(address)),
      ...this.#handOver(held.filter((address) => elsewhere.includes(address))),
    ];
    // Also announce when reachability changes, because a partitioned node may have announced these addresses itself.
    if (this.#holder.hold(claims) || this.#hasReachabilityChanged)
      this.#holder.announce({ repeat: reachesHalfOfNodes(nodes, nodeName) });
    this.#hasReachabilityChanged = false;
    await this.#applyFilter(view, []);
  }

  #elect(view: PoolView, nodes: readonly Candidate[]): Map<string, AddressClaim> {
    const elected = new Map<string, AddressClaim>();
    const self = nodes.find(({ name }) => name === this.#options.nodeName);
    if (self === undefined) return elected;
    for (const [address, { services }] of view.addresses) {
      const serving = services.filter(hasLocalTrafficPolicy).map((service) => view.servingNodes(service));
      if (!winsService(address, self, nodes, serving)) continue;
      // Without a second candidate, no node could take over, so the address does not expire.
      const second = nodes.find((node) => node !== self && canHoldAddress(node, address));
      elected.set(address, { address, lifetimeSeconds: second && lifetimeSeconds });
    }
    return elected;
  }

  /** Keeps the addresses briefly, because the next holder may learn of its election later than this node. */
  #handOver(addresses: string[]): AddressClaim[] {
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const deadlines = addresses.map(
      (each) => [each, this.#handovers.get(each) ?? nowMs + handoverMs] as const,
    );
    this.#handovers = new Map(deadlines.filter(([, endMs]) => endMs > nowMs));
    this.#handoverTimer?.cancel();
    if (this.#handovers.size > 0)
      this.#handoverTimer = clock.setTimer(Math.min(...this.#handovers.values()) - nowMs, () =>
        this.trigger(),
      );
    return [...this.#handovers.keys()].map((address) => ({ address, lifetimeSeconds, isHandedOver: true }));
  }

  /**
   * Allows only Service ports and ICMP at the pool addresses. Every node filters all of them in advance, so that a
   * failover does not have to run `nft`.
   */
  async #applyFilter({ addresses }: PoolView, held: readonly string[]): Promise<void> {
    const ports = new Map(
      [...held, ...addresses.keys()].map((each) => [each, addresses.get(each)?.ports ?? []]),
    );
    if (ports.size === 0) {
      this.#filter = undefined;
      if (this.#hasFilter) await removeTable(hostRunner, poolFilterTable);
    } else
      await (this.#filter ??= new RulesetApplier(hostRunner, this.#options.logger)).apply(
        compilePoolFilter(ports),
      );
    this.#hasFilter = ports.size > 0;
  }
}

/** A node that reaches less than half of the nodes may be the last survivor, or may itself be partitioned. */
function reachesHalfOfNodes(nodes: readonly Candidate[], self: string): boolean {
  const counted = nodes.filter(({ name, isReady }) => isReady || name === self);
  return counted.filter(({ isUnreachable }) => !isUnreachable).length * 2 >= counted.length;
}
