/**
 * Keeps unpacked images intact across a power cut. containerd flushes a layer's blob and its record of the unpacked
 * layer, but not the unpacked files. Trivet therefore flushes newly unpacked layers and marks them. Any other unmarked
 * layer may have lost data, so it is compared with its blob and repaired before use. lost-content.ts handles layers
 * and blobs that have disappeared entirely.
 */
import { hash } from "node:crypto";
import { dirname } from "node:path";
import type { Descriptor } from "#kube/contracts/shared-images.ts";
import { flushPath } from "#lib/host/flush.ts";
import { flushTrees } from "#lib/host/flush-trees.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import type { ImageStore, Layers } from "./image-store.ts";
import { repairTree } from "./repair-tree.ts";

/** The image could not be repaired and has been removed from the node. */
export class CorruptImageError extends Error {
  override name = "CorruptImageError";
}

export interface Unpacking {
  /** The layers that existed before the image was unpacked. All others are new, and only need to be flushed. */
  before: Layers;
  /** If the whole image existed before, marked layers are verified too. */
  isImport?: boolean;
}

interface Layer {
  index: number;
  diffId: string;
  chainId: string;
  parent: string;
}

/** Images share layers, and each verification needs disk space for a copy of one. */
const verifications = new Semaphore(1);

/** Resolves to the number of repaired files, once all of the image's layers are unpacked, intact and on disk. */
export async function makeDurable(store: ImageStore, id: string, unpacking?: Unpacking): Promise<number> {
  const [diffIds, current] = await Promise.all([store.runtime.imageDiffIds(id), store.layers()]);
  const image = { id, chain: chainOf(diffIds) };
  const repaired = await repairAndFlush(store, image, current, unpacking ?? { before: current });
  // containerd unpacks missing layers for a container, but does not flush them, and unpacks none for an image volume.
  const missing = image.chain.filter(({ chainId }) => !current.has(chainId));
  if (missing.length > 0) {
    await unpackLayers(store, id, missing);
    await repairAndFlush(store, image, await store.layers(), { before: current });
  }
  // containerd has not linked the image to its layers if an unpack was interrupted, or another image restored them.
  if (image.chain.length > 0) await store.setTopLayer(id, image.chain.at(-1)!.chainId);
  return repaired;
}

/** Skips layers that are not unpacked. Resolves to the number of repaired files. */
async function repairAndFlush(
  store: ImageStore,
  { id, chain }: { id: string; chain: readonly Layer[] },
  current: Layers,
  { before, isImport = false }: Unpacking,
): Promise<number> {
  const layers = chain.filter(({ chainId }) => current.has(chainId));
  const isForced = isImport && layers.every(({ chainId }) => before.has(chainId));
  const pending = layers.filter(({ chainId }) => isForced || !current.get(chainId)?.isFlushed);
  if (pending.length === 0) return 0;
  // A native layer starts as a copy of its parent, so a new layer inherits the corruption of an unverified one.
  const mayInheritCorruption =
    (await store.runtime.snapshotter()) === "native" &&
    layers.some(({ chainId }) => before.get(chainId)?.isFlushed === false);
  const needsVerification = ({ chainId }: Layer): boolean => mayInheritCorruption || before.has(chainId);
  return store.withDirectories(pending.at(-1)!.chainId, async (directories) => {
    const commit = async (batch: Layer[]) => {
      const trees = batch.map(({ index }) => directories[index]!);
      await flushTrees(trees);
      // A layer is in snapshots/ID/fs or snapshots/ID, and those directory entries are new too.
      for (const path of new Set(trees.flatMap((tree) => [dirname(tree), dirname(dirname(tree))])))
        await flushPath(path);
      for (const { chainId } of batch) await store.setFlushed(chainId, true);
    };
    let repaired = 0;
    for (const layer of pending.filter(needsVerification))
      await verifications.use(async () => {
        if (isForced) await store.setFlushed(layer.chainId, false);
        else if ((await store.layers()).get(layer.chainId)?.isFlushed) return;
        repaired += await repairLayer(store, id, layer, directories[layer.index]!);
        await commit([layer]);
      });
    await flushPath((await store.blobs()).dir);
    await commit(pending.filter((layer) => !needsVerification(layer)));
    return repaired;
  });
}

async function repairLayer(store: ImageStore, id: string, layer: Layer, directory: string): Promise<number> {
  const blob = await blobOf(store, id, layer);
  try {
    return await store.withFreshCopy(blob, layer.parent, (fresh, diffId) => {
      // Otherwise an image that merely claims a layer could overwrite that layer for all other images.
      if (diffId !== layer.diffId)
        throw new Error(`blob ${blob.digest} does not contain layer ${layer.diffId}`);
      return repairTree(Buffer.from(directory), Buffer.from(fresh));
    });
  } catch (cause) {
    if (!(await store.dropCorruptBlobs([blob.digest]))) throw cause;
    return await removeCorruptImage(store, id, `layer ${blob.digest} is corrupt`, cause);
  }
}

async function unpackLayers(store: ImageStore, id: string, missing: readonly Layer[]): Promise<void> {
  const blobs = await store.blobs();
  for await (const { root, config, layers } of store.manifests()) {
    const digests = missing.flatMap(({ index }) => layers[index]?.digest ?? []);
    if (config.digest !== id || !digests.every((digest) => blobs.has(digest))) continue;
    try {
      return await store.unpack(root);
    } catch (cause) {
      if (!(await store.dropCorruptBlobs(digests))) throw cause;
      return await removeCorruptImage(store, id, "a layer is corrupt", cause);
    }
  }
  await removeCorruptImage(store, id, "a layer is missing");
}

async function removeCorruptImage(
  store: ImageStore,
  id: string,
  reason: string,
  cause?: unknown,
): Promise<never> {
  await store.runtime.removeImage(id);
  throw new CorruptImageError(`${reason}, so the image was removed: import or pull it again`, { cause });
}

/** A pull does not fetch layers that are unpacked already, so another image may hold the blob, compressed differently. */
async function blobOf(store: ImageStore, id: string, { index, diffId }: Layer): Promise<Descriptor> {
  const blobs = await store.blobs();
  let fromOtherImage: Descriptor | undefined;
  for await (const { config, layers } of store.manifests()) {
    const blob = layers[index];
    if (!blob || !blobs.has(blob.digest)) continue;
    if (config.digest === id) return blob;
    if (!fromOtherImage && (await store.runtime.imageDiffIds(config.digest))[index] === diffId)
      fromOtherImage = blob;
  }
  if (!fromOtherImage) throw new Error(`the blob of layer ${diffId} is not on this node`);
  return fromOtherImage;
}

/** Computes chain IDs as the OCI image specification defines them. containerd names unpacked layers after them. */
export function chainOf(diffIds: readonly string[]): Layer[] {
  let chainId = "";
  return diffIds.map((diffId, index) => {
    const parent = chainId;
    chainId = parent === "" ? diffId : `sha256:${hash("sha256", `${parent} ${diffId}`)}`;
    return { index, diffId, chainId, parent };
  });
}
