/** Combines the device plugin, DRA, CPU, memory and topology managers behind one interface for the kubelet. */
import type { Socket } from "node:net";
import { join } from "node:path";
import type { ResourceStatus } from "#kube/kinds/types/core-v1.d.ts";
import type { AgentSettings } from "#node/config/settings.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { Client } from "#kube/client/types.ts";
import type { PodObject } from "#kube/kinds/core/pod-columns.ts";
import type { Identified } from "#kube/kinds/object.ts";
import { AllocationManager } from "./allocation-manager.ts";
import type { Inventory } from "./allocator.ts";
import { services, createGrpcHandler } from "./plugin-grpc.ts";
import type { Checkpoint } from "./checkpoint.ts";
import { DraDrivers } from "./dra-drivers.ts";
import { ClaimManager } from "./claims.ts";
import type { HardwareContext } from "./context.ts";
import type { ContainerAllocation, DeviceAccess } from "./plan/allocation.ts";
import { policiesOf } from "./plan/policies.ts";
import type { ReservedResources } from "./plan/policies.ts";
import type { Topology } from "./plan/topology.ts";
import { PluginResources } from "./plugin-resources.ts";
import { servePodResources } from "./pod-resources.ts";
import type { SocketDirectory } from "./sockets.ts";

export interface ResourceManagersOptions {
  client: Client;
  clock: Clock;
  logger: Logger;
  nodeName: string;
  kubeletDir: string;
  bootId: string;
  topology: Topology;
  settings(): { settings: AgentSettings; reserved: ReservedResources };
  /** Returns the pods that are admitted and have not terminated. */
  pods(): Identified<PodObject>[];
  /** Called when the set of devices or their health may have changed. */
  onDevices(): void;
  /** Called when a DRA driver connects or reconnects. */
  onDriver(): void;
  /** Resolves once the containers without exclusive CPUs have moved to the shared pool, or the attempt has failed. */
  onCpus(): Promise<void>;
}

/** The devices, CPUs and memory nodes that are assigned to a container. */
export interface AssignedResources {
  access: DeviceAccess[];
  /** Undefined if the container may use all CPUs. */
  cpus: readonly number[] | undefined;
  hasExclusiveCpus: boolean;
  memoryNodes: readonly number[] | undefined;
}

export class ResourceManagers {
  readonly resources: PluginResources;
  readonly drivers: DraDrivers;
  readonly allocations: AllocationManager;
  readonly claims: ClaimManager;
  readonly #options: ResourceManagersOptions;
  readonly #context: HardwareContext;
  readonly #abort = new AbortController();
  readonly #servers = new Map<SocketDirectory, (socket: Socket) => void>();
  #inventory: (Inventory & { settings: AgentSettings }) | undefined;

  constructor(options: ResourceManagersOptions, checkpoint: Checkpoint) {
    const { client, clock, logger } = options;
    this.#options = options;
    const { signal } = this.#abort;
    const context: HardwareContext = {
      clock,
      logger,
      signal,
      state: checkpoint.state,
      save: () => checkpoint.save(),
      saveSoon() {
        if (!signal.aborted)
          checkpoint
            .save()
            .catch((error: unknown) =>
              logger.warn("failed to write the device checkpoint", { error: String(error) }),
            );
      },
      onDevices: () => options.onDevices(),
      onDriver: () => options.onDriver(),
    };
    this.#context = context;
    this.resources = new PluginResources(context);
    this.drivers = new DraDrivers(context, options);
    this.claims = new ClaimManager(context, client, this.drivers);
    this.allocations = new AllocationManager(context, {
      inventory: () => this.#currentInventory(),
      isReconnecting: (name) => this.resources.isReconnecting(name),
      onCpus: () => options.onCpus(),
    });
  }

  /** The UIDs of the pods that hold an allocation or a ResourceClaim. */
  get holders(): Set<string> {
    const { allotments, claims } = this.#context.state;
    return new Set([...allotments.keys(), ...claims.values().flatMap(({ pods }) => pods)]);
  }

  /** True if containers may be pinned to a subset of the CPUs, even by a policy that has since been disabled. */
  get isPinning(): boolean {
    return this.#context.state.isPinning || this.#currentInventory().policies.cpu !== undefined;
  }

  /** Call after every container's cpuset has been updated. */
  markPinned(): void {
    const { topology, policies } = this.#currentInventory();
    this.#context.state.isPinning =
      policies.cpu !== undefined || this.allocations.sharedCpus().length < topology.cpus.length;
    this.#context.saveSoon();
  }

  /** Returns the device plugin resources for the Node status. */
  amounts(): Record<"capacity" | "allocatable", Record<string, string>> {
    const countsBy = (count: (name: string) => number) =>
      Object.fromEntries(this.resources.names.map((name) => [name, String(count(name))]));
    return {
      capacity: countsBy((name) => this.#context.state.resources.get(name) ?? 0),
      allocatable: countsBy((name) => this.resources.allocatableOf(name)),
    };
  }

  /** Call before each container start. The container's claims must already be prepared. */
  async prepareContainer(pod: Identified<PodObject>, container: string): Promise<AssignedResources> {
    const allocation = this.#allocationOf(pod, container);
    const access = allocation ? await this.allocations.accessFor(allocation) : [];
    const claimed = this.claims
      .usedBy(pod, container)
      .flatMap(({ devices }) => devices.flatMap((each) => each.cdiDeviceIds));
    const hasExclusiveCpus = allocation !== undefined && allocation.cpus.length > 0;
    const shared = this.isPinning ? this.allocations.sharedCpus() : undefined;
    return {
      access: [
        ...access,
        { envs: {}, mounts: [], devices: [], annotations: {}, cdiDevices: claimed.map((name) => ({ name })) },
      ],
      cpus: hasExclusiveCpus ? allocation.cpus : shared,
      hasExclusiveCpus,
      memoryNodes: allocation?.memory?.nodes,
    };
  }

  /** Returns a container's `allocatedResourcesStatus`. */
  healthOf(pod: Identified<PodObject>, container: string): ResourceStatus[] {
    const pluginHealth = Object.entries(this.#allocationOf(pod, container)?.devices ?? {}).map(
      ([name, { ids }]) => ({
        name,
        resources: ids.toSorted().map((resourceID) => {
          const device = this.resources.devicesOf(name).find(({ id }) => id === resourceID);
          return { resourceID, health: device ? (device.isHealthy ? "Healthy" : "Unhealthy") : "Unknown" };
        }),
      }),
    );
    const claimHealth = this.claims.usedBy(pod, container).flatMap(({ statusName: name, devices }) => {
      const entries = devices.map((device) => {
        const resourceID =
          device.cdiDeviceIds[0] ?? `${device.driver}/${device.poolName}/${device.deviceName}`;
        return [resourceID, { resourceID, health: "Unknown", ...this.drivers.health.of(device) }] as const;
      });
      return name && entries.length > 0 ? [{ name, resources: [...new Map(entries).values()] }] : [];
    });
    return [...pluginHealth, ...claimHealth];
  }

  /** Serves a connection to the kubelet socket in the directory. */
  serve(directory: SocketDirectory, socket: Socket): void {
    this.#servers.getOrInsertComputed(directory, () => this.#serverOf(directory))(socket);
  }

  /** Pods keep their allocations. */
  async close(): Promise<void> {
    this.#abort.abort();
    this.resources.close();
    this.drivers.close();
    await this.#context
      .save()
      .catch((error: unknown) =>
        this.#options.logger.warn("failed to write the device checkpoint", { error: String(error) }),
      );
  }

  #serverOf(directory: SocketDirectory): (socket: Socket) => void {
    const path = join(this.#options.kubeletDir, directory);
    if (directory === "device-plugins")
      return createGrpcHandler(services.registration, {
        Register: (request) => this.resources.handleRegister(path, request),
      });
    return servePodResources({
      inventory: () => this.#currentInventory(),
      resourceNames: () => this.resources.names,
      pods: () => this.#options.pods(),
      allocationOf: (pod, container) => this.#allocationOf(pod, container),
      claims: this.claims,
    });
  }

  #allocationOf({ metadata }: Identified<PodObject>, container: string): ContainerAllocation | undefined {
    return this.allocations.of(metadata.uid).find((each) => each.container === container);
  }

  #currentInventory(): Inventory {
    const { topology, bootId } = this.#options;
    const { settings, reserved } = this.#options.settings();
    if (this.#inventory?.settings !== settings)
      this.#inventory = {
        settings,
        topology,
        bootId,
        resources: this.resources,
        policies: policiesOf(settings, topology, reserved),
      };
    return this.#inventory;
  }
}
