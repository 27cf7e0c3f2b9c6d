/** Imports a tar into containerd. All imported, shared and built-in images take this path. */
import { waitUntil } from "#lib/async/wait.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { manifestsOf } from "../image-sharing/manifests.ts";
import { unpackTar } from "./ctr.ts";
import type { Bytes } from "./ctr.ts";
import { makeDurable } from "./durable-layers.ts";
import type { ImageStore } from "./image-store.ts";

export interface ImageTar {
  /** The uncompressed tar. */
  bytes: Bytes;
  /** The fully qualified names in the archive. */
  names: readonly string[];
  /** The digests of the files in the archive. */
  digests: Iterable<string>;
  /** Whether the archive leaves out blobs that the node has. Only a complete archive makes the node verify its layers. */
  isPartial: boolean;
}

/** Resolves once the images are intact and on disk, and new containers get them under their names. */
export async function importTar(
  store: ImageStore,
  { bytes, names, digests, isPartial }: ImageTar,
  signal?: AbortSignal,
): Promise<void> {
  const records = async () => (await store.records()).filter(({ name }) => names.includes(name));
  // A docker archive does not contain the manifest that containerd generates for it.
  await store.dropCorruptBlobs([...digests, ...(await records()).map(({ root }) => root.digest)]);
  const [before, blobs] = await Promise.all([store.layers(), store.blobs()]);
  await unpackTar(store.socket, bytes, await store.runtime.snapshotter(), signal);
  const imported = await records();
  const ids = new Set<string>();
  for (const name of names) {
    const root = imported.find((each) => each.name === name)?.root;
    if (!root) throw new Error(`containerd did not import ${name}`);
    const configs = (await manifestsOf(root, (blob) => blobs.intactText(blob))).map(
      ({ config }) => config.digest,
    );
    ids.add(await awaitImageId(store.runtime, name, configs, signal));
  }
  for (const id of ids) await makeDurable(store, id, { before, isImport: !isPartial });
}

/**
 * Waits until CRI, which learns of changes by events, resolves the name to one of the IDs. An image's ID is the digest of
 * its configuration, and undefined stands for no image.
 */
export async function awaitImageId<Id extends string | undefined>(
  runtime: RuntimeClient,
  name: string,
  ids: readonly Id[],
  signal?: AbortSignal,
): Promise<Id> {
  const check = async () => {
    const id = (await runtime.imageStatus(name))?.id as Id;
    return ids.includes(id) && { id };
  };
  const found = await waitUntil(check, { timeoutMs: 40_000, signal });
  if (found) return found.id;
  throw new Error(`timed out waiting for containerd to update image ${name}`);
}
