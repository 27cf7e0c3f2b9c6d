/**
 * Tracks the resources that device plugins advertise. If a plugin disconnects, it is probably restarting, so its
 * resource keeps its capacity for a while with no allocatable devices. Running containers always keep their devices.
 */
import { basename, join } from "node:path";
import type { Timer } from "#lib/base/ports.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { isExtendedResource } from "#kube/kinds/core/resource-names.ts";
import { isHostDeviceResource } from "#kube/kinds/node/host-device.ts";
import type { Plugin, PluginHandler } from "#node/plugin-registry/handshake.ts";
import type { HardwareContext } from "./context.ts";
import { DevicePlugin } from "./device-plugin.ts";
import type { Device } from "./plan/devices.ts";

/** A resource that the kubelet offers without a plugin. */
export interface BuiltInResource extends Pick<DevicePlugin, "allocate"> {
  devices: readonly Device[];
  /** The devices remain with their pods, but no new pod may be scheduled for them. */
  isWithdrawn: boolean;
}

type Allocator = Pick<DevicePlugin, "prefer" | "allocate" | "preStart" | "close">;

interface Resource {
  plugin?: Allocator | undefined;
  /** Undefined until a connected plugin has reported its devices. */
  devices?: readonly Device[] | undefined;
  isWithdrawn?: boolean;
  /** The time at which the wait for a device list started. */
  waitingSinceMs: number;
  expiry?: Timer;
}

const version = "v1beta1";
/** How long a resource keeps its capacity without a plugin. The value matches upstream's. */
const graceMs = 5 * 60_000;
/** How long new pods wait for a disconnected plugin before they are rejected. */
const reconnectWaitMs = 30_000;
const maxResources = 256;

export class PluginResources implements PluginHandler {
  readonly #context: HardwareContext;
  readonly #resources = new Map<string, Resource>();

  constructor(context: HardwareContext) {
    this.#context = context;
    for (const name of context.state.resources.keys()) this.#resetResource(name);
  }

  /** Includes expired resources, so that the Node status reports zero for them. */
  get names(): string[] {
    return [...this.#resources.keys()];
  }

  /** A pod that requests a HostDevice which this node lacks is rejected, and does not run without it. */
  isOffered(name: string): boolean {
    return isHostDeviceResource(name) || this.#context.state.resources.has(name);
  }

  isReconnecting(name: string): boolean {
    const { devices, waitingSinceMs = -Infinity } = this.#resources.get(name) ?? {};
    return !devices && this.#context.clock.monotonicMs() - waitingSinceMs < reconnectWaitMs;
  }

  devicesOf(name: string): readonly Device[] {
    return this.#resources.get(name)?.devices ?? [];
  }

  allocatableOf(name: string): number {
    if (this.#resources.get(name)?.isWithdrawn) return 0;
    return this.devicesOf(name).filter(({ isHealthy }) => isHealthy).length;
  }

  pluginOf(name: string): Allocator | undefined {
    return this.#resources.get(name)?.plugin;
  }

  /** Replaces all resources of the `devices` add-on. */
  setBuiltIn(offered: ReadonlyMap<string, BuiltInResource>): void {
    const { state } = this.#context;
    for (const name of new Set([...this.names.filter(isHostDeviceResource), ...offered.keys()])) {
      const resource = offered.get(name);
      const plugin = resource && {
        ...resource,
        prefer: async () => [],
        preStart: async () => {},
        close() {},
      };
      this.#resources.get(name)?.expiry?.cancel();
      this.#resources.set(name, { devices: [], ...resource, plugin, waitingSinceMs: -Infinity });
      if (resource) state.resources.set(name, resource.devices.length);
      else state.resources.delete(name);
    }
    this.#onChange();
  }

  /** Handles a plugin's Register call on the kubelet socket in `directory`. */
  async handleRegister(
    directory: string,
    request: { version: string; endpoint: string; resourceName: string },
  ): Promise<void> {
    const { endpoint, resourceName: name } = request;
    const plugin = {
      type: "",
      name,
      endpoint: join(directory, endpoint),
      supportedVersions: [request.version],
    };
    this.validate(plugin);
    if (basename(plugin.endpoint) !== endpoint)
      throw new Error(`the endpoint ${JSON.stringify(endpoint)} is not a file in ${directory}`);
    await this.register(plugin);
  }

  validate({ name, supportedVersions }: Plugin): void {
    if (!supportedVersions.includes(version))
      throw new Error(
        `requested API version ${JSON.stringify(supportedVersions.join())} is not supported by kubelet. Supported version is ["${version}"]`,
      );
    if (!isExtendedResource(name) || isHostDeviceResource(name))
      throw new Error(`the ResourceName ${JSON.stringify(name)} is invalid`);
    if (!this.#resources.has(name) && this.#resources.size >= maxResources)
      throw new Error(`the node has reached the limit of ${maxResources} device plugin resources`);
  }

  /** Replaces any earlier plugin for the same resource. */
  async register({ name, endpoint }: Plugin): Promise<void> {
    const { state, logger, signal } = this.#context;
    const plugin = new DevicePlugin(endpoint, signal);
    try {
      await plugin.connect();
      signal.throwIfAborted();
    } catch (cause) {
      plugin.close();
      throw new Error(`failed to get device plugin options: ${errorMessage(cause)}`, { cause });
    }
    state.resources.getOrInsert(name, 0);
    const resource = this.#resetResource(name);
    resource.plugin = plugin;
    logger.info("registered device plugin", { resource: name });
    plugin.watch(
      (devices) => {
        resource.expiry?.cancel();
        resource.devices = devices;
        state.resources.set(name, devices.length);
        this.#onChange();
      },
      (error) => {
        logger.warn("device plugin disconnected", { resource: name, error: errorMessage(error) });
        this.#resetResource(name);
        this.#onChange();
      },
    );
  }

  /** Does nothing, because the end of the ListAndWatch stream signals that a plugin is gone. */
  deregister(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    for (const { plugin, expiry } of this.#resources.values()) {
      plugin?.close();
      expiry?.cancel();
    }
  }

  #resetResource(name: string): Resource {
    const { clock, state } = this.#context;
    const before = this.#resources.get(name);
    before?.plugin?.close();
    before?.expiry?.cancel();
    const expiry = clock.setTimer(graceMs, () => {
      state.resources.delete(name);
      this.#onChange();
    });
    const resource = { waitingSinceMs: clock.monotonicMs(), expiry };
    this.#resources.set(name, resource);
    return resource;
  }

  #onChange(): void {
    this.#context.saveSoon();
    this.#context.onDevices();
  }
}
