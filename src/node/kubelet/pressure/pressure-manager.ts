/**
 * Keeps a node from running out of memory, disk space and PIDs. It runs three independent loops: reservations and
 * eviction, image garbage collection, and log rotation.
 */
import type { AgentSettings } from "#node/config/settings.ts";
import type { Timer } from "#lib/base/ports.ts";
import { rotateLogs } from "../container-logs.ts";
import type { AgentContext } from "../context.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { readMemory } from "../node/machine.ts";
import type { NodeEvent } from "../plan/node-events.ts";
import type { Pressure } from "../plan/pressure.ts";
import { quantityBytes } from "../plan/quantity.ts";
import { limitedSwapBytes } from "../plan/swap.ts";
import type { PodWorkers } from "../pod/workers.ts";
import type { StorageReader } from "../stats/storage.ts";
import type { AnyContainer, Node, Pod } from "../types.ts";
import { Evictor } from "./evictor.ts";
import { ImageCollector } from "./image-collector.ts";
import type { ImageCollectorOptions } from "./image-collector.ts";
import { PressureMonitor } from "./pressure-monitor.ts";
import type { FreeDisk } from "./pressure-monitor.ts";
import { enforceReservations } from "./reservations.ts";
import { Switches } from "./switches.ts";

export interface PressureManagerOptions extends Pick<ImageCollectorOptions, "containerdSocket" | "isShared"> {
  intervalMs: number;
  workers: PodWorkers;
  storage: StorageReader;
  node(): Node | undefined;
  /** Records an event about the node. */
  tell(event: NodeEvent): void;
  /** Called when the node's pressure conditions change. */
  onPressures(): void;
  freeDisk: FreeDisk;
}

const imageGcIntervalMs = 300_000;

export class PressureManager {
  readonly images: ImageCollector;
  readonly #context: AgentContext;
  readonly #options: PressureManagerOptions;
  readonly #switches: Switches;
  readonly #monitor: PressureMonitor;
  readonly #evictor: Evictor;
  readonly #abort = new AbortController();
  readonly #timers = new Map<string, Timer>();
  /** The active warning for each event reason, to suppress duplicates. */
  readonly #warned = new Map<string, string>();
  #enforced: AgentSettings | undefined;
  #announced: AgentSettings | undefined;
  #collectedAtMs = -Infinity;
  #measuredAtMs = -Infinity;

  constructor(context: AgentContext, options: PressureManagerOptions) {
    this.#context = context;
    this.#options = options;
    const switches = (this.#switches = new Switches(context));
    const monitor = (this.#monitor = new PressureMonitor(context, { ...options, switches }));
    this.images = new ImageCollector({
      ...context,
      ...options,
      pods: () => options.workers.pods(),
      isEnabled: async () => (await switches.read()).collectsImages,
      onRemoval: (reason) => context.meter.imageCollected(reason),
    });
    this.#evictor = new Evictor(context, {
      ...options,
      monitor,
      switches,
      signal: this.#abort.signal,
      removeUnusedImages: () =>
        this.images.collect({ ...monitor.settings, imageHighPercent: 0, imageLowPercent: 0 }),
      warn: (reason, message) => this.#warnOnce(reason, message),
    });
  }

  /** The pressure conditions that make admission reject new pods. */
  get pressures(): Pressure[] {
    return this.#switches.evicts ? this.#monitor.pressures : [];
  }

  /** Returns the conditions for the Node status. Reads the signals only if the loop has not started or is stalled. */
  async conditions(): Promise<Pressure[]> {
    if (this.#monitor.ageMs > 2 * this.#options.intervalMs) await this.#monitor.check();
    return this.#monitor.pressures;
  }

  /** Returns undefined for no limit. Swap is not limited if `swapBehavior` is unset and eviction is disabled. */
  async swapLimitBytes(pod: Pod, container: AnyContainer): Promise<number | undefined> {
    const { cgroups, settings } = this.#context;
    if (!(await cgroups.canLimitSwap())) return undefined;
    const behavior = settings.current.memorySwap?.swapBehavior;
    const memory = await readMemory();
    if (behavior === "LimitedSwap") return limitedSwapBytes(pod, container, memory);
    return behavior || memory.swapBytes === 0 || (await this.#switches.read()).evicts ? 0 : undefined;
  }

  start(): void {
    const { clock, settings } = this.#context;
    this.#repeat(
      "reclaim node resources",
      () => Math.min(this.#options.intervalMs, this.#monitor.checkWithinMs),
      () => this.#syncEviction(),
    );
    this.#repeat(
      "garbage-collect images",
      () => this.#options.intervalMs,
      () => this.#collectImages(),
    );
    this.#repeat(
      "rotate container logs",
      () => settings.current.containerLogMonitorInterval,
      () =>
        rotateLogs(this.#context, clock.nowMs(), {
          maximumBytes: quantityBytes(settings.current.containerLogMaxSize) ?? Infinity,
          maximumFiles: settings.current.containerLogMaxFiles,
        }),
    );
  }

  /** Applies the reservation settings to the cgroups, unless they are already applied. */
  async enforce(): Promise<void> {
    const { current } = this.#context.settings;
    if (this.#enforced === current || this.#abort.signal.aborted) return;
    const events = await enforceReservations(this.#context, this.#options.workers.runningPods());
    const failures = events.filter(({ type }) => type === "Warning");
    this.#warnOnce("FailedNodeAllocatableEnforcement", failures.map(({ message }) => message).join(". "));
    if (failures.length > 0) return;
    // Repeat until all pods are known, because the PID limit may have changed while the kubelet was down.
    if (this.#options.workers.hasSynced) this.#enforced = current;
    if (this.#announced !== current) for (const event of events) this.#options.tell(event);
    this.#announced = current;
  }

  close(): void {
    this.#abort.abort();
    for (const timer of this.#timers.values()) timer.cancel();
  }

  #repeat(action: string, intervalMs: () => number, work: () => Promise<void>): void {
    const { clock, logger } = this.#context;
    if (this.#abort.signal.aborted) return;
    const timer = clock.setTimer(intervalMs(), () => {
      void work()
        .catch((error: unknown) => logger.warn(`failed to ${action}`, { error: errorMessage(error) }))
        .then(() => this.#repeat(action, intervalMs, work));
    });
    this.#timers.set(action, timer);
  }

  /** The loops need the Node's annotations and the images of all its pods. */
  get #hasSynced(): boolean {
    return this.#options.workers.hasSynced && this.#options.node() !== undefined;
  }

  async #syncEviction(): Promise<void> {
    if (!this.#hasSynced) return;
    this.#warnOnce("InvalidAnnotation", this.#monitor.settings.warnings.join(". "));
    await this.enforce();
    // Evict the next pod immediately while the pressure lasts.
    while (await this.#reclaim());
    // Measuring the pods' storage is too costly for the extra checks of a node that is low on memory.
    const nowMs = this.#context.clock.monotonicMs();
    if (nowMs - this.#measuredAtMs < this.#options.intervalMs) return;
    this.#measuredAtMs = nowMs;
    await this.#evictor.enforceLimits();
  }

  async #reclaim(): Promise<boolean> {
    const before = this.#monitor.pressures.join();
    const due = await this.#monitor.check(this.#options.freeDisk);
    if (this.#monitor.pressures.join() !== before) this.#options.onPressures();
    if (due.length === 0) this.#warnOnce("EvictionThresholdMet", "");
    // The kernel and the runtime free disk space only some time after a pod has terminated.
    const freesImmediately = due[0]?.rule.signal.includes("fs.") === false;
    return (
      this.#switches.evicts &&
      (await this.#evictor.reclaim(due)) &&
      freesImmediately &&
      !this.#abort.signal.aborted
    );
  }

  async #collectImages(): Promise<void> {
    const nowMs = this.#context.clock.monotonicMs();
    if (!this.#hasSynced || nowMs - this.#collectedAtMs < imageGcIntervalMs) return;
    this.#collectedAtMs = nowMs;
    // Refresh even without pressure, so that the value is cached before an API outage.
    await this.#switches.read();
    try {
      this.#warnOnce("FreeDiskSpaceFailed", (await this.images.collect(this.#monitor.settings)) ?? "");
      this.#warnOnce("ImageGCFailed", "");
    } catch (error) {
      if (!this.#abort.signal.aborted) this.#warnOnce("ImageGCFailed", errorMessage(error));
    }
  }

  /** An empty message clears the warning. */
  #warnOnce(reason: string, message: string): void {
    if (message && this.#warned.get(reason) !== message)
      this.#options.tell({ type: "Warning", reason, message });
    this.#warned.set(reason, message);
  }
}
