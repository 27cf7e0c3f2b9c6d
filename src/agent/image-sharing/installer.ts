/** Shared images in containerd: puts them there under their names, and takes them away. */
import { setTimeout } from "node:timers/promises";
import { pipeline } from "node:stream/promises";
import { pack } from "tar-stream";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { readLarge } from "../images/archive-file.ts";
import { imageRoots, importTar, removeName } from "../images/ctr.ts";
import { bytesOf, containerdBlobs } from "./blob-store.ts";
import type { BlobStore } from "./blob-store.ts";
import type { Holding } from "./holdings.ts";
import type { SharingPlace } from "./context.ts";

export interface Installer {
  /** What each name stands for. */
  roots(): Promise<ReadonlyMap<string, { digest: string }>>;
  /** Resolves once pods can use it. */
  install(holding: Holding): Promise<void>;
  removeName(name: string): Promise<void>;
  /** Frees the image's room unless it has a name. False: not yet, a container uses it. */
  discard(holding: Holding): Promise<boolean>;
}

const installMs = 30 * 60_000;

export function containerdInstaller(
  { socket, containerdDir }: SharingPlace,
  runtime: RuntimeClient,
  blobs: BlobStore,
  closed: AbortSignal,
): Installer {
  /** CRI learns of a change a moment later, by an event. An image's id is the digest of its configuration. */
  async function untilCriHas(name: string, ids: readonly (string | undefined)[]): Promise<void> {
    for (let pauseMs = 5; !ids.includes((await runtime.imageStatus(name))?.id); pauseMs *= 2) {
      if (pauseMs > 5_000) throw new Error("containerd does not offer it to pods");
      await setTimeout(pauseMs, undefined, { signal: closed });
    }
  }
  return {
    roots: () => imageRoots(socket),
    async install(holding) {
      await importTar(
        socket,
        ociArchive(holding, blobs),
        AbortSignal.any([closed, AbortSignal.timeout(installMs)]),
      );
      for (const digest of holding.blobs) await blobs.linkFrom(containerdBlobs(containerdDir), digest);
      await untilCriHas(holding.image.name, holding.blobs);
    },
    async removeName(name) {
      await removeName(socket, name);
      await untilCriHas(name, [undefined]);
    },
    async discard(holding) {
      const nameless = (await runtime.listImages()).find(
        ({ id, repoTags, repoDigests }) =>
          holding.blobs.includes(id) && repoTags.length + repoDigests.length === 0,
      );
      if (!nameless) return true;
      if ((await runtime.listContainers()).some(({ imageRef }) => imageRef === nameless.id)) return false;
      await runtime.removeImage(nameless.id);
      return true;
    },
  };
}

/** The index is made here, so that the image gets the catalogue's name and no other. */
async function* ociArchive({ image, blobs }: Holding, store: BlobStore): AsyncGenerator<Uint8Array> {
  const archive = pack();
  const manifests = [{ ...image.root, annotations: { "io.containerd.image.name": image.name } }];
  async function fill(): Promise<void> {
    archive.entry({ name: "oci-layout" }, JSON.stringify({ imageLayoutVersion: "1.0.0" }));
    for (const digest of blobs) {
      const path = store.path(digest);
      const entry = archive.entry({ name: `blobs/${digest.replace(":", "/")}`, size: bytesOf(path) });
      await pipeline(readLarge(path), entry);
    }
    archive.entry({ name: "index.json" }, JSON.stringify({ schemaVersion: 2, manifests }));
    archive.finalize();
  }
  fill().catch((error: unknown) => archive.destroy(error as Error));
  yield* archive as AsyncIterable<Uint8Array>;
}
