/**
 * Starts and stops add-ons on a control-plane node to match the ConfigMap that lists the enabled ones. Built-in add-ons
 * (the `catalogue`) run in this process. Custom add-ons are users' manifests or Helm charts, and have their own
 * controller. A failure is logged, reported and retried, and does not affect other add-ons.
 */
import { errorMessage } from "#lib/base/errors.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { WorkQueue } from "#lib/async/work-queue.ts";
import { addonsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { configMaps, secrets } from "#kube/kinds/resources.ts";
import type { ConfigMap } from "#kube/kinds/resources.ts";
import type { Addon, ApiExtensions, RunningAddon } from "./addon.ts";
import { recordSelection } from "./custom/record.ts";
import { applyObjects, deleteObjects } from "./objects.ts";
import { updateEnabledAddons, enabledAddonsIn } from "./state.ts";
import { applySwitches } from "./switching.ts";
import type { Switches } from "./switching.ts";

export interface AddonHostOptions extends ApiExtensions {
  catalogue: readonly Addon[];
  /** A client for this node's API server, with cluster-admin permissions. */
  client: ApiClient;
  clock: Clock;
  logger: Logger;
  /** Called only in a cluster that has custom add-ons. */
  watchCustom?: () => Promise<CustomAddons>;
}

export interface CustomAddons {
  list(): AddonState[];
  close(): Promise<void>;
}

/** The state of one add-on as this node sees it. */
export interface AddonState {
  name: string;
  description: string;
  requires: readonly string[];
  /** Whether the add-on is enabled in the cluster. */
  enabled: boolean;
  /** Whether the add-on is running on this node. */
  running: boolean;
  /** The add-on's current error on this node. Undefined if the add-on is healthy. */
  error: string | undefined;
  /** This field and the following ones are set only for custom add-ons, whose state is the same on all nodes. */
  origin?: string;
  waitsFor?: string | undefined;
  notes?: string[];
}

/** The queue key for all custom add-ons. The other keys are the names of built-in add-ons. */
const customAddonsKey = "custom add-ons";
const initialBackoffMs = 500;
const maxBackoffMs = 30_000;

export class AddonHost {
  readonly #options: AddonHostOptions;
  readonly #informer: IndexedInformer<ConfigMap>;
  readonly #queue: WorkQueue;
  readonly #running = new Map<string, RunningAddon>();
  readonly #errors = new Map<string, string>();
  /** Callbacks by add-on name. They run after the add-on's next reconciliation, whether or not it succeeds. */
  readonly #waiters = new Map<string, (() => void)[]>();
  readonly #workers: Promise<void>[];
  #custom: CustomAddons | undefined;

  constructor(options: AddonHostOptions) {
    const { client, clock, logger } = options;
    this.#options = options;
    this.#queue = new WorkQueue({ clock, backoffFirstMs: initialBackoffMs, backoffLimitMs: maxBackoffMs });
    this.#informer = createInformer<ConfigMap>({
      client,
      resource: configMaps,
      namespace: settingsNamespace,
      fieldSelector: `metadata.name=${addonsName}`,
      clock,
      logger,
    });
    this.#informer.onChange((object) => this.#enqueueAll(object));
    void this.#informer.whenSynced().then(() => this.#enqueueAll(this.#state()));
    // There is a worker for each key, so that an add-on that hangs delays no other.
    this.#workers = [customAddonsKey, ...options.catalogue].map(() => this.#run());
  }

  /** Resolves once every enabled built-in add-on has started on this node, or has failed to. Never rejects. */
  async whenStarted(): Promise<void> {
    // `whenSynced` rejects only if the host is closed.
    await this.#informer.whenSynced().catch(() => undefined);
    const starting = this.#builtIn().filter(({ enabled, running }) => enabled && !running);
    await Promise.all(starting.map(({ name }) => this.#enqueueAndWait(name)));
  }

  list(): AddonState[] {
    return [...this.#builtIn(), ...(this.#custom?.list() ?? [])];
  }

  #builtIn(): AddonState[] {
    const enabled = enabledAddonsIn(this.#state());
    return this.#options.catalogue.map(({ name, description, requires }) => ({
      name,
      description,
      requires,
      enabled: enabled.has(name),
      running: this.#running.has(name),
      error: this.#errors.get(name) ?? this.#running.get(name)?.report?.().error,
    }));
  }

  /** Returns the lines for `trivet status` about add-ons that are enabled or being removed. */
  notes(): string[] {
    return this.list()
      .filter((each) => each.enabled || each.origin !== undefined)
      .flatMap(({ name, error, waitsFor, notes = [] }) => [
        ...(waitsFor ? [`${name} is waiting for ${waitsFor}`] : []),
        ...(this.#running.get(name)?.report?.().notes ?? notes).map((note) => `${name}: ${note}`),
        ...(error === undefined ? [] : [`${name} is failing: ${error}`]),
      ]);
  }

  warnings(): string[] {
    return [...this.#running.values()].flatMap((each) => each.warnings?.() ?? []);
  }

  metrics(): MetricFamily[] {
    return [...this.#running.values()].flatMap((each) => each.metrics?.() ?? []);
  }

  /**
   * Enables and disables add-ons in the cluster. Resolves once this node has applied the change or recorded an error.
   */
  async switch(switches: Switches): Promise<AddonState[]> {
    const { catalogue, client } = this.#options;
    const toEnable = applySwitches(catalogue, new Set(), switches);
    for (const addon of catalogue) if (toEnable.has(addon.name)) await addon.prepare?.();
    const state = await updateEnabledAddons(client, (enabled) => applySwitches(catalogue, enabled, switches));
    this.#informer.apply(state);
    await Promise.all(catalogue.map((each) => this.#enqueueAndWait(each.name)));
    return this.list();
  }

  /** Stops the add-ons on this node. They remain enabled in the cluster, and their objects are kept. */
  async close(): Promise<void> {
    this.#informer.stop();
    this.#queue.close();
    await Promise.all(this.#workers);
    await this.#custom?.close();
    for (const addon of this.#running.values()) await addon.close();
    this.#running.clear();
  }

  #state(): ConfigMap | undefined {
    return this.#informer.get(`${settingsNamespace}/${addonsName}`);
  }

  #enqueueAll(state: ConfigMap | undefined): void {
    const known = this.#options.catalogue.map((each) => each.name);
    for (const name of [customAddonsKey, ...known]) this.#queue.add(name);
    const unknown = [...enabledAddonsIn(state)].filter((each) => !known.includes(each));
    if (unknown.length > 0)
      this.#options.logger.warn("ignoring enabled add-ons that this version does not know", { unknown });
  }

  #enqueueAndWait(name: string): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.set(name, [...(this.#waiters.get(name) ?? []), resolve]);
      this.#queue.add(name);
    });
  }

  async #run(): Promise<void> {
    for (;;) {
      const name = await this.#queue.take();
      if (name === undefined) break;
      const waiters = this.#waiters.get(name) ?? [];
      this.#waiters.delete(name);
      try {
        await (name === customAddonsKey ? this.#reconcileCustom() : this.#reconcile(name));
        this.#errors.delete(name);
        this.#queue.forget(name);
      } catch (error) {
        const message = errorMessage(error);
        this.#options.logger.warn("failed to reconcile add-on", { addon: name, error: message });
        this.#errors.set(name, message);
        this.#queue.addRateLimited(name);
      }
      this.#queue.done(name);
      for (const each of waiters) each();
    }
    for (const each of [...this.#waiters.values()].flat()) each();
  }

  async #reconcileCustom(): Promise<void> {
    const { items } = await this.#options.client.list(secrets, recordSelection);
    if (items.length > 0) this.#custom ??= await this.#options.watchCustom?.();
    else {
      await this.#custom?.close();
      this.#custom = undefined;
    }
  }

  async #reconcile(name: string): Promise<void> {
    const addon = this.#options.catalogue.find((each) => each.name === name);
    if (addon === undefined || !this.#informer.synced) return;
    const isEnabled = enabledAddonsIn(this.#state()).has(name);
    const running = this.#running.get(name);
    if (isEnabled && running === undefined) await this.#start(addon);
    if (!isEnabled) {
      this.#running.delete(name);
      await running?.close();
      await deleteObjects(this.#options.client, [...addon.objects, ...(addon.defaultObjects ?? [])]);
      if (running !== undefined) this.#options.logger.info("stopped add-on", { addon: name });
    }
  }

  async #start(addon: Addon): Promise<void> {
    const { catalogue: _catalogue, ...context } = this.#options;
    await applyObjects(context.client, addon.objects);
    await applyObjects(context.client, addon.defaultObjects ?? [], { yields: true });
    this.#running.set(addon.name, await addon.start(context));
    context.logger.info("started add-on", { addon: addon.name });
  }
}
