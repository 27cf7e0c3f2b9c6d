/**
 * Configures flow control from the cached FlowSchemas, priority levels and the cluster setting that enables
 * enforcement.
 */
import type { Clock } from "#lib/base/ports.ts";
import type { Configured, FlowControl } from "#apiserver/flowcontrol/flow-control.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { cachedSettings } from "#apiserver/registry/cached-settings.ts";
import type { ResourceCache } from "#apiserver/registry/cache/resource-cache.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";

export class FlowSettings {
  readonly #control: FlowControl;
  readonly #clock: Clock;
  readonly #setting: typeof clusterSettings.priorityAndFairness;
  readonly #schemas: ResourceCache;
  readonly #levels: ResourceCache;
  readonly #registry: ResourceRegistry;
  #isStale = true;

  constructor(options: {
    control: FlowControl;
    registry: ResourceRegistry;
    clock: Clock;
    isEnforcedByDefault: boolean;
  }) {
    const { registry } = options;
    this.#control = options.control;
    this.#clock = options.clock;
    this.#registry = registry;
    this.#setting = { ...clusterSettings.priorityAndFairness, default: options.isEnforcedByDefault };
    const watch = (plural: string): ResourceCache => {
      const { cache } = storedOf(registry.builtIn("flowcontrol.apiserver.k8s.io", plural));
      cache.subscribe(() => (this.#isStale = true));
      return cache;
    };
    this.#schemas = watch("flowschemas");
    this.#levels = watch("prioritylevelconfigurations");
  }

  /** Returns whether flow control is enforced. If it is, applies any pending configuration changes first. */
  refresh(): boolean {
    const isEnforced = valueIn(cachedSettings(this.#registry), this.#setting);
    if (isEnforced && this.#isStale) {
      this.#isStale = false;
      this.#control.configure(
        readConfigs(this.#schemas),
        readConfigs(this.#levels),
        this.#clock.monotonicMs(),
      );
    }
    return isEnforced;
  }
}

function readConfigs<Spec>(cache: ResourceCache): Configured<Spec>[] {
  return cache.list("").map((entry) => {
    const { metadata, spec } = entry.decode();
    return { name: entry.name, uid: metadata.uid ?? "", spec: spec as Spec };
  });
}
