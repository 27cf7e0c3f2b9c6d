/**
 * Removes containerd's records of layers and blobs that a power cut has deleted. containerd flushes its database, but
 * not the directories in which it creates layers and blobs. It never unpacks or fetches what it has a record of, so each
 * later pull, import and container of the image would fail.
 */
import { existsSync } from "node:fs";
import type { Logger } from "#lib/base/ports.ts";
import { isDigest } from "../image-sharing/manifests.ts";
import { removeBlob } from "./ctr.ts";
import { chainOf } from "./durable-layers.ts";
import { ImageStore } from "./image-store.ts";
import type { Snapshot } from "./image-store.ts";

/**
 * Must finish before the node uses an image. Layers that were flushed, or that a container or volume uses, are kept.
 * `makeDurable` unpacks a removed layer again when its image is needed.
 */
export async function discardLostContent(socket: string, logger: Logger): Promise<void> {
  using store = new ImageStore(socket);
  // Later leases and layers belong to imports that a user has started in the meantime.
  const [staleLeases, snapshots, lostBlobs] = await Promise.all([
    store.temporaryLeases(),
    store.snapshots(),
    findLostBlobs(store),
  ]);
  const unverifiable = await findUnverifiableLayers(store, lostBlobs);
  const remaining = new Set(snapshots);
  const queue = new Set(unflushedTopLayers(snapshots));
  for (const layer of queue) {
    if (!unverifiable.has(layer.name) && (await hasDirectories(store, layer.name))) continue;
    logger.warn("discarding an image layer that may be incomplete", { chainId: layer.name });
    for (const id of staleLeases.splice(0)) await store.removeLease(id);
    await store.releaseLayer(layer);
    remaining.delete(layer);
    for (const exposed of unflushedTopLayers([...remaining])) queue.add(exposed);
  }
  // The blobs come last, so that the next start repeats an interrupted run.
  for (const digest of lostBlobs) {
    await removeBlob(socket, digest);
    logger.warn("removed the record of a missing image blob", { digest });
  }
}

async function findLostBlobs(store: ImageStore): Promise<string[]> {
  const [recorded, blobs] = await Promise.all([store.recordedBlobs(), store.blobs()]);
  const missing = new Set(recorded.filter((digest) => isDigest(digest) && !blobs.has(digest)));
  // containerd's garbage collection may have deleted a blob since the first list.
  return missing.size > 0 ? (await store.recordedBlobs()).filter((digest) => missing.has(digest)) : [];
}

/**
 * Returns the layers that may have been unpacked from a lost blob. An interrupted pull leaves no image that links the
 * two, so these are all layers except those of unaffected images.
 */
async function findUnverifiableLayers(store: ImageStore, lostBlobs: readonly string[]): Promise<Set<string>> {
  if (lostBlobs.length === 0) return new Set();
  const chainIds = new Set((await store.layers()).keys());
  for await (const { config, layers } of store.manifests())
    if (!layers.some(({ digest }) => lostBlobs.includes(digest)))
      for (const { chainId } of chainOf(await store.runtime.imageDiffIds(config.digest)))
        chainIds.delete(chainId);
  return chainIds;
}

/** Returns the unflushed layers on which no other layer, container or volume is based. */
function unflushedTopLayers(snapshots: readonly Snapshot[]): Snapshot[] {
  const inUse = new Set(snapshots.filter(({ isTemporary }) => !isTemporary).map(({ parent }) => parent));
  return snapshots.filter(({ name, isLayer, isFlushed }) => isLayer && !isFlushed && !inUse.has(name));
}

/**
 * Whether the directories of a layer and its parents exist. Only a view reveals their paths: containerd's
 * `upperdir_label` option would too, but breaks label updates in early 1.6 releases.
 */
async function hasDirectories(store: ImageStore, chainId: string): Promise<boolean> {
  const check = (id: string) =>
    store.withDirectories(id, (paths) => Promise.resolve(paths.every(existsSync)));
  try {
    return await check(chainId);
  } catch {
    // A view of a lost layer fails without a specific code. A view of no layer rejects for other causes, such as a full
    // disk. The second attempt is needed because containerd's first snapshot after a crash can fail once.
    await check("");
    return await check(chainId).catch(() => false);
  }
}
