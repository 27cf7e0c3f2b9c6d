/** Imports shared images into containerd and removes them. */
import { rm } from "node:fs/promises";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { readLarge } from "../images/archive-file.ts";
import { imageRoots, removeName } from "../images/ctr.ts";
import { ImageStore } from "../images/image-store.ts";
import { imageNameAnnotation } from "../images/import-plan.ts";
import { awaitImageId, importTar } from "../images/import-tar.ts";
import { ociArchive } from "../images/oci-archive.ts";
import { bytesOf, containerdBlobs } from "./blob-store.ts";
import type { BlobStore } from "./blob-store.ts";
import type { LocalImage } from "./local-images.ts";
import type { SharingLocation } from "./context.ts";

export interface Installer {
  /** Returns the root digest of each image name. */
  roots(): Promise<ReadonlyMap<string, { digest: string }>>;
  /** Resolves once pods can use the image. The `trusted` blobs are not read again if containerd still has them. */
  install(record: LocalImage, trusted: ReadonlySet<string>): Promise<void>;
  removeName(name: string): Promise<void>;
  /** Deletes the image unless it still has a name. Returns false if a container still uses it. */
  discard(record: LocalImage): Promise<boolean>;
}

const installTimeoutMs = 30 * 60_000;

export function containerdInstaller(
  { socket, containerdDir }: SharingLocation,
  runtime: RuntimeClient,
  blobs: BlobStore,
  closed: AbortSignal,
): Installer {
  return {
    roots: () => imageRoots(socket),
    async install({ image, blobs: all }, trusted) {
      using store = new ImageStore(socket);
      const inContainerd = containerdBlobs(containerdDir);
      const recorded = new Set(await store.recordedBlobs());
      const digests = all.filter(
        (each) => !(trusted.has(each) && recorded.has(each) && inContainerd.has(each)),
      );
      const corrupt = await blobs.findCorrupt(digests);
      for (const digest of corrupt) await rm(blobs.path(digest));
      if (corrupt.length > 0) throw new Error("a blob was corrupt and will be copied again");
      // The index is generated here, so that the image gets only the name that the catalogue lists.
      const bytes = ociArchive(
        { ...image.root, annotations: { [imageNameAnnotation]: image.name } },
        digests.map((digest) => ({
          digest,
          size: bytesOf(blobs.path(digest)),
          read: () => readLarge(blobs.path(digest)),
        })),
      );
      await importTar(
        store,
        { bytes, names: [image.name], digests, isPartial: digests.length < all.length },
        AbortSignal.any([closed, AbortSignal.timeout(installTimeoutMs)]),
      );
      for (const digest of digests) await blobs.linkFrom(inContainerd, digest);
    },
    async removeName(name) {
      await removeName(socket, name);
      await awaitImageId(runtime, name, [undefined], closed);
    },
    async discard(record) {
      const dangling = (await runtime.listImages()).find(
        ({ id, repoTags, repoDigests }) =>
          record.blobs.includes(id) && repoTags.length + repoDigests.length === 0,
      );
      if (!dangling) return true;
      if ((await runtime.listContainers()).some(({ imageRef }) => imageRef === dangling.id)) return false;
      await runtime.removeImage(dangling.id);
      return true;
    },
  };
}
