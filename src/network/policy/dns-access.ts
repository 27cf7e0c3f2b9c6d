/**
 * Tells the cluster DNS which clients may resolve names outside the cluster. The server starts before the policies are
 * known. Until then, the kernel's rules show which local pods are unrestricted, so that only the others wait.
 */
import { networkInterfaces } from "node:os";

import { type IpFamily, familyOf, splitCidrs } from "#kube/kinds/ip-families.ts";
import { subnetContains } from "#kube/kinds/ip-ranges.ts";
import { resolvesWithin } from "#lib/async/wait.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { readIsolated } from "./isolated-addresses.ts";
import type { PolicyKernel } from "./isolated-addresses.ts";

/** Takes an address in the pod range. Returns undefined if the pod or its policies are unknown. */
type ClientCheck = (address: string) => boolean | undefined;

interface DnsAccessOptions extends PolicyKernel {
  clusterCidr: string;
  clock: Clock;
  logger: Logger;
  /** Returns the subnets of this node's pods. */
  readSubnets?: () => string[];
}

const waiting = { timeoutMs: 3_000, queriesMax: 1_000 };

export class DnsAccess {
  readonly #options: DnsAccessOptions;
  /** The DNS Service has an address in the primary family only. */
  readonly #podRange: string;
  readonly #known = Promise.withResolvers<void>();
  #byPolicies: ClientCheck | undefined;
  #byKernel: Promise<ClientCheck> | undefined;
  #waitingQueries = 0;

  constructor(options: DnsAccessOptions) {
    this.#options = options;
    this.#podRange = splitCidrs(options.clusterCidr)[0]!;
  }

  /** Resolves with undefined if the client cannot be checked. Never rejects. */
  readonly mayForward = async (client: string): Promise<boolean | undefined> => {
    if (!subnetContains(this.#podRange, client)) return true;
    if (this.#byPolicies !== undefined) return this.#byPolicies(client);
    const byKernel = await (this.#byKernel ??= this.#readKernel(familyOf(client)));
    return byKernel(client) ?? this.#checkWhenKnown(client);
  };

  /** Call this when the policies are known. */
  follow(check: ClientCheck): void {
    this.#byPolicies = check;
    this.#known.resolve();
  }

  /** Call this before a pod starts while the policies are unknown. */
  forgetKernelState(): void {
    this.#byKernel = undefined;
  }

  async #readKernel(family: IpFamily): Promise<ClientCheck> {
    const { logger, readSubnets = bridgeSubnets } = this.#options;
    try {
      const isolated = new Set(await readIsolated(this.#options, family, "egress"));
      const subnets = readSubnets();
      return (address) =>
        (!isolated.has(address) && subnets.some((each) => subnetContains(each, address))) || undefined;
    } catch (error) {
      logger.warn("failed to read the isolated pods from nftables", { error: String(error) });
      return () => undefined;
    }
  }

  async #checkWhenKnown(client: string): Promise<boolean | undefined> {
    if (this.#waitingQueries === waiting.queriesMax) return undefined;
    this.#waitingQueries++;
    await resolvesWithin(this.#known.promise, waiting.timeoutMs, this.#options.clock);
    this.#waitingQueries--;
    return this.#byPolicies?.(client);
  }
}

function bridgeSubnets(): string[] {
  return networkInterfaces()[overlay.bridge]?.flatMap(({ cidr }) => cidr ?? []) ?? [];
}
