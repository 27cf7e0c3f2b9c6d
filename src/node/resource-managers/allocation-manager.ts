/**
 * Tracks the plugin devices, CPUs and memory allocated to each pod, from admission to termination and across restarts.
 */
import { errorMessage } from "#lib/base/errors.ts";
import type { PodObject } from "#kube/kinds/core/pod-columns.ts";
import { isHostDeviceResource } from "#kube/kinds/node/host-device.ts";
import type { Identified } from "#kube/kinds/object.ts";
import { allocate, containerRequestsOf } from "./allocator.ts";
import type { Inventory } from "./allocator.ts";
import type { HardwareContext } from "./context.ts";
import { AdmissionError } from "./plan/allocation.ts";
import type { ContainerAllocation, DeviceAccess } from "./plan/allocation.ts";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";

export interface AllocationResult {
  rejection?: { reason: string; message: string };
  /** Set if a device plugin is expected to reconnect. Retry admission after this delay. */
  waitMs?: number;
}

export interface AllocationManagerOptions {
  inventory(): Inventory;
  isReconnecting(resource: string): boolean;
  /** Resolves once the containers without exclusive CPUs have moved to `sharedCpus`, or the attempt has failed. */
  onCpus(): Promise<void>;
}

export class AllocationManager {
  readonly #context: HardwareContext;
  readonly #options: AllocationManagerOptions;
  readonly #mutex = new KeyedMutex();

  constructor(context: HardwareContext, options: AllocationManagerOptions) {
    this.#context = context;
    this.#options = options;
  }

  /**
   * An empty result means that the pod holds its resources until `release`. A pod that requests none never waits for a
   * plugin.
   */
  async admit(pod: Identified<PodObject>): Promise<AllocationResult> {
    const { allotments } = this.#context.state;
    const uid = pod.metadata.uid;
    const requests = containerRequestsOf(pod, this.#options.inventory());
    const names = requests.flatMap(({ request }) => [...request.keys()]);
    if (names.length === 0 || allotments.has(uid)) return {};
    return this.#mutex.runExclusive("", async () => {
      if (names.some((name) => this.#options.isReconnecting(name))) return { waitMs: 1_000 };
      try {
        allotments.set(uid, await allocate(requests, [...allotments.values()], this.#options.inventory()));
      } catch (error) {
        this.#context.signal.throwIfAborted();
        return { rejection: rejectionFor(error) };
      }
      await this.#context.save().catch((error: unknown) => {
        allotments.delete(uid);
        throw error;
      });
      if (names.includes("cpu")) await this.#options.onCpus();
      return {};
    });
  }

  release(uid: string): void {
    const released = this.#context.state.allotments.get(uid);
    if (!this.#context.state.allotments.delete(uid)) return;
    this.#context.saveSoon();
    if (released?.some(({ cpus }) => cpus.length > 0)) void this.#options.onCpus();
  }

  of(uid: string): readonly ContainerAllocation[] {
    return this.#context.state.allotments.get(uid) ?? [];
  }

  /** Returns the shared pool, on which containers without exclusive CPUs run. */
  sharedCpus(): number[] {
    const { topology, policies } = this.#options.inventory();
    const exclusive = [...this.#context.state.allotments.values()].flat().flatMap(({ cpus }) => cpus);
    const excluded = new Set([
      ...exclusive,
      ...(policies.cpu?.isReservationStrict ? policies.cpu.reserved : []),
    ]);
    const all = topology.cpus.map(({ id }) => id);
    const shared = all.filter((id) => !excluded.has(id));
    // A cpuset cannot be empty, so fall back to the reserved CPUs.
    return shared.length > 0 ? shared : all.filter((id) => !exclusive.includes(id));
  }

  /**
   * Call before each container start. After a reboot the device files may be different or missing, so the plugin's
   * Allocate is called again.
   */
  async accessFor({ devices }: ContainerAllocation): Promise<DeviceAccess[]> {
    const { resources, bootId } = this.#options.inventory();
    for (const [name, grant] of Object.entries(devices)) {
      // Such a grant names its device independently of the boot, and stays valid without the add-on.
      if (isHostDeviceResource(name)) continue;
      const plugin = resources.pluginOf(name);
      if (!plugin && (grant.bootId !== bootId || this.#options.isReconnecting(name)))
        throw new Error(`the device plugin of ${name} is not registered`);
      if (plugin && grant.bootId !== bootId) {
        Object.assign(grant, { access: await plugin.allocate(grant.ids), bootId });
        this.#context.saveSoon();
      }
      await plugin?.preStart(grant.ids).catch((cause: unknown) => {
        throw new Error(`device plugin PreStartContainer rpc failed with err: ${errorMessage(cause)}`, {
          cause,
        });
      });
    }
    return Object.values(devices).map(({ access }) => access);
  }
}

function rejectionFor(error: unknown): { reason: string; message: string } {
  if (error instanceof AdmissionError) return { reason: error.reason, message: error.message };
  return {
    reason: "UnexpectedAdmissionError",
    message: `Allocate failed due to ${errorMessage(error)}, which is unexpected`,
  };
}
