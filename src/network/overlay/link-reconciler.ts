/**
 * Reconciles the pod bridge and the VXLAN device. A full pass starts about ten processes, so it is skipped while the
 * desired state and a snapshot of the kernel's state are unchanged.
 */
import type { Clock } from "#lib/base/ports.ts";
import { readDevices, readRouting, routingTables } from "#network/kernel/routing.ts";
import type { Device, Routing } from "#network/kernel/routing.ts";
import type { RoutingWatch } from "#network/kernel/routing-watch.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { overlay } from "./compile-overlay.ts";
import type { Overlay } from "./compile-overlay.ts";
import { attachPorts, podMtu, reconcileBridge, reconcileRangeRoutes, reconcileVxlan } from "./links.ts";
import type { ServiceAddresses } from "./links.ts";

export interface LinkReconcilerOptions {
  run: Runner;
  clock: Clock;
  routing: RoutingWatch;
  services: ServiceAddresses;
  underlayMtu?: number | undefined;
  /** Called if this process found no bridge at its start. The host has then rebooted, and no pod has a network. */
  onFirstBridge(): Promise<void>;
}

/** A periodic full pass covers what the snapshot omits, such as checksum offload and the underlay's MTU. */
const fullSyncIntervalMs = 600_000;

export class LinkReconciler {
  readonly #options: LinkReconcilerOptions;
  #hasSeenBridge = false;
  #last: { state: string; atMs: number; mtu: number } | undefined;
  #observed: { version: number; snapshot: string } | undefined;
  #observedPorts: { version: number; detached: string[] } | undefined;
  /** The indexes of the pods' devices. The kernel detaches them if the bridge is deleted. */
  #ports = new Set<number>();

  constructor(options: LinkReconcilerOptions) {
    this.#options = options;
  }

  /** Returns the pod MTU. If `addedRanges` is undefined, the routes of additional ServiceCIDRs are left unchanged. */
  async reconcile(desired: Overlay, addedRanges?: readonly string[]): Promise<number> {
    const { run, clock, services, underlayMtu } = this.#options;
    const readState = (): string =>
      JSON.stringify([desired, addedRanges, this.#snapshot(), this.detachedPorts()]);
    const state = readState();
    const atMs = clock.monotonicMs();
    if (this.#last?.state === state && atMs - this.#last.atMs < fullSyncIntervalMs) return this.#last.mtu;
    this.#last = undefined;
    const mtu = await podMtu(run, desired.nodeIP, underlayMtu);
    const wasCreated = await reconcileBridge(run, desired, mtu, services);
    if (wasCreated && !this.#hasSeenBridge) await this.#options.onFirstBridge();
    this.#hasSeenBridge = true;
    await attachPorts(run, this.detachedPorts());
    if (addedRanges !== undefined) await reconcileRangeRoutes(run, desired, addedRanges);
    await reconcileVxlan(run, desired, mtu);
    // Only a snapshot that needed no repair is known to be correct.
    if (state === readState()) this.#last = { state, atMs, mtu };
    return mtu;
  }

  /**
   * Returns the names of the devices that were ports of the bridge, and now belong to none. Call this regularly, because
   * it also records the new ports. It reads the devices only if they may have changed.
   */
  detachedPorts(): string[] {
    const version = this.#options.routing.deviceVersion();
    if (this.#observedPorts?.version !== version)
      this.#observedPorts = { version, detached: this.#trackPorts(readDevices()) };
    return this.#observedPorts.detached;
  }

  /** Reads the kernel's state only if it has changed. */
  #snapshot(): string {
    const version = this.#options.routing.version();
    if (this.#observed?.version !== version)
      this.#observed = { version, snapshot: snapshotOf(readRouting()) };
    return this.#observed.snapshot;
  }

  #trackPorts(devices: readonly Device[]): string[] {
    const bridge = devices.find(({ name }) => name === overlay.bridge);
    const ports = devices.filter(({ index, master }) =>
      master === undefined ? this.#ports.has(index) : master === bridge?.index,
    );
    this.#ports = new Set(ports.map(({ index }) => index));
    return ports.filter(({ master }) => master === undefined).map(({ name }) => name);
  }
}

/** Omits the link-local addresses and routes, which the kernel adds when the first pod starts. */
function snapshotOf({ devices, addresses, routes, neighbours }: Routing): string {
  const isOwn = (device: string): boolean => device === overlay.bridge || device === overlay.device;
  return JSON.stringify([
    devices.filter(({ name }) => isOwn(name)),
    addresses.filter(({ device, address }) => isOwn(device) && !address.startsWith("fe80:")),
    routes.filter(
      ({ table, destination, nextHops }) =>
        table === routingTables.main && isOwn(nextHops[0]!.device) && !destination.startsWith("fe80:"),
    ),
    neighbours.filter(({ device, isPermanent }) => device === overlay.device && isPermanent),
  ]);
}
