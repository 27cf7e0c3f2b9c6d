/**
 * Allocates cluster IPs, using this server's caches of ServiceCIDRs, IPAddresses and Services. The caches may be stale,
 * so `reserve` turns an allocation into transaction comparisons, and the datastore decides.
 *
 * Each allocated IP has two keys. The IPAddress object is visible to clients, who may delete it. The reservation key
 * guarantees that no two Services share an IP.
 */
import type { Compare, Operation } from "#lib/backend/backend.ts";
import type { Clock, Random } from "#lib/base/ports.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { type IpFamily, splitCidrs } from "#kube/kinds/ip-families.ts";
import {
  type Cidr,
  formatCidr,
  formatIp,
  hostBitsOf,
  parseCidr,
  parseIp,
  addressBitLength,
} from "#kube/kinds/ip.ts";
import { ipAddress, ipAddressOf } from "#kube/kinds/networking/ip-address.ts";
import {
  type ServiceCidr,
  defaultServiceCidrName,
  isAllocatableIp,
} from "#kube/kinds/networking/service-cidr.ts";
import { parseServiceCidrs } from "#kube/kinds/networking/service-cidr-ranges.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import { zeroOf } from "#kube/kinds/go/zero-values.ts";
import { updateManagedFields } from "#kube/patch/apply/managed-fields.ts";
import { CacheIndex } from "#apiserver/registry/cache/cache-index.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import { newUid } from "#lib/base/uid.ts";
import type { Companions, ResourceRegistry, StoredResource } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { timestamp } from "#kube/kinds/time.ts";

/** A CIDR that is open for allocation, and the comparisons which verify that it still is. */
interface OpenRange {
  block: Cidr;
  compare: Compare[];
}

const reservationPrefix = "/registry/trivet/serviceips/";
/**
 * Nodes and certificates depend on the IPs of these Services, so they may use the default range even while it is being
 * drained.
 */
const systemServices = ["default/kubernetes", "kube-system/kube-dns"];

export class ClusterIpAllocator {
  /** The IP families of the default range, primary first. An additional ServiceCIDR cannot add a family. */
  readonly families: IpFamily[];
  readonly services: StoredResource;
  readonly ipAddresses: StoredResource;
  readonly #serviceCidrs: StoredResource;
  readonly #defaultBlocks: Cidr[];
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #usedIps: CacheIndex;

  constructor(options: { registry: ResourceRegistry; clock: Clock; random: Random; serviceCidr: string }) {
    const { registry } = options;
    this.#defaultBlocks = splitCidrs(options.serviceCidr).map((text) => {
      const block = parseCidr(text);
      if (block === undefined) throw new RangeError(`${text} is not an address range`);
      return { ...block, value: block.value - hostBitsOf(block) };
    });
    this.families = this.#defaultBlocks.map(familyOfBlock);
    this.services = storedOf(registry.builtIn("", "services"));
    this.ipAddresses = storedOf(registry.builtIn("networking.k8s.io", "ipaddresses"));
    this.#serviceCidrs = storedOf(registry.builtIn("networking.k8s.io", "servicecidrs"));
    this.#clock = options.clock;
    this.#random = options.random;
    this.#usedIps = new CacheIndex(
      () => this.services.cache,
      (entry) => clusterIpsOf(entry.decode()),
    );
  }

  /** The cluster IP of the `kubernetes` Service. */
  get kubernetesServiceIp(): string {
    return addressAt(this.#defaultBlocks[0]!, 1);
  }

  /** Returns the placeholder IP for a dry run: the network address, which no Service can have. */
  dryRunIp(family: IpFamily): string {
    return addressAt(this.#firstBlock(family)!, 0);
  }

  #firstBlock(family: IpFamily): Cidr | undefined {
    const blocks = [...this.#openRanges().map(({ block }) => block), ...this.#defaultBlocks];
    return blocks.find((block) => familyOfBlock(block) === family);
  }

  /** Returns a free IP from the first range that has one, or undefined if all ranges are full. */
  findFree(family: IpFamily): string | undefined {
    for (const { block } of this.#openRanges().filter((each) => familyOfBlock(each.block) === family))
      for (const address of candidates(block, this.#random)) if (!this.#isTaken(address)) return address;
    return undefined;
  }

  /**
   * Returns the reason why a Service cannot have the IP that it requests, if any. A dry run checks only the range, as
   * it does upstream.
   */
  allocationError(service: KubeObject, address: string, dryRun: boolean): string | undefined {
    if (this.#rangeFor(service, address) !== undefined)
      return !dryRun && this.#isTaken(canonicalAddress(address))
        ? "provided IP is already allocated"
        : undefined;
    const block = dryRun ? this.#firstBlock(address.includes(":") ? "IPv6" : "IPv4") : undefined;
    return block === undefined
      ? "the provided network does not match the current range"
      : `the provided IP (${address}) is not in the valid range. The range of valid IPs is ${formatCidr(block)}`;
  }

  /**
   * Returns the comparisons and writes that reserve an IP. The transaction fails if the IP has been taken or its range
   * has changed.
   */
  reserve(service: KubeObject, address: string): Companions {
    const parts = [reservation(reservationPrefix + address, service), this.putIpAddress(service, address)];
    return {
      compare: [
        ...parts.flatMap((each) => each.compare),
        ...(this.#rangeFor(service, address)?.compare ?? []),
      ],
      operations: parts.flatMap((each) => each.operations),
    };
  }

  /**
   * Returns the write of the Service's IPAddress. It succeeds only if the cached IPAddress, or its absence, is current.
   */
  putIpAddress(service: KubeObject, address: string): Companions {
    const object = ipAddressOf(service, address);
    const now = timestamp(this.#clock.nowMs());
    const { schemaName } = ipAddress;
    Object.assign(object.metadata, { uid: newUid(this.#random), creationTimestamp: now });
    updateManagedFields({
      live: undefined,
      updated: object,
      blank: zeroOf(schemaName),
      manager: "kube-apiserver",
      apiVersion: "networking.k8s.io/v1",
      schema: findSchema(schemaName),
      now,
    });
    const key = this.ipAddresses.keyPrefix + address;
    const put: Operation = { type: "put", key, value: this.ipAddresses.codec.encode(object) };
    return { compare: [compareUnchanged(key, this.cachedIpAddress(address))], operations: [put] };
  }

  /** Returns the keys to delete in order to release the IPs. */
  keysOf(addresses: readonly string[]): string[] {
    return addresses.flatMap((address) => [
      reservationPrefix + address,
      this.ipAddresses.keyPrefix + address,
    ]);
  }

  cachedIpAddress(address: string): Entry | undefined {
    return this.ipAddresses.cache.get(this.ipAddresses.keyPrefix + address);
  }

  /** Returns true if a Service uses the IP. */
  isUsedByService(address: string): boolean {
    return this.#usedIps.has(address);
  }

  #isTaken(address: string): boolean {
    return this.isUsedByService(address) || this.cachedIpAddress(address) !== undefined;
  }

  #rangeFor(service: KubeObject, address: string): OpenRange | undefined {
    const ip = parseIp(address);
    const systemRanges = systemServices.includes(nameOf(service)) ? this.#configuredRanges() : [];
    return ip && [...systemRanges, ...this.#openRanges()].find(({ block }) => isAllocatableIp(block, ip));
  }

  #configuredRanges(): OpenRange[] {
    return this.#defaultBlocks.map((block) => ({ block, compare: [] }));
  }

  /** The default range comes first. If its ServiceCIDR is missing, the configured range is used. */
  #openRanges(): OpenRange[] {
    const { cache, keyPrefix } = this.#serviceCidrs;
    const first = cache.get(keyPrefix + defaultServiceCidrName);
    return [
      ...(first === undefined ? this.#configuredRanges() : openRangesOf(first)),
      ...cache.list("").flatMap((each) => (each === first ? [] : openRangesOf(each))),
    ];
  }
}

/** Returns a Service's cluster IPs in canonical form. */
export function clusterIpsOf(service: KubeObject | undefined): string[] {
  const {
    type,
    clusterIP,
    clusterIPs = [],
  } = (service?.["spec"] ?? {}) as { type?: string; clusterIP?: string; clusterIPs?: string[] };
  if (!clusterIP || clusterIP === "None" || type === "ExternalName") return [];
  return [clusterIP, ...clusterIPs.slice(1)].map(canonicalAddress);
}

/** Returns a write that creates the reservation key, and fails if the key exists. */
export function reservation(key: string, service: KubeObject): Companions {
  return {
    compare: [{ key, operator: "=", target: "create", number: 0 }],
    operations: [{ type: "put", key, value: Buffer.from(nameOf(service)) }],
  };
}

/** Returns a comparison that holds if the key still has its cached revision, or is still absent. */
export function compareUnchanged(key: string, entry: Entry | undefined): Compare {
  return { key, operator: "=", target: "mod", number: entry?.revision ?? 0 };
}

function nameOf({ metadata }: KubeObject): string {
  return `${metadata.namespace ?? ""}/${metadata.name ?? ""}`;
}

/** A ServiceCIDR without a Ready condition counts as ready, so that allocation does not depend on a controller. */
function openRangesOf(entry: Entry): OpenRange[] {
  const range = entry.decode() as ServiceCidr;
  const ready = range.status?.conditions?.find(({ type }) => type === "Ready")?.status ?? "True";
  if (ready !== "True" || range.metadata.deletionTimestamp !== undefined) return [];
  return parseServiceCidrs(range).map((block) => ({ block, compare: [compareUnchanged(entry.key, entry)] }));
}

/**
 * Yields all usable IPs of a CIDR from a random offset. The lowest IPs come last, to keep them free for static
 * assignment.
 */
function* candidates(block: Cidr, random: Random): Iterable<string> {
  // IPv6 has no broadcast address. Only the first 2^32 addresses of a large CIDR are used.
  const size = 2 ** Math.min(addressBitLength(block) - block.bits, 32) - (block.family === 4 ? 2 : 1);
  if (size < 1) return;
  const staticBand = Math.min(Math.max(16, Math.floor(size / 16)), 256, Math.floor(size / 2));
  const start = random.integer(size - staticBand);
  for (let step = 0; step < size - staticBand; step++)
    yield addressAt(block, staticBand + 1 + ((start + step) % (size - staticBand)));
  for (let index = 1; index <= staticBand; index++) yield addressAt(block, index);
}

function familyOfBlock({ family }: Cidr): IpFamily {
  return `IPv${family}`;
}

function addressAt(block: Cidr, index: number): string {
  return formatIp({ ...block, value: block.value + BigInt(index) });
}
