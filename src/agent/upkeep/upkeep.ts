/**
 * Keeps a node from running out of memory, disk and process ids: has unused images removed, and ends one pod at a time
 * while there is a shortage. Each needs its add-on.
 */
import { StatusError } from "#base/errors.ts";
import {
  addonsName,
  addonsNamespace,
  enabledValue,
  evictionAddonName,
  imageCollectionAddonName,
} from "#base/node-addons.ts";
import type { Timer } from "#base/ports.ts";
import type { AgentContext } from "../context.ts";
import { errorText } from "../cri/runtime-client.ts";
import { readSupplies } from "../node/machine.ts";
import { evictionOf } from "../plan/eviction.ts";
import { shortagesOf } from "../plan/pressure.ts";
import type { Pressure, Shortage } from "../plan/pressure.ts";
import { upkeepSettings } from "../plan/upkeep-settings.ts";
import type { UpkeepSettings } from "../plan/upkeep-settings.ts";
import type { PodWorkers } from "../pod/workers.ts";
import { configMaps } from "../types.ts";
import type { ConfigMap, Node } from "../types.ts";
import { unlessAborted } from "../unless-aborted.ts";
import { consumersOf } from "./consumption.ts";
import { ImageCollector } from "./image-collector.ts";
import type { ImageCollectorOptions } from "./image-collector.ts";

export interface UpkeepOptions extends Pick<ImageCollectorOptions, "containerdSocket" | "isShared"> {
  intervalMs: number;
  workers: PodWorkers;
  node(): Node | undefined;
  /** Records an event about the node. */
  warn(reason: string, message: string): void;
}

const imagesIntervalMs = 300_000;
/** After an eviction the node takes no pods for so long, or their controllers would bring the shortage back at once. */
const transitionMs = 300_000;
const addonsWaitMs = 2_000;
const cleanUpWaitMs = 30_000;

export class Upkeep {
  readonly images: ImageCollector;
  readonly #context: AgentContext;
  readonly #options: UpkeepOptions;
  readonly #pressedAtMs = new Map<Pressure, number>();
  /** By reason, the warning that stands: it is not repeated. */
  readonly #warned = new Map<string, string>();
  #addons: ConfigMap["data"];
  #collectedAtMs = -Infinity;
  #timer: Timer | undefined;
  #closed = false;

  constructor(context: AgentContext, options: UpkeepOptions) {
    this.#context = context;
    this.#options = options;
    this.images = new ImageCollector({
      ...context,
      ...options,
      pods: () => options.workers.pods(),
      isEnabled: () => this.#isEnabled(imageCollectionAddonName),
    });
  }

  /** Those that eviction had to act on a short while ago. */
  get pressures(): Pressure[] {
    const nowMs = this.#context.clock.monotonicMs();
    return [...this.#pressedAtMs]
      .filter(([, atMs]) => nowMs - atMs < transitionMs)
      .map(([pressure]) => pressure);
  }

  async shortages(): Promise<Shortage[]> {
    return shortagesOf(await readSupplies(this.#context.paths.dataDir), this.#settings.thresholds);
  }

  start(): void {
    const { clock, logger } = this.#context;
    if (this.#closed) return;
    this.#timer = clock.setTimer(this.#options.intervalMs, () => {
      void this.#look()
        .catch((error: unknown) => logger.warn("room could not be freed", { error: errorText(error) }))
        .then(() => this.start());
    });
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  get #settings(): UpkeepSettings {
    return upkeepSettings(this.#options.node()?.metadata.annotations);
  }

  async #look(): Promise<void> {
    // Until then neither the node's settings nor the images of its pods are known.
    if (!this.#options.workers.isFollowing || !this.#options.node()) return;
    this.#warnOnce("InvalidAnnotation", this.#settings.faults.join(". "));
    const shortages = await this.shortages();
    if (shortages.length > 0 && (await this.#isEnabled(evictionAddonName))) await this.#relieve(shortages);
    const nowMs = this.#context.clock.monotonicMs();
    if (nowMs - this.#collectedAtMs < imagesIntervalMs) return;
    this.#collectedAtMs = nowMs;
    await this.#readAddons();
    const hasRoom = await this.images.collect(this.#settings);
    const message = `The disk is more than ${this.#settings.imageLowPercent}% full, and no further image can be removed`;
    this.#warnOnce("FreeDiskSpaceFailed", hasRoom ? "" : message);
  }

  async #relieve(shortages: readonly Shortage[]): Promise<void> {
    const { workers } = this.#options;
    if (shortages[0]?.pressure === "DiskPressure")
      await this.images
        .collect({ imageHighPercent: 0, imageLowPercent: 0, imageMaximumAgeMs: 0 })
        .catch((error: unknown) => {
          this.#context.logger.warn("unused images could not be removed", { error: errorText(error) });
        });
    const remaining = await this.shortages();
    for (const { pressure } of remaining) this.#pressedAtMs.set(pressure, this.#context.clock.monotonicMs());
    const [shortage] = remaining;
    if (!shortage) return;
    const eviction = evictionOf(
      shortage,
      await consumersOf(this.#context, shortage.signal, workers.runningPods()),
    );
    if (!eviction || this.#closed) return;
    this.#options.warn("EvictionThresholdMet", `Attempting to reclaim ${eviction.resource}`);
    this.#context.meter.podEvicted(shortage.signal);
    const ended = workers.get(eviction.pod.metadata.uid ?? "")?.evict(eviction.failure);
    if (ended) await unlessAborted(ended, AbortSignal.timeout(cleanUpWaitMs));
  }

  async #isEnabled(addon: string): Promise<boolean> {
    await this.#readAddons();
    return this.#addons?.[addon] === enabledValue;
  }

  /** Also in calm times: where the API does not answer, as for a node in trouble, its last answer holds. */
  async #readAddons(): Promise<void> {
    const read = this.#context.client.get<ConfigMap>(configMaps, addonsNamespace, addonsName);
    try {
      this.#addons = (await unlessAborted(read, AbortSignal.timeout(addonsWaitMs))).data;
    } catch (error) {
      if (error instanceof StatusError && error.code === 404) this.#addons = undefined;
      else this.#context.logger.debug("the enabled add-ons could not be read", { error: errorText(error) });
    }
  }

  /** An empty message ends the warning. */
  #warnOnce(reason: string, message: string): void {
    if (message && this.#warned.get(reason) !== message) this.#options.warn(reason, message);
    this.#warned.set(reason, message);
  }
}
