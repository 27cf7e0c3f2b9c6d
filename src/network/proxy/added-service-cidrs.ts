/** Watches the ServiceCIDRs that were added after the cluster was created. */
import { equalJson } from "#lib/base/json.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { splitCidrs, familiesIn, singleHostCidr } from "#kube/kinds/ip-families.ts";
import { type Cidr, cidrContains, formatCidr, parseCidr, addressBitLength } from "#kube/kinds/ip.ts";
import type { ServiceCidr } from "#kube/kinds/networking/service-cidr.ts";
import { parseServiceCidrs } from "#kube/kinds/networking/service-cidr-ranges.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Node } from "#network/state/objects.ts";
import { peerAddresses } from "#network/overlay/compile-overlay.ts";

interface NodeAddressing {
  name: string;
  nodeIPs: readonly string[];
  serviceCidr: string;
  clusterCidr: string;
}

export interface AddedServiceCidrsOptions {
  client: Client;
  clock: Clock;
  logger: Logger;
  node: NodeAddressing;
  nodes: Informer<Node>;
}

export class AddedServiceCidrs {
  readonly #options: AddedServiceCidrsOptions;
  readonly #informer: Informer<ServiceCidr>;
  readonly #listeners: (() => void)[] = [];
  #classified: ClassifiedRanges | undefined;

  constructor(options: AddedServiceCidrsOptions) {
    const { client, clock, logger } = options;
    this.#options = options;
    this.#informer = createInformer({ client, clock, logger, resource: resources.serviceCidrs });
    this.#informer.onChange(() => this.refresh());
    void this.#informer.whenSynced().then(() => this.refresh());
  }

  /** The CIDRs to route, or undefined until the informers have synced. */
  get current(): readonly string[] | undefined {
    return this.#classified?.routed;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Call this when the nodes' addresses have changed. */
  refresh(): void {
    const { node, nodes, logger } = this.#options;
    if (!this.#informer.synced || !nodes.synced) return;
    const classified = classifyRanges(this.#informer.list(), node, peerAddresses(nodes.list(), node));
    if (equalJson(classified, this.#classified)) return;
    this.#classified = classified;
    for (const range of classified.conflicting)
      logger.warn("ServiceCIDR is not routed because it overlaps node or pod addresses", { range });
    for (const listener of this.#listeners) listener();
  }

  close(): void {
    this.#informer.stop();
  }
}

interface ClassifiedRanges {
  routed: string[];
  conflicting: string[];
}

/**
 * Unallocated addresses in a routed CIDR are rejected, so routing one that overlaps nodes or pods would disconnect this
 * node.
 */
export function classifyRanges(
  ranges: readonly ServiceCidr[],
  node: NodeAddressing,
  peerIPs: readonly string[],
): ClassifiedRanges {
  const hosts = [...node.nodeIPs, ...peerIPs].map(singleHostCidr);
  const inUse = [
    "127.0.0.0/8",
    "::1/128",
    "fe80::/10",
    "ff00::/8",
    ...splitCidrs(node.clusterCidr),
    ...hosts,
  ].flatMap((each) => parseCidr(each) ?? []);
  const overlaps = (block: Cidr): boolean =>
    inUse.some((each) => cidrContains(each, block) || cidrContains(block, each));
  const blocks = ranges
    .flatMap(parseServiceCidrs)
    .filter(
      (block) =>
        familiesIn(node.serviceCidr).includes(`IPv${block.family}`) &&
        block.bits < addressBitLength(block) - 1,
    )
    .filter((block) => !splitCidrs(node.serviceCidr).includes(formatCidr(block)));
  const formatAll = (cidrs: Cidr[]): string[] => [...new Set(cidrs.map(formatCidr))].sort();
  return {
    routed: formatAll(blocks.filter((each) => !overlaps(each))),
    conflicting: formatAll(blocks.filter(overlaps)),
  };
}
