/**
 * Tracks the DRA drivers on this node. Two instances of a driver can run during an update. If a driver stays
 * disconnected, its ResourceSlices are deleted, so that no pod is scheduled to devices that cannot be prepared.
 */
import type { Timer } from "#lib/base/ports.ts";
import type { Client } from "#kube/client/types.ts";
import { errorMessage, ignoreStatusCodes } from "#lib/base/errors.ts";
import { dnsSubdomainErrors } from "#kube/kinds/names.ts";
import { resourceSlices } from "#kube/kinds/resources.ts";
import type { Plugin, PluginHandler } from "#node/plugin-registry/handshake.ts";
import { DraDriver, driverServices } from "./dra-driver.ts";
import { DraHealth } from "./dra-health.ts";
import type { HardwareContext } from "./context.ts";

/** How long a driver may be disconnected before its ResourceSlices are deleted. The value matches upstream's. */
const wipeDelayMs = 30_000;

export class DraDrivers implements PluginHandler {
  readonly health: DraHealth;
  readonly #context: HardwareContext;
  readonly #api: { client: Client; nodeName: string };
  /** The driver instances, oldest first. */
  readonly #instances = new Map<Plugin, DraDriver>();
  readonly #wipeTimers = new Map<string, Timer>();

  constructor(context: HardwareContext, api: { client: Client; nodeName: string }) {
    this.#context = context;
    this.#api = api;
    this.health = new DraHealth(context);
    for (const name of context.state.drivers) this.#sync(name);
  }

  /** Deletes the driver's ResourceSlices unless it connects in time. */
  expect(name: string): void {
    this.#context.state.drivers.add(name);
    this.#sync(name);
  }

  /** Returns the newest connected instance, or else the newest instance. */
  find(name: string): DraDriver | undefined {
    const all = [...this.#instances].filter(([plugin]) => plugin.name === name).map(([, each]) => each);
    return all.findLast(({ isConnected }) => isConnected) ?? all.at(-1);
  }

  validate({ name, supportedVersions }: Plugin): void {
    if (dnsSubdomainErrors(name.toLowerCase()).length > 0)
      throw new Error(`the driver's name ${JSON.stringify(name)} is invalid`);
    if (!supportedVersions.some((each) => Object.hasOwn(driverServices, each)))
      throw new Error(
        `none of the services supported by the plugin (${JSON.stringify(supportedVersions)}) are supported by the kubelet (${JSON.stringify(Object.keys(driverServices))})`,
      );
  }

  async register(plugin: Plugin): Promise<void> {
    this.#context.signal.throwIfAborted();
    this.#instances.set(
      plugin,
      new DraDriver(this.#context, plugin, this.health, () => this.#sync(plugin.name)),
    );
    this.expect(plugin.name);
    await this.#context.save();
  }

  deregister(plugin: Plugin): Promise<void> {
    this.#instances.get(plugin)?.close();
    this.#instances.delete(plugin);
    this.#sync(plugin.name);
    this.#context.onDevices();
    return Promise.resolve();
  }

  close(): void {
    for (const each of this.#instances.values()) each.close();
    this.#instances.clear();
    for (const timer of this.#wipeTimers.values()) timer.cancel();
  }

  #sync(name: string): void {
    const { clock, state, signal } = this.#context;
    if (signal.aborted) return;
    if (this.find(name)?.isConnected) {
      this.#wipeTimers.get(name)?.cancel();
      this.#wipeTimers.delete(name);
      state.drivers.add(name);
      this.#context.saveSoon();
      this.#context.onDriver();
    } else if (state.drivers.has(name))
      this.#wipeTimers.getOrInsertComputed(name, () =>
        clock.setTimer(wipeDelayMs, () => void this.#wipeSlices(name)),
      );
  }

  async #wipeSlices(name: string): Promise<void> {
    const { client, nodeName } = this.#api;
    const { state, logger } = this.#context;
    try {
      const fieldSelector = `spec.nodeName=${nodeName},spec.driver=${name}`;
      for (const { metadata } of (await client.list(resourceSlices, { fieldSelector })).items) {
        if (this.find(name)?.isConnected) break;
        await client.delete(resourceSlices, undefined, metadata.name).catch(ignoreStatusCodes(404));
      }
      state.drivers.delete(name);
      this.#context.saveSoon();
    } catch (error) {
      logger.warn("failed to delete the ResourceSlices of a disconnected DRA driver", {
        name,
        error: errorMessage(error),
      });
    }
    this.#wipeTimers.delete(name);
    this.#sync(name);
  }
}
