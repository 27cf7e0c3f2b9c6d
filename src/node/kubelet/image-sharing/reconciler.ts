/**
 * Reconciles a node's images with the catalogue. Each sync removes, fetches, installs and reports. A sync runs after a
 * change or a failure, never periodically. A change aborts the running transfer, and the next sync resumes it.
 */
import type { Clock, Logger } from "#lib/base/ports.ts";
import { beingCopied, nameTaken } from "#kube/contracts/shared-images.ts";
import type { Catalogue, ImageReport, ImportedImage, SharedImage } from "#kube/contracts/shared-images.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { ReconcilerOptions } from "#lib/async/reconciler.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { Fetcher } from "./fetcher.ts";
import type { Sources } from "./fetcher.ts";
import type { LocalImage, LocalImages } from "./local-images.ts";
import type { Installer } from "./installer.ts";
import { planCleanup, hasBlobs, shouldInstall } from "./plan.ts";

export interface ImageReconcilerOptions {
  nodeName: string;
  architecture: string;
  localImages: LocalImages;
  installer: Installer;
  sources: Sources;
  /** Returns undefined until the catalogue has been read from the API. */
  catalogue: () => Catalogue | undefined;
  publish: (report: ImageReport) => Promise<void>;
  onInstalled: (name: string) => void;
  clock: Clock;
  logger: Logger;
}

export class ImageReconciler {
  readonly #options: ImageReconcilerOptions;
  readonly #loop: Reconciler;
  /** The images that pods are waiting for, by name. Each promise resolves after the next copy attempt. */
  readonly #waiters = new Map<string, PromiseWithResolvers<void>>();
  /** The result of the last attempt, by import ID: true, or the reason for the failure. */
  #states = new Map<string, true | string>();
  /** The ID of the import that containerd is unpacking. */
  #installing: string | undefined;
  #transfer = new AbortController();

  constructor(options: ImageReconcilerOptions) {
    this.#options = options;
    this.#loop = new Reconciler(retryOptions("copy shared images", options), () => this.#sync());
  }

  /** Resolves when a sync that started after this call has finished, even if it failed. */
  requestSync(): Promise<void> {
    this.#transfer.abort();
    this.#loop.resetBackoff();
    return this.#loop.runNow();
  }

  /**
   * Moves the image to the front of the queue. Resolves after the copy attempt, even if it failed. Returns undefined if
   * there is nothing to wait for.
   */
  ensureCopied(name: string, isPresent: boolean): Promise<void> | undefined {
    const { localImages } = this.#options;
    const image = this.#desiredImage(name);
    if (!image) return undefined;
    const isPending =
      localImages.of(image)?.stage !== "installed" &&
      (this.#states.get(image.id) ?? beingCopied) === beingCopied;
    if (isPresent && !isPending) return undefined;
    if (!this.#waiters.has(name)) {
      this.#waiters.set(name, Promise.withResolvers());
      void this.requestSync();
    }
    // Do not wait for an unapproved image: a worker could send slowly to keep pods from pulling from their registry.
    // Pods are woken when the image arrives.
    return image.approved ? this.#waiters.get(name)?.promise : undefined;
  }

  isDesired(name: string): boolean {
    return this.#desiredImage(name) !== undefined;
  }

  /** If a later import has replaced the node's image, returns the reason why that import has not arrived. */
  async outdatedReason(name: string): Promise<string | undefined> {
    const { architecture, localImages, installer } = this.#options;
    const image = this.#desiredImage(name);
    if (!image || localImages.of(image)?.stage === "installed") return undefined;
    const current = (await installer.roots()).get(name)?.digest;
    const state = this.#states.get(image.id) ?? beingCopied;
    if (this.#installing === image.id) return beingCopied;
    if (current === undefined || current === image.root.digest || state === true) return undefined;
    // A restore has brought back an earlier import, which no node may have any longer.
    const isLater = (own: LocalImage["image"]) =>
      own.name === name && own.root.digest === current && own.atMs > image.atMs;
    if (localImages.all().some((each) => each.image.approved && isLater(each.image))) return undefined;
    return shouldInstall(image, "stored", current, localImages.all(), architecture) ? state : undefined;
  }

  async close(): Promise<void> {
    this.#transfer.abort();
    await this.#loop.close();
    this.#releaseWaiters(() => true);
  }

  #desiredImage(name: string): SharedImage | undefined {
    const { catalogue, architecture } = this.#options;
    return catalogue()?.images.find(
      (each) => each.name === name && each.architectures.includes(architecture),
    );
  }

  async #sync(): Promise<void> {
    const catalogue = this.#options.catalogue();
    if (!catalogue) return;
    const { signal } = (this.#transfer = new AbortController());
    try {
      await this.#reconcile(catalogue, signal);
    } finally {
      // Pods keep waiting if the other nodes were only busy.
      const queued = catalogue.images.filter(({ id }) => this.#states.get(id) === beingCopied);
      if (!signal.aborted) this.#releaseWaiters((name) => !queued.some((each) => each.name === name));
    }
  }

  async #reconcile(catalogue: Catalogue, signal: AbortSignal): Promise<void> {
    const { localImages, installer, sources } = this.#options;
    const { images } = catalogue;
    this.#states = new Map([...this.#states].filter(([id]) => images.some((each) => each.id === id)));
    await this.#reinstallUnlisted(catalogue);
    await this.#prune(signal, catalogue);
    const roots = await installer.roots();
    const fetcher = new Fetcher(sources, localImages.blobs);
    const rank = ({ name, approved }: SharedImage) =>
      2 * Number(!this.#waiters.has(name)) + Number(!approved);
    const failures: string[] = [];
    for (const image of images.toSorted((a, b) => rank(a) - rank(b) || a.sizeBytes - b.sizeBytes)) {
      try {
        signal.throwIfAborted();
        const record = this.#completeRecord(image) ?? (await this.#fetch(image, fetcher, images, signal));
        this.#states.set(image.id, await this.#install(image, record, roots.get(image.name)?.digest, signal));
      } catch (error) {
        if (signal.aborted) return;
        this.#states.set(image.id, errorMessage(error).slice(0, 160));
        failures.push(`${image.name}: ${errorMessage(error)}`);
      }
      if (
        image.architectures.includes(this.#options.architecture) &&
        this.#states.get(image.id) !== beingCopied
      )
        this.#releaseWaiters((name) => name === image.name);
    }
    await this.#prune(signal, catalogue);
    const kept = localImages.all().flatMap(({ stage, blobs }) => (stage === "retired" ? [] : blobs));
    localImages.blobs.keepOnly(new Set([...kept, ...fetcher.started]));
    await this.#report(images);
    if (failures.length > 0) throw new Error(failures.join("; "));
  }

  #completeRecord(image: ImportedImage): LocalImage | undefined {
    const { localImages } = this.#options;
    const record = localImages.of(image);
    return record?.stage !== "retired" && record?.blobs.every((each) => localImages.blobs.has(each))
      ? record
      : undefined;
  }

  async #fetch(
    image: SharedImage,
    fetcher: Fetcher,
    all: readonly SharedImage[],
    signal: AbortSignal,
  ): Promise<LocalImage> {
    // Report first, so that other nodes can fetch the images that this node already has.
    await this.#report(all);
    this.#options.localImages.createDirectories();
    return { image, blobs: await fetcher.fetch(image, this.#installedBlobs(), signal), stage: "stored" };
  }

  #installedBlobs(): Set<string> {
    const records = this.#options.localImages.all();
    return new Set(records.flatMap(({ stage, blobs }) => (stage === "installed" ? blobs : [])));
  }

  async #install(
    image: SharedImage,
    record: LocalImage,
    knownDigest: string | undefined,
    signal: AbortSignal,
  ): Promise<true | string> {
    const { localImages, installer, architecture, onInstalled, logger } = this.#options;
    const { name, root } = image;
    const isNewlyApproved = image.approved && record.image.approved === false;
    const stage = record.stage === "installed" && !isNewlyApproved ? "installed" : "stored";
    // Record the image before containerd has the name, so that an unapproved image is never mistaken for a trusted one.
    localImages.set({ ...record, image, stage });
    if (!image.architectures.includes(architecture)) return true;
    // A pull may have taken the name during the transfer.
    const current = stage === "installed" ? knownDigest : (await installer.roots()).get(name)?.digest;
    signal.throwIfAborted();
    if (!shouldInstall(image, stage, current, localImages.all(), architecture))
      return current === root.digest || nameTaken;
    const isImportedHere = image.node === this.#options.nodeName && current === root.digest;
    if (!isImportedHere) {
      this.#installing = image.id;
      // Importing the same image again is the way to repair it, and a failure may have been caused by a corrupt blob.
      const mayBeCorrupt = current === root.digest || typeof this.#states.get(image.id) === "string";
      const trusted = mayBeCorrupt ? new Set<string>() : this.#installedBlobs();
      await installer.install(record, trusted).finally(() => (this.#installing = undefined));
    }
    localImages.set({ ...record, image, stage: "installed" });
    logger.info("installed shared image", { name, digest: root.digest, importedOn: image.node });
    onInstalled(name);
    return true;
  }

  /** An unlisted image lives on in containerd as a local import. After a reset, containerd must get it back first. */
  async #reinstallUnlisted(catalogue: Catalogue): Promise<void> {
    const { localImages, installer, onInstalled } = this.#options;
    for (const record of localImages.all().toReversed()) {
      const { name } = record.image;
      if (record.stage !== "installed" || planCleanup(record, catalogue, () => true) !== "retire") continue;
      if ((await installer.roots()).has(name) || !this.#completeRecord(record.image)) continue;
      await installer.install(record, new Set());
      onInstalled(name);
    }
  }

  async #prune(signal: AbortSignal, catalogue: Catalogue): Promise<void> {
    const { localImages, installer } = this.#options;
    for (const record of localImages.all()) {
      // After an abort the catalogue is stale, and may be missing an image that was just imported.
      if (signal.aborted) return;
      const { name, root } = record.image;
      const action = planCleanup(record, catalogue, ({ id }) => hasBlobs(this.#states.get(id)));
      if (action === "keep") continue;
      if (action === "remove" && (await installer.roots()).get(name)?.digest === root.digest)
        await installer.removeName(name);
      if (await installer.discard(record)) localImages.delete(record);
      else localImages.set({ ...record, stage: "retired" });
    }
  }

  #report(images: readonly SharedImage[]): Promise<void> {
    const { localImages, publish } = this.#options;
    const stateOf = (image: SharedImage) =>
      this.#states.get(image.id) ?? (localImages.of(image)?.stage === "installed" || beingCopied);
    return publish(Object.fromEntries(images.map((image) => [image.id, stateOf(image)])));
  }

  #releaseWaiters(isDone: (name: string) => boolean): void {
    for (const [name, { resolve }] of this.#waiters) {
      if (!isDone(name)) continue;
      this.#waiters.delete(name);
      resolve();
    }
  }
}

/** A failure can last as long as a node is down, so it is logged only once. */
export function retryOptions(
  action: string,
  { clock, logger }: { clock: Clock; logger: Logger },
): ReconcilerOptions {
  return {
    clock,
    backoff: { initialMs: 250, maxMs: 30_000 },
    onFailure(error, isRepeat) {
      if (!isRepeat) logger.warn(`failed to ${action}; will retry`, { error: String(error) });
    },
  };
}
