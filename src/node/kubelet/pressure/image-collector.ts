/**
 * Garbage-collects unused images, least recently used first. Last-use times are kept in memory, so they reset on a
 * restart.
 */
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { RuntimeImage } from "../cri/messages.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { pullSources } from "../images/ctr.ts";
import { canBePulledAgain, namesOf, unusedImages } from "../plan/image-gc.ts";
import type { PressureSettings } from "../plan/pressure-settings.ts";
import { diskUsage } from "../stats/disks.ts";
import type { Pod } from "../types.ts";

export interface ImageCollectorOptions {
  runtime: RuntimeClient;
  containerdSocket: string;
  clock: Pick<Clock, "monotonicMs">;
  logger: Logger;
  pods(): Pod[];
  /** Called only if garbage collection is due. */
  isEnabled(): Promise<boolean>;
  /** Returns whether image sharing or the image folder keeps an import with this name on the node. */
  isShared(name: string): Promise<boolean>;
  onRemoval?(reason: "age" | "space"): void;
}

type Limits = Pick<PressureSettings, `image${string}` & keyof PressureSettings>;

export class ImageCollector {
  readonly #options: ImageCollectorOptions;
  /** The time at which each image was last used, or else first seen, by image ID. */
  readonly #lastUses = new Map<string, { atMs: number; wasUsed: boolean }>();

  constructor(options: ImageCollectorOptions) {
    this.#options = options;
  }

  /** Records that the image is in use now. */
  use(id: string): void {
    this.#lastUses.set(id, { atMs: this.#options.clock.monotonicMs(), wasUsed: true });
  }

  /**
   * Resolves to a warning if disk usage had reached the high threshold and could not be reduced to the low threshold.
   * If an image cannot be removed, continues with the others, and then rejects.
   */
  async collect(limits: Limits): Promise<string | undefined> {
    const { imageHighPercent, imageLowPercent, imageMinimumAgeMs, imageMaximumAgeMs } = limits;
    const { runtime, logger, containerdSocket } = this.#options;
    const unused = await this.#listUnused();
    const { mountpoint } = await runtime.imageFilesystem();
    // A threshold of 100 disables collection by disk usage, as it does upstream.
    const isFull = imageHighPercent < 100 && (await usedPercent(mountpoint)) >= imageHighPercent;
    if (isFull) {
      const { discardInterruptedPulls } = await import("../pulls/pull-lease.ts");
      await discardInterruptedPulls(containerdSocket);
    }
    const isExpired = ({ id }: RuntimeImage) => imageMaximumAgeMs > 0 && this.#ageMs(id) > imageMaximumAgeMs;
    if (!(isFull || unused.some(isExpired)) || !(await this.#options.isEnabled())) return undefined;
    let freedBytes = 0;
    const failures: string[] = [];
    const hasEnoughSpace = async () => !isFull || (await usedPercent(mountpoint)) <= imageLowPercent;
    const sources = unused.some((each) => each.repoDigests.length > 0)
      ? await pullSources(containerdSocket)
      : new Map();
    for (const image of unused.filter((each) => canBePulledAgain(each, sources))) {
      if (!isExpired(image) && (await hasEnoughSpace())) break;
      const names = namesOf(image);
      if ((await Promise.all(names.map((name) => this.#options.isShared(name)))).includes(true)) continue;
      // Do not await between this check and the removal, or a pod could start using the image.
      if (this.#lastUses.get(image.id)?.wasUsed && this.#ageMs(image.id) < imageMinimumAgeMs) continue;
      const reason = isExpired(image) ? "age" : "space";
      try {
        await runtime.removeImage(image.id);
      } catch (error) {
        failures.push(`failed to remove image ${names[0]}: ${errorMessage(error)}`);
        continue;
      }
      logger.info("removed unused image", { names, reason });
      freedBytes += Number(image.size);
      this.#options.onRemoval?.(reason);
    }
    if (failures.length > 0) throw new Error(failures.join("; "));
    if (await hasEnoughSpace()) return undefined;
    const gibibytes = ((await diskUsage(mountpoint)).capacityBytes / 2 ** 30).toFixed(1);
    return (
      `Insufficient free disk space on the node's image filesystem (${Math.ceil(await usedPercent(mountpoint))}% of ${gibibytes} GiB used). ` +
      `Failed to free sufficient space by deleting unused images (freed ${freedBytes} bytes). ` +
      "Investigate disk usage, as it could be used by active images, logs, volumes, or other data."
    );
  }

  async #listUnused(): Promise<RuntimeImage[]> {
    const { clock, runtime } = this.#options;
    const [images, containers] = await Promise.all([runtime.listImages(), runtime.listContainers()]);
    const containerImages = containers.flatMap(({ image, imageRef }) => [imageRef, image?.image ?? ""]);
    const unused = unusedImages(images, this.#options.pods(), containerImages);
    for (const image of images) {
      if (unused.includes(image))
        this.#lastUses.getOrInsert(image.id, { atMs: clock.monotonicMs(), wasUsed: false });
      else this.use(image.id);
    }
    for (const id of this.#lastUses.keys())
      if (!images.some((each) => each.id === id)) this.#lastUses.delete(id);
    return unused.sort((a, b) => this.#ageMs(b.id) - this.#ageMs(a.id));
  }

  #ageMs(id: string): number {
    const nowMs = this.#options.clock.monotonicMs();
    return nowMs - (this.#lastUses.get(id)?.atMs ?? nowMs);
  }
}

/** Blocks reserved for root count as used. */
async function usedPercent(path: string): Promise<number> {
  const { availableBytes, capacityBytes } = await diskUsage(path);
  return 100 - (100 * availableBytes) / capacityBytes;
}
