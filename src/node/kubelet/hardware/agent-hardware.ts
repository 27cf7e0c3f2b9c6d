/**
 * Applies the resource managers' allocations to containers, and pins containers without exclusive CPUs to the shared
 * pool.
 */
import type { Timer } from "#lib/base/ports.ts";
import { isHostDeviceResource } from "#kube/kinds/node/host-device.ts";
import type { HostDevices } from "#node/host-devices/manager.ts";
import { Checkpoint } from "#node/resource-managers/checkpoint.ts";
import { ResourceManagers } from "#node/resource-managers/resource-managers.ts";
import { readTopology } from "#node/resource-managers/host-topology.ts";
import { cdiNames } from "#node/resource-managers/plan/cdi.ts";
import { cpuQuotaAnnotation, podUidLabel } from "../cri/labels.ts";
import type { ContainerConfig } from "../cri/messages.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { ContainerConfigError } from "../plan/environment.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import type { Pod } from "../types.ts";
import { withAssignedResources } from "./assigned-resources.ts";
import type { HardwareHost } from "./hardware-host.ts";
import { reservedResourcesOf } from "./requirements.ts";

const repinRetryMs = 10_000;

export class AgentHardware {
  readonly managers: ResourceManagers;
  readonly #host: HardwareHost;
  readonly #pinning = new Semaphore(1);
  /** The cpuset last applied to each container, by container ID. */
  #pinned = new Map<string, string>();
  #retry: Timer | undefined;
  #hostDevices: HostDevices | undefined;
  #lastCapacity = "";
  #closed = false;

  static async open(host: HardwareHost, checkpointPath: string): Promise<AgentHardware> {
    const checkpoint = await Checkpoint.open(checkpointPath, host.logger);
    const hardware = new AgentHardware(host, checkpoint);
    const { resources, allotments } = checkpoint.state;
    const allocated = [...allotments.values()].flat().flatMap(({ devices }) => Object.keys(devices));
    if ([...resources.keys(), ...allocated].some(isHostDeviceResource)) await hardware.loadHostDevices();
    return hardware;
  }

  private constructor(host: HardwareHost, checkpoint: Checkpoint) {
    const { client, clock, logger, paths, settings } = host;
    this.#host = host;
    this.managers = new ResourceManagers(
      {
        client,
        clock,
        logger,
        nodeName: host.nodeName,
        kubeletDir: paths.kubeletDir,
        bootId: host.machine.bootId,
        topology: readTopology(),
        settings: () => ({
          settings: settings.current,
          reserved: reservedResourcesOf(host.machine, settings.current),
        }),
        pods: () => host.pods(),
        onDevices: () => this.#devicesChanged(),
        onDriver: () => host.onDriver(),
        onCpus: () => this.#pinShared(),
      },
      checkpoint,
    );
    settings.onChange(() => void this.#pinShared());
    void this.#pinShared();
  }

  /** Undefined unless the `devices` add-on has been in use since the kubelet started. */
  get hostDevices(): HostDevices | undefined {
    return this.#hostDevices;
  }

  async loadHostDevices(): Promise<HostDevices> {
    const { startHostDevices } = await import("./host-devices.ts");
    if (this.#closed) throw new Error("the kubelet has stopped");
    return (this.#hostDevices ??= startHostDevices(this.#host, this.managers));
  }

  /** Adds the allocated devices, CPUs and memory nodes to the configuration. Call it before each container start. */
  async addResources(pod: Pod, config: ContainerConfig): Promise<ContainerConfig> {
    try {
      return withAssignedResources(config, await this.managers.prepareContainer(pod, config.metadata.name));
    } catch (cause) {
      throw new ContainerConfigError(errorMessage(cause), { cause });
    }
  }

  /** Calls `create`, then applies the settings that CRI cannot express. Returns the container ID. */
  async create(config: ContainerConfig, create: () => Promise<string>): Promise<string> {
    const { runtime } = this.#host;
    const needsOwnCdi =
      cdiNames(config.cdiDevices ?? [], config.annotations).length > 0 &&
      /^v?1\.([0-6]\.|7\.[01]\b)/.test((await runtime.version()).runtimeVersion);
    const inject = needsOwnCdi
      ? await (await import("#node/resource-managers/cdi-files.ts")).cdiInjection(config)
      : undefined;
    const id = await this.#createWithHostDevices(config, create);
    if (inject) await runtime.changeSpec(id, inject);
    const { cpusetCpus = "" } = config.linux.resources;
    this.#pinned.set(id, cpusetCpus);
    // The shared pool may have changed since the configuration was built.
    if (this.managers.isPinning) await this.#pinShared();
    else this.#pinned.clear();
    return id;
  }

  onStarted({ annotations }: ContainerConfig): void {
    if (Object.keys(annotations).some(isHostDeviceResource)) this.#hostDevices?.refresh();
  }

  release(uid: string): void {
    const hadAllocations = this.managers.allocations.of(uid).length > 0;
    this.managers.allocations.release(uid);
    if (hadAllocations) this.#hostDevices?.refresh();
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#retry?.cancel();
    await this.#hostDevices?.close();
    await this.managers.close();
    await this.#pinning.use(() => Promise.resolve());
  }

  async #createWithHostDevices(config: ContainerConfig, create: () => Promise<string>): Promise<string> {
    const { annotations, labels, linux } = config;
    const resource = Object.keys(annotations).find(isHostDeviceResource);
    if (resource === undefined) return create();
    // The kernel opens no device node on a file system that a user namespace has mounted.
    if (linux.securityContext.namespaceOptions.usernsOptions?.uids?.length)
      throw new Error(`a pod with "hostUsers: false" cannot use ${resource}`);
    const hostDevices = await this.loadHostDevices();
    return hostDevices.createContainer({ podUid: labels[podUidLabel]!, annotations }, create);
  }

  #devicesChanged(): void {
    if (this.#closed) return;
    const before = this.#lastCapacity;
    this.#lastCapacity = JSON.stringify(this.managers.amounts());
    if (this.#lastCapacity !== before) this.#host.onAmounts();
    for (const uid of this.managers.holders) this.#host.onHealth(uid);
  }

  /** Never rejects: failures are retried. */
  #pinShared(): Promise<void> {
    const { clock, logger } = this.#host;
    return this.#pinning.use(async () => {
      this.#retry?.cancel();
      try {
        if (!this.#closed && this.managers.isPinning) await this.#pin();
      } catch (error) {
        logger.warn("failed to move containers to the shared CPU pool", { error: errorMessage(error) });
        if (!this.#closed) this.#retry = clock.setTimer(repinRetryMs, () => void this.#pinShared());
      }
    });
  }

  async #pin(): Promise<void> {
    const { runtime } = this.#host;
    const cpusetCpus = this.managers.allocations.sharedCpus().join();
    const inSharedPool = (await runtime.listContainers()).filter(
      ({ state, annotations }) => state !== "CONTAINER_EXITED" && !(cpuQuotaAnnotation in annotations),
    );
    this.#pinned = new Map(inSharedPool.map(({ id }) => [id, this.#pinned.get(id) ?? ""]));
    const outdated = [...this.#pinned].filter(([, current]) => current !== cpusetCpus).map(([id]) => id);
    let failure: unknown;
    for (const id of outdated)
      await runtime.updateContainer(id, { cpusetCpus }).then(
        () => this.#pinned.set(id, cpusetCpus),
        (error: unknown) => (failure ??= error),
      );
    if (failure) throw new Error(errorMessage(failure));
    this.managers.markPinned();
  }
}
