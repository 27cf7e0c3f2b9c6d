/**
 * Takes an image from containerd into `shared-images`, to share it or to keep it through a reset. Runs in the CLI.
 */
import { randomBytes } from "node:crypto";
import type { Descriptor, ImportedImage } from "#kube/contracts/shared-images.ts";
import { flushPath } from "#lib/host/flush.ts";
import { imageRoots, pulledBlobs } from "../images/ctr.ts";
import { bytesOf, containerdBlobs } from "./blob-store.ts";
import { validateImport } from "./catalogue-rules.ts";
import { LocalImages } from "./local-images.ts";
import { contentsOf, sizeOf } from "./manifests.ts";
import type { SharingLocation } from "./context.ts";

/**
 * Puts the image in the node's inbox. Rejects if the image cannot be shared, or if any of it was pulled.
 * @param suppliedDigests the digests of the files that the user supplied. An archive may refer to blobs that it does
 * not contain.
 */
export async function stageImage(
  location: SharingLocation,
  name: string,
  suppliedDigests: () => Promise<ReadonlySet<string>>,
): Promise<ImportedImage> {
  const source = containerdBlobs(location.containerdDir);
  const root = await rootOf(location, name);
  const pulled = await pulledBlobs(location.socket);
  const localImages = new LocalImages(location.dir);
  const rejectIfPulled = async (digest: string): Promise<void> => {
    const uncompressed = pulled.get(digest);
    // A user has supplied every blob that is already shared.
    if (uncompressed === undefined || localImages.blobs.has(digest)) return;
    // For a layer of a docker archive, containerd reuses the compressed blob if it already has one.
    const files = await suppliedDigests();
    if (!files.has(digest) && !files.has(uncompressed))
      throw new Error("all or part of the image was pulled from a registry: import a complete archive");
  };
  await rejectIfPulled(root.digest);
  const { blobs, architectures } = await contentsOf(root, (blob) => source.text(blob));
  for (const { digest } of blobs) await rejectIfPulled(digest);
  const id = randomBytes(6).toString("hex");
  const validated = validateImport({
    id,
    name,
    root,
    sizeBytes: sizeOf(blobs),
    architectures,
    node: location.nodeName,
  });
  const image = { ...validated, atMs: Date.now() };
  await localImages.addToInbox({ image, blobs: blobs.map(({ digest }) => digest), stage: "offered" }, source);
  return image;
}

/**
 * Records an image without offering it, while the kubelet is stopped. The next kubelet finds it in no catalogue, so it
 * installs the image as a local import and deletes the record.
 */
export async function preserveImage(location: SharingLocation, name: string): Promise<void> {
  const source = containerdBlobs(location.containerdDir);
  const root = await rootOf(location, name);
  const { blobs, architectures } = await contentsOf(root, (blob) => source.text(blob));
  const localImages = new LocalImages(location.dir);
  localImages.createDirectories();
  for (const { digest } of blobs) await localImages.blobs.linkFrom(source, digest);
  await flushPath(localImages.blobs.dir);
  const origin = { id: "preserved", node: location.nodeName, atMs: Date.now() };
  localImages.set({
    image: { ...origin, name, root, sizeBytes: sizeOf(blobs), architectures },
    blobs: blobs.map(({ digest }) => digest),
    stage: "installed",
  });
}

async function rootOf({ socket, containerdDir }: SharingLocation, name: string): Promise<Descriptor> {
  const found = (await imageRoots(socket)).get(name);
  if (!found) throw new Error("the image is not on this node");
  return { ...found, size: bytesOf(containerdBlobs(containerdDir).path(found.digest)) };
}
