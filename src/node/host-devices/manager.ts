/**
 * The node's part of the `devices` add-on: a device plugin inside the kubelet. It offers the devices that HostDevices
 * select, and follows the devices that pods hold, also after the add-on is disabled.
 */
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import type { DeviceReport } from "#kube/contracts/device-report.ts";
import { hostDevicePrefix, hostDevices } from "#kube/kinds/node/host-device.ts";
import type { HostDevice } from "#kube/kinds/node/host-device.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { DeviceAccess } from "#node/resource-managers/plan/allocation.ts";
import type { OciSpec } from "#node/resource-managers/plan/cdi.ts";
import type { BuiltInResource } from "#node/resource-managers/plugin-resources.ts";
import { injectDevices } from "./attachment.ts";
import { AttachedContainers } from "./containers.ts";
import type { ContainerRuntime, Holder } from "./containers.ts";
import { DirectoryWatcher } from "./host/directory-watcher.ts";
import { Guards } from "./host/guards.ts";
import { scanDevices } from "./host/scan.ts";
import type { Scan } from "./host/scan.ts";
import type { Device } from "./plan/device.ts";
import { grantAnnotations, holdingsIn, resolveHolding } from "./plan/grants.ts";
import type { Assignment, Holding } from "./plan/grants.ts";
import { planOffers, selectedBy } from "./plan/offers.ts";
import type { Offer } from "./plan/offers.ts";
import { commonPatterns, reportDevices } from "./plan/report.ts";

export interface HostDevicesOptions {
  client: Client;
  clock: Clock;
  logger: Logger;
  nodeName: string;
  runtime: ContainerRuntime & { changeSpec(id: string, change: (spec: OciSpec) => void): Promise<void> };
  /** A file in which to record which kubelet's guards are current. */
  sessionFile: string;
  /** Undefined until the Node has been read. */
  isEnabled(): boolean | undefined;
  /** Returns the annotations that the device manager has allocated to containers. */
  allocations(): Annotated[];
  /** Returns the containers that are running or about to start. */
  containers(): Promise<(Annotated & { id: string })[]>;
  podName(uid: string): string;
  offer(resources: ReadonlyMap<string, BuiltInResource>): void;
}

interface Annotated {
  podUid: string;
  annotations: Readonly<Record<string, string>>;
}

/** The periodic scan notices exited containers, and changes that cause no event in /dev. */
const timing = { coalesceMs: 50, resyncMs: 10_000 };

export class HostDevices {
  readonly #options: HostDevicesOptions;
  readonly #containers: AttachedContainers;
  readonly #loop: Reconciler;
  readonly #watcher: DirectoryWatcher;
  readonly #creating = new Semaphore(1);
  #informer: Informer<HostDevice> | undefined;
  #devices: readonly Device[] = [];
  #offered: string | undefined;

  constructor(options: HostDevicesOptions) {
    const { clock, logger, runtime, sessionFile } = options;
    this.#options = options;
    this.#containers = new AttachedContainers(runtime, new Guards(sessionFile, clock.nowMs()), logger);
    this.#loop = new Reconciler({ name: "updating host devices", clock, logger, ...timing }, () =>
      this.#reconcile(),
    );
    this.#watcher = new DirectoryWatcher(() => {
      this.#containers.revokeUnplugged();
      this.#loop.trigger();
    });
    this.refresh();
  }

  /** Call it when a container has started, when a pod has released its devices, and when `isEnabled` has changed. */
  refresh(): void {
    void this.#loop.runNow();
  }

  /** Calls `create`, and adds the granted devices to the new container. Rejects unless all of them are available. */
  createContainer({ podUid, annotations }: Annotated, create: () => Promise<string>): Promise<string> {
    const holdings = holdingsIn(podUid, annotations);
    return this.#creating.use(async () => {
      // A force-deleted pod has released its allocation, but its container may still have the device open.
      const running = (await this.#holders()).flatMap((each) => each.holdings);
      const { devices } = await this.#scan([...holdings, ...running], []);
      const assignments = holdings.map((holding): Assignment => {
        const { id, resource, containerPath } = holding;
        if (holdings.some((other) => other.containerPath === containerPath && other.id !== id))
          throw new Error(
            `two devices have the path ${containerPath}: set another containerPath for ${resource}`,
          );
        const device = resolveHolding(holding, running, devices);
        if (typeof device === "string") throw new Error(`the device ${id} of ${resource} ${device}`);
        return { holding, device };
      });
      const id = await create();
      await this.#options.runtime.changeSpec(id, (oci) => injectDevices(oci, assignments));
      return id;
    });
  }

  async report(): Promise<DeviceReport> {
    const declarations = this.#declarations();
    if (declarations === undefined)
      throw new StatusError("ServiceUnavailable", "the node has not read the HostDevices yet");
    const holdings = this.#holdings(await this.#holders());
    const { devices, refused } = await this.#scan(holdings, [...patternsOf(declarations), ...commonPatterns]);
    const offers = planOffers(declarations, devices, holdings);
    return {
      devices: [
        ...reportDevices(devices, offers, holdings, (uid) => this.#options.podName(uid)),
        ...refused.entries().map(([path, problem]) => ({ path, pods: [], problem })),
      ],
    };
  }

  /** Containers keep their devices. */
  async close(): Promise<void> {
    await this.#loop.close();
    this.#informer?.stop();
    await this.#containers.close();
    this.#watcher.set(new Map());
  }

  async #reconcile(): Promise<number> {
    this.#followAddon();
    const holders = await this.#holders();
    const declarations = this.#declarations();
    const holdings = this.#holdings(holders);
    const isIdle = !declarations?.length && holdings.length === 0;
    const scan = isIdle ? undefined : await this.#scan(holdings, patternsOf(declarations ?? []));
    this.#devices = scan?.devices ?? [];
    if (declarations) this.#offer(planOffers(declarations, this.#devices, this.#holdings(holders)));
    try {
      await this.#containers.sync(holders, this.#devices);
    } finally {
      this.#watcher.set(scan?.directories ?? new Map());
    }
    return isIdle ? Infinity : timing.resyncMs;
  }

  #followAddon(): void {
    const { client, clock, logger } = this.#options;
    if (!this.#options.isEnabled()) {
      this.#informer?.stop();
      this.#informer = undefined;
    } else if (this.#informer === undefined) {
      const trigger = (): void => this.#loop.trigger();
      this.#informer = createInformer({ client, resource: hostDevices, clock, logger });
      this.#informer.onChange(trigger);
      this.#informer.whenSynced().then(trigger, () => undefined);
    }
  }

  /** Returns the HostDevices for this node, or undefined while they are unknown. */
  #declarations(): HostDevice[] | undefined {
    if (this.#options.isEnabled() === false) return [];
    if (!this.#informer?.synced) return undefined;
    return this.#informer.list().filter(({ spec }) => spec.nodes?.includes(this.#options.nodeName) ?? true);
  }

  #declarationOf(resource: string): HostDevice | undefined {
    return this.#declarations()?.find(({ metadata }) => hostDevicePrefix + metadata.name === resource);
  }

  async #holders(): Promise<Holder[]> {
    return (await this.#options.containers())
      .map(({ id, podUid, annotations }) => ({ containerId: id, holdings: holdingsIn(podUid, annotations) }))
      .filter(({ holdings }) => holdings.length > 0);
  }

  #holdings(holders: readonly Holder[]): Holding[] {
    return [
      ...this.#options.allocations().flatMap(({ podUid, annotations }) => holdingsIn(podUid, annotations)),
      ...holders.flatMap(({ holdings }) => holdings),
    ];
  }

  #scan(holdings: readonly Holding[], patterns: readonly string[]): Promise<Scan> {
    return scanDevices({ patterns, paths: holdings.flatMap(({ hostPath }) => hostPath ?? []) });
  }

  #offer(offers: readonly Offer[]): void {
    const text = JSON.stringify([offers, this.#declarations()?.map(({ metadata }) => metadata.name)]);
    if (text === this.#offered) return;
    this.#offered = text;
    const resources = new Map<string, BuiltInResource>();
    for (const [resource, own] of Map.groupBy(offers, (each) => each.resource))
      resources.set(resource, {
        devices: own.map(({ slot, device }) => ({ id: slot, isHealthy: device !== undefined, nodes: [] })),
        isWithdrawn: this.#declarationOf(resource) === undefined,
        allocate: async (slots) => this.#grant(resource, own, slots),
      });
    this.#options.offer(resources);
  }

  /** A released device remains on offer until the next scan, although its HostDevice may have changed. */
  #grant(resource: string, offers: readonly Offer[], slots: readonly string[]): DeviceAccess {
    const declaration = this.#declarationOf(resource);
    if (declaration === undefined) throw new Error(`${resource} is no longer declared`);
    const selected = selectedBy(declaration, this.#devices);
    const granted = slots.map((slot) => {
      const offer = offers.find((each) => each.slot === slot);
      const device = selected.find(({ id }) => id === offer?.id);
      if (device === undefined) throw new Error(`${resource} no longer has the device ${slot}`);
      return { slot, device };
    });
    return {
      annotations: grantAnnotations(declaration, granted),
      envs: {},
      mounts: [],
      devices: [],
      cdiDevices: [],
    };
  }
}

function patternsOf(declarations: readonly HostDevice[]): string[] {
  return declarations.flatMap(({ spec }) => spec.paths ?? []);
}
