/**
 * Holds the content of one pull attempt in a containerd lease. CRI reports no progress and discards what a failed pull
 * has fetched. If the call names a lease, however, containerd adds the pull's content to that lease and leaves it there.
 */
import { hash, randomUUID } from "node:crypto";
import { manifestsOf, sizeOf } from "../image-sharing/manifests.ts";
import type { Manifest } from "../image-sharing/manifests.ts";
import { ImageStore } from "../images/image-store.ts";
import type { Ingest } from "../images/image-store.ts";
import { fullImageName } from "../plan/image-policy.ts";
import { diskUsage } from "../stats/disks.ts";

export interface PullProgress {
  /** Includes blobs that the node already had. */
  receivedBytes: number;
  totalBytes: number;
  /** "waiting" means that blobs were requested, and none of them has begun to arrive. */
  phase: "waiting" | "downloading" | "unpacking";
  /** The size of all incomplete blobs on the node. */
  nodeBytes: number;
}

const hourMs = 3_600_000;
/** How long the data of an interrupted pull is kept. */
const retentionMs = hourMs;
/** Cleans up after a kubelet that was killed, if the image is not pulled again. */
const attemptLifetimeMs = 7 * 24 * hourMs;
const prefixes = { attempt: "trivet-pull-", retained: "trivet-partial-" };
/** The leases of running attempts. Any other attempt's lease was left by a crash of the kubelet or containerd. */
const runningIds = new Set<string>();

/** Frees the space that interrupted pulls occupy. Running pulls keep their data. */
export async function discardInterruptedPulls(socket: string): Promise<void> {
  using store = new ImageStore(socket);
  for (const id of await interruptedLeases(store)) await store.removeLease(id, true);
}

export class PullLease implements Disposable {
  readonly id: string;
  readonly #store: ImageStore;
  readonly #image: string;
  /** A part of the ID of every lease for this image. */
  readonly #imageKey: string;
  #manifest: (Manifest & { digest: string }) | undefined;

  constructor(socket: string, image: string) {
    this.#store = new ImageStore(socket);
    this.#image = image;
    this.#imageKey = hash("sha256", fullImageName(image)).slice(0, 24);
    this.id = `${prefixes.attempt}${this.#imageKey}-${randomUUID().slice(0, 8)}`;
    runningIds.add(this.id);
  }

  async create(): Promise<void> {
    await this.#store.createLease(this.id, attemptLifetimeMs);
  }

  /** Returns undefined until the manifest has arrived. A layer counts even if another image's pull is fetching it. */
  async progress(): Promise<(PullProgress & { ingests: Ingest[] }) | undefined> {
    this.#manifest ??= await this.#findManifest();
    if (!this.#manifest) return undefined;
    const wanted = [this.#manifest.config, ...this.#manifest.layers];
    const [all, blobs] = await Promise.all([this.#store.ingests(), this.#store.blobs()]);
    const missing = wanted.filter(({ digest }) => !blobs.has(digest));
    const ingests = all.filter(({ ref }) => missing.some(({ digest }) => ref.endsWith(digest)));
    return {
      receivedBytes: sizeOf(wanted) - sizeOf(missing) + bytesIn(ingests),
      totalBytes: sizeOf(wanted),
      phase: ingests.length === 0 ? "unpacking" : bytesIn(ingests) === 0 ? "waiting" : "downloading",
      nodeBytes: bytesIn(all),
      ingests,
    };
  }

  /** Returns the image's ID if the pull has completed, which it may do while it is being cancelled. */
  async pulledImage(): Promise<string | undefined> {
    this.#manifest ??= await this.#findManifest();
    const image = await this.#store.runtime.imageStatus(this.#image);
    return image?.id === this.#manifest?.config.digest ? image?.id : undefined;
  }

  /** Ends a successful attempt. */
  async release(): Promise<void> {
    for (const id of [...(await this.#earlierLeases()), this.id]) await this.#store.removeLease(id);
  }

  /**
   * Ends an unsuccessful attempt, and keeps its data for the next one. Returns the bytes kept, or undefined if nothing new
   * was kept. In that case the retention period is not extended, so data that cannot be resumed eventually expires.
   */
  async retain(wasCancelled: boolean): Promise<number | undefined> {
    const progress = await this.progress();
    const earlier = await this.#earlierLeases();
    const id = `${prefixes.retained}${this.#imageKey}-${progress?.receivedBytes}`;
    let keptBytes: number | undefined;
    if (progress && !earlier.includes(id)) {
      // If the pull failed although a blob has its full size, the blob's digest may be wrong.
      const resumable = progress.ingests.filter(({ offset, total }) => wasCancelled || offset < total);
      if ((wasCancelled || resumable.length > 0) && (await this.#hasSpaceForRest(progress))) {
        await this.#store.createLease(id, retentionMs, [
          // The manifest refers to the complete blobs.
          { type: "content", id: this.#manifest!.digest },
          ...resumable.map(({ ref }) => ({ type: "ingests", id: ref })),
        ]);
        keptBytes = progress.receivedBytes;
      }
      for (const each of earlier) await this.#store.removeLease(each);
    }
    await this.#store.removeLease(this.id, progress !== undefined);
    return keptBytes;
  }

  [Symbol.dispose](): void {
    runningIds.delete(this.id);
    this.#store[Symbol.dispose]();
  }

  async #earlierLeases(): Promise<string[]> {
    return (await interruptedLeases(this.#store)).filter((id) => id.includes(this.#imageKey));
  }

  /** The data of a pull that has filled the disk must not keep the disk full. */
  async #hasSpaceForRest({ receivedBytes, totalBytes }: PullProgress): Promise<boolean> {
    const { mountpoint } = await this.#store.runtime.imageFilesystem();
    return (await diskUsage(mountpoint)).availableBytes >= totalBytes - receivedBytes;
  }

  async #findManifest(): Promise<(Manifest & { digest: string }) | undefined> {
    const root = await this.#store.leasedManifest(this.id);
    if (!root) return undefined;
    const blobs = await this.#store.blobs();
    const [manifest] = await manifestsOf(root, (blob) => blobs.intactText(blob));
    return manifest && { ...manifest, digest: root.digest };
  }
}

async function interruptedLeases(store: ImageStore): Promise<string[]> {
  const isOfPull = (id: string) => Object.values(prefixes).some((prefix) => id.startsWith(prefix));
  return (await store.temporaryLeases()).filter((id) => isOfPull(id) && !runningIds.has(id));
}

function bytesIn(ingests: readonly Ingest[]): number {
  return ingests.reduce((sum, { offset }) => sum + offset, 0);
}
