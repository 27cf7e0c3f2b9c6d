/** Owns the shared view, the controllers and the scheduler for one term as leader. */
import type { Sample } from "#lib/base/exposition.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Discovery } from "#control-plane/controllers/controller.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { disabledLoops } from "#kube/contracts/controller-selection.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { apiServices, configMaps, customResourceDefinitions } from "#kube/kinds/resources.ts";
import type { NodeSignalSource } from "#control-plane/controllers/nodes/node-signals.ts";
import { ControlLoop, timeSliceMs, yieldToEventLoop } from "./control-loop.ts";
import { controllersFor } from "./control-loops.ts";
import { discover } from "./discovery.ts";
import { Executor } from "./executor.ts";
import type { ManagerOptions } from "./options.ts";
import { SchedulerLoop } from "./scheduler-loop.ts";
import { SharedView, keyOf } from "./shared-view.ts";

const rediscoveryIntervalMs = 300_000;
const crdBatchDelayMs = 500;
/** Events are excluded from garbage collection. They do not take part in ownership, and they change constantly. */
const notCollected = new Set(["/events", "events.k8s.io/events"]);

export class LeaderSession {
  readonly term: number;
  readonly #options: ManagerOptions;
  readonly #view: SharedView;
  readonly #loops: ControlLoop[];
  readonly #scheduler: SchedulerLoop;
  readonly #rediscovery: Reconciler;
  readonly #permanentResources = new Set<string>();
  #discovered: Promise<Discovery> | undefined;
  #disabled: readonly string[] = [];
  #isStopped = false;

  /** `restart` must replace this session. It is called when other controllers are selected. */
  constructor(
    options: ManagerOptions,
    term: number,
    signals: NodeSignalSource | undefined,
    restart: () => void,
  ) {
    this.term = term;
    this.#options = options;
    const { client, clock, random, logger, metrics } = options;
    this.#view = new SharedView({ client, clock, random, logger });
    const executor = new Executor({
      client,
      view: this.#view,
      clock,
      logger,
      fenceTerm: term,
      certificates: options.certificates,
      checkPolicyTypes: options.checkPolicyTypes,
      probePort: options.probePort,
      discover: () => this.#discover(),
    });
    const builtIn = controllersFor(options, term, signals, () => !this.#disabled.includes("scheduler"));
    this.#loops = [...builtIn, ...(options.moreControllers ?? [])].map(
      (controller) =>
        new ControlLoop({
          controller,
          view: this.#view,
          executor,
          clock,
          logger,
          metrics: metrics?.controllers,
        }),
    );
    this.#scheduler = new SchedulerLoop({
      client: options.schedulerClient ?? client,
      metrics: metrics?.scheduler,
      view: this.#view,
      nodeName: options.nodeName,
      clock,
      random,
      logger,
      fenceTerm: term,
    });
    this.#rediscovery = new Reconciler(
      { name: "discovery", clock, logger, coalesceMs: crdBatchDelayMs, resyncMs: rediscoveryIntervalMs },
      () => this.#syncInformers(),
    );
    this.#view.ensure(configMaps);
    for (const resource of this.#view.resources()) this.#permanentResources.add(keyOf(resource));
    void this.#start(restart);
  }

  queueDepths(): Sample[] {
    return this.#loops.map((loop) => loop.depth);
  }

  pendingPods(): Sample[] {
    return Object.entries(this.#scheduler.pending).map(([queue, value]) => ({ labels: { queue }, value }));
  }

  stop(): void {
    this.#isStopped = true;
    void this.#rediscovery.close();
    for (const loop of this.#loops) loop.stop();
    this.#scheduler.stop();
    this.#view.stop();
  }

  async #start(restart: () => void): Promise<void> {
    const { clock, logger } = this.#options;
    await this.#view.whenSynced(this.#view.resources());
    if (this.#isStopped) return;
    this.#disabled = this.#readDisabled();
    this.#view.onChange(configMaps, (_resource, object, old) => {
      if ((object ?? old)?.metadata.name !== settingsName) return;
      // The other handlers of this change still need the view.
      queueMicrotask(() => {
        if (!this.#isStopped && this.#readDisabled().join() !== this.#disabled.join()) restart();
      });
    });
    // In a large cluster, the controllers take seconds to queue all objects. The scheduler does not wait for that.
    for (const loop of [this.#scheduler, ...this.#loops]) {
      const startMs = clock.monotonicMs();
      if (this.#disabled.includes(loop.name)) loop.stop();
      else loop.start();
      if (clock.monotonicMs() - startMs > timeSliceMs) await yieldToEventLoop();
      if (this.#isStopped) return;
    }
    if (this.#disabled.length > 0)
      logger.info("some controllers are disabled", { names: this.#disabled.join() });
    logger.info("started controllers and scheduler", { term: this.term });
    this.#view.ensure(customResourceDefinitions);
    this.#permanentResources.add(keyOf(customResourceDefinitions));
    this.#view.onChange(customResourceDefinitions, (_resource, object) => this.#onCrdChange(object));
    this.#view.ensure(apiServices);
    this.#permanentResources.add(keyOf(apiServices));
    this.#view.onChange(apiServices, (_resource, object) => {
      // Local APIServices only mirror CRDs, which already trigger discovery.
      const spec = object?.["spec"] as { service?: unknown } | undefined;
      if (object === undefined || spec?.service !== undefined) this.#discoverSoon();
    });
    this.#rediscovery.trigger(0);
  }

  #readDisabled(): string[] {
    const setting = { ...clusterSettings.controllers, default: this.#options.controllers ?? "*" };
    return disabledLoops(valueIn(this.#view.get(configMaps, settingsNamespace, settingsName)?.data, setting));
  }

  #onCrdChange(object: KubeObject | undefined): void {
    const conditions = (object?.["status"] as { conditions?: { type: string; status: string }[] } | undefined)
      ?.conditions;
    const established = conditions?.some((each) => each.type === "Established" && each.status === "True");
    if (object === undefined || established === true) this.#discoverSoon();
  }

  #discoverSoon(): void {
    this.#discovered = undefined;
    this.#rediscovery.trigger();
  }

  /** Garbage collection needs the metadata of every resource that can be listed and deleted. */
  async #syncInformers(): Promise<void> {
    this.#discovered = undefined;
    const { resources, failures } = await this.#discover();
    if (this.#isStopped) return;
    const served = new Set(resources.map(keyOf));
    for (const resource of resources) {
      const collectable = ["list", "watch", "delete"].every((verb) => resource.verbs.includes(verb));
      if (collectable && !notCollected.has(keyOf(resource))) this.#view.ensure(resource, true);
    }
    for (const resource of this.#view.resources()) {
      // Keep the informer if discovery of its aggregated API failed, because the resource may still exist.
      const isUnknown = `${resource.group}/${resource.version}` in failures;
      if (!served.has(keyOf(resource)) && !isUnknown && !this.#permanentResources.has(keyOf(resource)))
        this.#view.drop(resource);
    }
  }

  #discover(): Promise<Discovery> {
    if (this.#discovered === undefined) {
      const pending = discover(this.#options.client);
      this.#discovered = pending;
      const invalidate = (): void => {
        if (this.#discovered === pending) this.#discovered = undefined;
      };
      // Do not cache an incomplete result.
      pending.then(({ failures }) => {
        if (Object.keys(failures).length > 0) invalidate();
      }, invalidate);
    }
    return this.#discovered;
  }
}
