/**
 * Keeps IPAddress objects consistent with Services. Both are written in one transaction, but they diverge if a client
 * edits or deletes an IPAddress.
 *
 * Every server runs the repair. This is safe because its caches show both kinds at the same revision, and a repair
 * transaction fails if its inputs have changed.
 */
import type { Backend } from "#lib/backend/backend.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import { ipAddressOf, isAllocated, parentService } from "#kube/kinds/networking/ip-address.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import { residentOf } from "#apiserver/registry/cache/evictable-entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import type { Companions } from "#apiserver/registry/registry.ts";
import type { IPAddress } from "#kube/kinds/types/networking-v1.d.ts";
import { type ClusterIpAllocator, clusterIpsOf, compareUnchanged } from "./cluster-ip-allocator.ts";

export interface AddressRepairOptions {
  clusterIps: ClusterIpAllocator;
  backend: Pick<Backend, "transact">;
  clock: Clock;
  logger: Logger;
}

const batchDelayMs = 500;
const retryIntervalMs = 5000;
/** Upstream's grace period, after which an IPAddress without a Service counts as leaked. */
const leakedAfterMs = 60_000;

export class AddressRepair {
  readonly #options: AddressRepairOptions;
  /** The IPs to check in the next pass. */
  #dirty = new Set<string>();
  /** Stays set until the pass has finished, so that passes do not overlap. */
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: AddressRepairOptions) {
    this.#options = options;
  }

  start(): void {
    const { services, ipAddresses } = this.#options.clusterIps;
    const enqueueService = (entry: ListedEntry | undefined): void =>
      clusterIpsOf(entry && residentOf(entry).decode()).forEach((address) => this.#enqueue(address));
    for (const entry of services.cache.list("")) enqueueService(entry);
    for (const { name } of ipAddresses.cache.list("")) this.#enqueue(name);
    services.cache.subscribe(({ entry, previous }) => [entry, previous].forEach(enqueueService));
    ipAddresses.cache.subscribe(({ entry }) => this.#enqueue(entry.name));
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #enqueue(address: string): void {
    if (parseIp(address) === undefined) return;
    this.#dirty.add(address);
    this.#schedule(batchDelayMs);
  }

  #schedule(delayMs: number): void {
    if (!this.#closed) this.#timer ??= this.#options.clock.setTimer(delayMs, () => void this.#repairAll());
  }

  async #repairAll(): Promise<void> {
    const { backend, clusterIps, logger } = this.#options;
    const remaining = this.#dirty;
    this.#dirty = new Set();
    let holders: Map<string, Entry> | undefined;
    const holderOf = (address: string): Entry | undefined =>
      (holders ??= new Map(
        clusterIps.services.cache
          .list("")
          .flatMap((each) => clusterIpsOf(each.decode()).map((held) => [held, each])),
      )).get(address);
    try {
      for (const address of remaining) {
        if (this.#closed) return;
        const repair = this.#planRepair(address, holderOf);
        if (repair === "later") continue;
        if (repair !== undefined) {
          const { succeeded } = await backend.transact({
            compare: repair.compare,
            success: repair.operations,
            failure: [],
          });
          if (succeeded) logger.info("repaired IPAddress", { address });
        }
        remaining.delete(address);
      }
    } catch (error) {
      logger.warn("failed to repair IPAddresses; will retry", { error: String(error) });
    }
    const delayMs = this.#dirty.size > 0 ? batchDelayMs : retryIntervalMs;
    this.#dirty = this.#dirty.union(remaining);
    this.#timer = undefined;
    if (this.#dirty.size > 0) this.#schedule(delayMs);
  }

  /**
   * Returns the repair, "later" to retry, or undefined if none is needed. `holderOf` scans all Services, so it is
   * called only after an inconsistency is found.
   */
  #planRepair(
    address: string,
    holderOf: (address: string) => Entry | undefined,
  ): Companions | "later" | undefined {
    const { clusterIps, clock } = this.#options;
    // An object that cannot be decrypted would appear to be deleted.
    if (clusterIps.services.cache.unreadable.size + clusterIps.ipAddresses.cache.unreadable.size > 0)
      return "later";
    const entry = clusterIps.cachedIpAddress(address);
    const record = entry?.decode() as IPAddress | undefined;
    const parent = record && this.#parentOf(record);
    if (clusterIps.isUsedByService(address)) {
      if (record !== undefined && parent !== undefined && matchesService(parent, record)) return undefined;
      const holder = holderOf(address);
      if (holder === undefined) return "later";
      const { compare, operations } = clusterIps.putIpAddress(holder.decode(), address);
      return { compare: [...compare, compareUnchanged(holder.key, holder)], operations };
    }
    if (entry === undefined || record === undefined || !isAllocated(record)) return undefined;
    const ageMs = clock.nowMs() - Date.parse(record.metadata.creationTimestamp ?? "");
    if (parent === undefined && ageMs < leakedAfterMs) return "later";
    return {
      compare: [compareUnchanged(entry.key, entry)],
      operations: [{ type: "delete", key: entry.key }],
    };
  }

  #parentOf(record: IPAddress): Entry | undefined {
    const { cache, keyPrefix } = this.#options.clusterIps.services;
    const name = parentService(record);
    return name === undefined ? undefined : cache.get(keyPrefix + name);
  }
}

function matchesService(parent: Entry, { metadata: { name, labels } }: IPAddress): boolean {
  const service = parent.decode();
  if (name === undefined || !clusterIpsOf(service).includes(name)) return false;
  const desiredLabels = ipAddressOf(service, name).metadata.labels ?? {};
  return Object.entries(desiredLabels).every(([key, value]) => labels?.[key] === value);
}
