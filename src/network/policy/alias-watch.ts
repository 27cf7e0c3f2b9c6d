/** Watches what the aliases of kube/contracts/policy-aliases.ts currently refer to. */
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer, ResourceName } from "#kube/client/types.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { ConfigMap, IngressClass } from "#kube/kinds/resources.ts";
import type { EndpointSlice, Node } from "#network/state/objects.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { ingressProxyAddresses } from "#network/overlay/compile-overlay.ts";
import { unroutableNodes } from "#network/overlay/pod-cidrs.ts";
import type { AliasTargets } from "./compile-aliases.ts";

interface AliasWatchOptions {
  client: Client;
  node: { clusterCidr: string };
  nodes: Informer<Node>;
  clock: Clock;
  logger: Logger;
}

export class AliasWatch {
  readonly #options: AliasWatchOptions;
  readonly #onChange: () => void;
  readonly #nodeBurst: BurstTrigger;
  readonly #settings: Informer<ConfigMap>;
  readonly #classes: Informer<IngressClass>;
  readonly #api: Informer<EndpointSlice>;

  constructor(options: AliasWatchOptions, onChange: () => void) {
    this.#options = options;
    this.#onChange = onChange;
    this.#nodeBurst = new BurstTrigger(options.clock, onChange);
    this.#settings = this.#watch(resources.configMaps, settingsNamespace, settingsName);
    this.#classes = this.#watch(resources.ingressClasses);
    this.#api = this.#watch(resources.endpointSlices, "default", "kubernetes");
    options.nodes.onChange((node, old) => {
      if (node?.spec?.podCIDR !== old?.spec?.podCIDR) this.#nodeBurst.trigger((node ?? old)!.metadata.name);
    });
  }

  /** Rejects if the watch is stopped first. */
  async whenSynced(): Promise<void> {
    for (const each of [this.#settings, this.#options.nodes, this.#classes, this.#api])
      await each.whenSynced();
  }

  /** Returns undefined while the aliases are unknown. Policies then allow less. */
  targets(): AliasTargets | undefined {
    const settings = this.#settings.list()[0]?.data;
    if (!this.#classes.synced) return undefined;
    const nodes = this.#options.nodes.list();
    const unroutable = unroutableNodes(nodes, this.#options.node.clusterCidr);
    const [slice] = this.#api.list();
    return {
      apiAddresses: (slice?.endpoints ?? [])
        .flatMap(({ addresses }) => parseIp(addresses[0] ?? "") ?? [])
        .map(formatIp)
        .concat(valueIn(settings, clusterSettings.apiAddress) ?? []),
      // The API accepts any number as the port of an EndpointSlice.
      apiPorts: (slice?.ports ?? []).flatMap(({ port = 0 }) => (port >= 1 && port <= 65_535 ? port : [])),
      proxyAddresses: new Map(
        nodes
          .filter(({ metadata }) => !unroutable.has(metadata.name))
          .map((node) => [node.metadata.name, ingressProxyAddresses(node)]),
      ),
      ingressControllers: this.#classes.list().flatMap(({ spec }) => spec?.controller ?? []),
    };
  }

  stop(): void {
    this.#nodeBurst.cancel();
    for (const each of [this.#settings, this.#classes, this.#api]) each.stop();
  }

  #watch<T extends KubeObject>(resource: ResourceName, namespace?: string, name?: string): Informer<T> {
    const { client, clock, logger } = this.#options;
    const scope = namespace === undefined ? {} : { namespace, fieldSelector: `metadata.name=${name}` };
    const informer = createInformer<T>({ client, clock, logger, resource, ...scope });
    informer.onChange(this.#onChange);
    informer.whenSynced().then(this.#onChange, () => {});
    return informer;
  }
}
