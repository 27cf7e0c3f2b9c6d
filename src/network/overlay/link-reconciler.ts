/**
 * Reconciles the pod bridge and the VXLAN device. A full pass starts eight processes, so it is skipped while the
 * desired state and a cheap snapshot of the kernel's state are unchanged.
 */
import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";

import type { Clock } from "#lib/base/ports.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { overlay } from "./compile-overlay.ts";
import type { Overlay } from "./compile-overlay.ts";
import { podMtu, reconcileBridge, reconcileRangeRoutes, reconcileVxlan } from "./links.ts";
import type { ServiceAddresses } from "./links.ts";

export interface LinkReconcilerOptions {
  run: Runner;
  clock: Clock;
  services: ServiceAddresses;
  underlayMtu?: number | undefined;
  /** Called if this process found no bridge at its start. The host has then rebooted, and no pod has a network. */
  onFirstBridge(): Promise<void>;
}

/** A periodic full pass covers what the snapshot omits: MTUs, checksum offload and FDB entries. */
const fullSyncIntervalMs = 600_000;

export class LinkReconciler {
  readonly #options: LinkReconcilerOptions;
  #hasSeenBridge = false;
  #last: { state: string; atMs: number; mtu: number } | undefined;

  constructor(options: LinkReconcilerOptions) {
    this.#options = options;
  }

  /** Returns the pod MTU. If `addedRanges` is undefined, the routes of additional ServiceCIDRs are left unchanged. */
  async reconcile(desired: Overlay, addedRanges?: readonly string[]): Promise<number> {
    const { run, clock, services, underlayMtu } = this.#options;
    const state = JSON.stringify([desired, addedRanges, snapshotLinks(desired)]);
    const atMs = clock.monotonicMs();
    if (this.#last?.state === state && atMs - this.#last.atMs < fullSyncIntervalMs) return this.#last.mtu;
    this.#last = undefined;
    const mtu = await podMtu(run, desired.nodeIP, underlayMtu);
    const wasCreated = await reconcileBridge(run, desired, mtu, services);
    if (wasCreated && !this.#hasSeenBridge) await this.#options.onFirstBridge();
    this.#hasSeenBridge = true;
    if (addedRanges !== undefined) await reconcileRangeRoutes(run, desired, addedRanges);
    await reconcileVxlan(run, desired, mtu);
    // Only a snapshot that needed no repair is known to be correct.
    if (state === JSON.stringify([desired, addedRanges, snapshotLinks(desired)]))
      this.#last = { state, atMs, mtu };
    return mtu;
  }
}

/** Reads the addresses, the routes and the tunnel's IPv4 neighbours without starting a process. */
function snapshotLinks({ blocks }: Overlay): unknown {
  const devices = networkInterfaces();
  const lines = (table: string, device: string): string[] =>
    readFileSync(`/proc/net/${table}`, "utf8")
      .split("\n")
      .filter((line) => line.includes(device));
  // Keep the destination, source, next hop and metric, and drop the counters that follow.
  const ipv6Routes = (device: string): string[] =>
    blocks.some(({ podCIDR }) => familyOf(podCIDR) === "IPv6")
      ? lines("ipv6_route", device).map((line) => line.split(" ", 6).join())
      : [];
  return [
    [overlay.bridge, overlay.device].map((device) => [
      devices[device],
      lines("route", device),
      ipv6Routes(device),
    ]),
    lines("arp", overlay.device),
  ];
}
