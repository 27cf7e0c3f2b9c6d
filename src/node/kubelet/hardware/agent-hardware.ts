/**
 * Applies the resource managers' allocations to containers, and pins containers without exclusive CPUs to the shared
 * pool.
 */
import type { LiveSettings } from "#node/config/settings.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import type { Client } from "#kube/client/types.ts";
import { Checkpoint } from "#node/resource-managers/checkpoint.ts";
import { ResourceManagers } from "#node/resource-managers/resource-managers.ts";
import { readTopology } from "#node/resource-managers/host-topology.ts";
import { cdiNames } from "#node/resource-managers/plan/cdi.ts";
import { cpuQuotaAnnotation } from "../cri/labels.ts";
import type { ContainerConfig } from "../cri/messages.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import type { Machine } from "../node/machine.ts";
import type { AgentPaths } from "../paths.ts";
import { ContainerConfigError } from "../plan/environment.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import type { Pod } from "../types.ts";
import { withAssignedResources } from "./assigned-resources.ts";
import { reservedResourcesOf } from "./requirements.ts";

export interface HardwareHost {
  client: Client;
  clock: Clock;
  logger: Logger;
  paths: AgentPaths;
  hasStandardLayout: boolean;
  runtime: RuntimeClient;
  settings: LiveSettings;
  nodeName: string;
  machine: Machine;
  /** Returns the pods that are admitted and have not terminated. */
  pods(): Pod[];
  /** Called when device capacity changes, so that the Node status is updated. */
  onAmounts(): void;
  /** Called when the health of a pod's devices may have changed, so that the pod status is updated. */
  onHealth(uid: string): void;
  /** Called when a DRA driver registers, so that pods waiting for it can continue. */
  onDriver(): void;
}

const repinRetryMs = 10_000;

export class AgentHardware {
  readonly managers: ResourceManagers;
  readonly #host: HardwareHost;
  readonly #pinning = new Semaphore(1);
  /** The cpuset last applied to each container, by container ID. */
  #pinned = new Map<string, string>();
  #retry: Timer | undefined;
  #lastCapacity = "";
  #closed = false;

  static async open(host: HardwareHost, checkpointPath: string): Promise<AgentHardware> {
    return new AgentHardware(host, await Checkpoint.open(checkpointPath, host.logger));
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
    const id = await create();
    if (inject) await runtime.changeSpec(id, inject);
    const { cpusetCpus = "" } = config.linux.resources;
    this.#pinned.set(id, cpusetCpus);
    // The shared pool may have changed since the configuration was built.
    if (this.managers.isPinning) await this.#pinShared();
    else this.#pinned.clear();
    return id;
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#retry?.cancel();
    await this.managers.close();
    await this.#pinning.use(() => Promise.resolve());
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
