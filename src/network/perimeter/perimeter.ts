/** Keeps the rules of compile-perimeter.ts in the kernel. */
import { networkInterfaces } from "node:os";

import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { type IpFamily, splitCidrs } from "#kube/kinds/ip-families.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { ConfigMap } from "#kube/kinds/resources.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { populatedTableHandle } from "#network/kernel/nftables.ts";
import { isForwardingForPodsOnly } from "#network/kernel/sysctls.ts";
import { attemptAll, nft } from "#network/kernel/tools.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import { renderRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import type { AddedServiceCidrs } from "#network/proxy/added-service-cidrs.ts";
import { compilePerimeter, perimeterTable } from "./compile-perimeter.ts";

interface PerimeterOptions {
  client: Client;
  node: {
    nodeIPs: readonly string[];
    families: readonly IpFamily[];
    clusterCidr: string;
    serviceCidr: string;
  };
  hasExternalCni: boolean;
  relayDevice?: string | undefined;
  onRepeatedFailure?: ((message: string) => void) | undefined;
  run: Runner;
  clock: Clock;
  logger: Logger;
}

export class PerimeterGuard {
  readonly #applied = Promise.withResolvers<void>();
  /** Resolves when the kernel has the rules. */
  readonly ready = this.#applied.promise;
  readonly #options: PerimeterOptions;
  readonly #ranges: AddedServiceCidrs;
  readonly #settings: Informer<ConfigMap>;
  readonly #loop: Reconciler;
  readonly #appliers: ReadonlyMap<IpFamily, RulesetApplier>;

  constructor(options: PerimeterOptions, ranges: AddedServiceCidrs) {
    const { client, clock, logger, node, run, onRepeatedFailure } = options;
    this.#options = options;
    this.#ranges = ranges;
    this.#appliers = new Map(node.families.map((family) => [family, new RulesetApplier(run, logger)]));
    this.#loop = new Reconciler(
      { name: "restricting forwarding", clock, logger, resyncMs: 60_000, onRepeatedFailure },
      () => this.#sync(),
    );
    this.#settings = createInformer<ConfigMap>({
      client,
      clock,
      logger,
      resource: resources.configMaps,
      namespace: settingsNamespace,
      fieldSelector: `metadata.name=${settingsName}`,
    });
    const trigger = (): void => this.#loop.trigger();
    trigger();
    ranges.onChange(trigger);
    this.#settings.onChange(trigger);
    this.#settings
      .whenSynced()
      .then(trigger, () => logger.debug("the node stopped before it had read the cluster's settings"));
  }

  /** Restores the rules if another process has removed them. */
  repair(): void {
    if (this.#appliers.entries().some(([family, applier]) => !hasRules(family) || applier.isLost()))
      this.#loop.trigger();
  }

  close(): Promise<void> {
    this.#settings.stop();
    return this.#loop.close();
  }

  async #sync(): Promise<void> {
    const ranges = this.#ranges.current;
    const networks = valueIn(this.#settings.list()[0]?.data, clusterSettings.directRouting)?.split(",") ?? [];
    const isComplete = this.#settings.synced && ranges !== undefined;
    await attemptAll(
      Array.from(this.#appliers, ([family, applier]) => async () => {
        // The rules of the previous process are based on more than this one knows yet.
        if (isComplete || !hasRules(family))
          await applier.apply(compile(this.#options, family, networks, ranges));
      }),
    );
    this.#applied.resolve();
  }
}

/** Call this before enabling forwarding. It needs no API, and leaves existing rules alone. A guard retries a failure. */
export async function closePerimeter(options: PerimeterOptions): Promise<void> {
  const { node, run, logger } = options;
  try {
    for (const family of node.families)
      if (!hasRules(family)) await nft(run, renderRuleset(compile(options, family)));
  } catch (error) {
    logger.warn("failed to restrict forwarding, will retry", { error: String(error) });
  }
}

function compile(
  { node, hasExternalCni, relayDevice }: PerimeterOptions,
  family: IpFamily,
  directRouting: readonly string[] = [],
  addedRanges: readonly string[] = [],
): Ruleset {
  return compilePerimeter(family, {
    clusterCidr: node.clusterCidr,
    serviceCidrs: [...splitCidrs(node.serviceCidr), ...addedRanges],
    directRouting,
    uplinks: hasExternalCni ? devicesWith(node.nodeIPs) : undefined,
    isForwardingForPodsOnly: isForwardingForPodsOnly(family),
    relayDevice,
  });
}

function hasRules(family: IpFamily): boolean {
  return populatedTableHandle(perimeterTable(family), "prerouting") !== undefined;
}

function devicesWith(addresses: readonly string[]): string[] {
  return Object.entries(networkInterfaces())
    .filter(([, own]) => own?.some(({ address }) => addresses.includes(address)))
    .map(([label]) => label.split(":")[0]!);
}
