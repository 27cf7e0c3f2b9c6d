/**
 * Loads the resource managers when the first plugin, ResourceClaim, manager policy or the `devices` add-on needs
 * them. Until then, callers have nothing to allocate.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { AgentSettings } from "#node/config/settings.ts";
import { listenAsKubelet, socketDirectories } from "#node/resource-managers/sockets.ts";
import { qosClassOf } from "#kube/kinds/core/pod-requests.ts";
import type { DeviceReport } from "#kube/contracts/device-report.ts";
import { devicesAddonAnnotation, isHostDeviceResource } from "#kube/kinds/node/host-device.ts";
import { StatusError } from "#lib/base/errors.ts";
import { Lazy } from "#lib/async/on-demand.ts";
import { resourceSlices } from "#kube/kinds/resources.ts";
import type { PluginHandlers } from "#node/plugin-registry/handshake.ts";
import type { Node, Pod } from "../types.ts";
import type { AgentHardware } from "./agent-hardware.ts";
import { removeCpuManagerState, writeCpuManagerState } from "./cpu-manager-state.ts";
import type { HardwareHost } from "./hardware-host.ts";

export class NodeHardware {
  /** The handlers to add to the plugin registry. */
  readonly handlers: PluginHandlers = {
    DevicePlugin: async () => (await this.#load()).managers.resources,
    DRAPlugin: async () => (await this.#load()).managers.drivers,
  };
  readonly #host: HardwareHost;
  readonly #listeners = new AsyncDisposableStack();
  readonly #hardware = new Lazy(async (): Promise<AgentHardware> => {
    const { AgentHardware } = await import("./agent-hardware.ts");
    return (this.#loaded = await AgentHardware.open(this.#host, this.#checkpointPath));
  });
  #loaded: AgentHardware | undefined;
  #hasDevicesAddon: boolean | undefined;
  #closed = false;

  constructor(host: Omit<HardwareHost, "hasDevicesAddon">) {
    this.#host = { ...host, hasDevicesAddon: () => this.#hasDevicesAddon };
  }

  get loaded(): AgentHardware | undefined {
    return this.#loaded;
  }

  get #checkpointPath(): string {
    return join(this.#host.paths.dataDir, "hardware.json");
  }

  /** Must be called before any pod worker starts. */
  async start(): Promise<void> {
    const { logger, paths, settings } = this.#host;
    const logError = (error: unknown) =>
      logger.warn("failed to start the resource managers; devices are unavailable", { error: String(error) });
    if (existsSync(this.#checkpointPath) || hasPolicy(settings.current)) await this.#load();
    settings.onChange(() => void (hasPolicy(settings.current) && this.#load().catch(logError)));
    this.#announceCpuPolicy();
    settings.onChange(() => this.#announceCpuPolicy());
    for (const directory of socketDirectories)
      await listenAsKubelet(join(paths.kubeletDir, directory), (socket) => {
        this.#load().then(
          ({ managers }) => managers.serve(directory, socket),
          (error: unknown) => (logError(error), socket.destroy()),
        );
      }).then((close) => this.#listeners.defer(close), logError);
  }

  /**
   * Makes sure that the node's ResourceSlices are deleted if their driver does not connect. The checkpoint lacks a
   * driver that never registered, or that ran before a restore or a migration. Never rejects.
   */
  async expectPublishedDrivers(): Promise<void> {
    const { client, logger, nodeName } = this.#host;
    try {
      const { items } = await client.list(resourceSlices, { fieldSelector: `spec.nodeName=${nodeName}` });
      for (const { spec } of items) (await this.#load()).managers.drivers.expect(spec.driver);
    } catch (error) {
      if (!this.#closed) logger.warn("failed to check for stale ResourceSlices", { error: String(error) });
    }
  }

  /** Call it with each version of the Node. */
  observe({ metadata }: Node): void {
    const wasEnabled = this.#hasDevicesAddon;
    this.#hasDevicesAddon = metadata.annotations?.[devicesAddonAnnotation] !== undefined;
    if (this.#hasDevicesAddon === wasEnabled) return;
    const loading = this.#hasDevicesAddon
      ? this.#load().then((each) => each.loadHostDevices())
      : this.#hardware.requested;
    loading?.then(
      () => this.#loaded?.hostDevices?.refresh(),
      (error: unknown) => {
        // The next version of the Node causes another attempt.
        this.#hasDevicesAddon = undefined;
        if (!this.#closed)
          this.#host.logger.warn("failed to start the devices add-on", { error: String(error) });
      },
    );
  }

  reportDevices(): Promise<DeviceReport> {
    const hostDevices = this.#hasDevicesAddon ? this.#loaded?.hostDevices : undefined;
    if (!hostDevices) throw new StatusError("ServiceUnavailable", "the devices add-on is not running");
    return hostDevices.report();
  }

  /** Returns undefined if the managers are not loaded and the pod does not need them. */
  async for({ spec, status }: Pod): Promise<AgentHardware | undefined> {
    const hasClaims = spec.resourceClaims?.length || status?.extendedResourceClaimStatus;
    const hasHostDevices = [...(spec.initContainers ?? []), ...spec.containers].some(({ resources }) =>
      Object.keys(resources?.limits ?? {}).some(isHostDeviceResource),
    );
    const isNeeded = hasClaims || hasHostDevices || hasPolicy(this.#host.settings.current);
    return isNeeded ? this.#load() : this.#hardware.requested;
  }

  /** Returns upstream's message if a manager policy forbids resizing the pod. */
  checkResize({ metadata, spec, status }: Pod): string | undefined {
    const { cpuManagerPolicy, memoryManagerPolicy } = this.#host.settings.current;
    const allocations = this.#loaded?.managers.allocations.of(metadata.uid) ?? [];
    if (qosClassOf({ spec, status }) !== "Guaranteed") return undefined;
    const prefix = "Resize is infeasible for Guaranteed Pods alongside";
    if (cpuManagerPolicy === "static" || allocations.some(({ cpus }) => cpus.length > 0))
      return `${prefix} CPU Manager policy "static"`;
    return memoryManagerPolicy === "Static" ? `${prefix} Memory Manager policy "Static"` : undefined;
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#listeners.disposeAsync();
    await this.#hardware.requested?.then(
      (each) => each.close(),
      () => undefined,
    );
  }

  #announceCpuPolicy(): void {
    const { hasStandardLayout, logger, paths, settings } = this.#host;
    try {
      if (hasStandardLayout) writeCpuManagerState(paths.kubeletDir, settings.current.cpuManagerPolicy);
      else removeCpuManagerState(paths.kubeletDir);
    } catch (error) {
      logger.warn("failed to update cpu_manager_state", { error: String(error) });
    }
  }

  #load(): Promise<AgentHardware> {
    if (this.#closed) return Promise.reject(new Error("the kubelet has stopped"));
    return this.#hardware.get();
  }
}

function hasPolicy(settings: AgentSettings): boolean {
  const { cpuManagerPolicy, memoryManagerPolicy, topologyManagerPolicy } = settings;
  return [cpuManagerPolicy, memoryManagerPolicy, topologyManagerPolicy].some(
    (each) => each.toLowerCase() !== "none",
  );
}
