/** Lists the layers that an archive for this node may leave out. */
import { nodePaths } from "#cluster/state/paths.ts";
import { LocalImages } from "#node/kubelet/image-sharing/local-images.ts";
import { pulledBlobs } from "#node/kubelet/images/ctr.ts";
import { ImageStore } from "#node/kubelet/images/image-store.ts";
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import type { KnownLayer } from "./engine-export.ts";
import { requireContainerdSocket } from "./images.ts";

const configSchema = v.object({ rootfs: v.object({ diff_ids: v.array(v.string()) }) });

/** Omits layers that were only pulled, because nodes share such a layer only after a user has supplied it. */
export async function listKnownLayers(dataDir: string): Promise<KnownLayer[]> {
  using store = new ImageStore(requireContainerdSocket(dataDir));
  const shared = new LocalImages(nodePaths(dataDir).sharedImages).blobs;
  const [blobs, pulled, manifests] = await Promise.all([
    store.blobs(),
    pulledBlobs(store.socket),
    Array.fromAsync(store.manifests()),
  ]);
  const known = new Map<string, KnownLayer>();
  for (const [, { config, layers }] of new Map(
    manifests.map((each) => [each.root.digest + each.config.digest, each]),
  )) {
    const diffIds = tryParseJson(configSchema, (await blobs.intactText(config)) ?? "")?.rootfs.diff_ids ?? [];
    for (const [index, { mediaType, digest, size }] of layers.entries()) {
      const diffId = diffIds[index];
      if (diffId !== undefined && blobs.has(digest) && (shared.has(digest) || !pulled.has(digest)))
        known.set(digest, { mediaType, digest, size, diffId });
    }
  }
  return [...known.values()];
}
