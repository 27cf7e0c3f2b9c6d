/**
 * Stages an image from containerd for sharing, and rejects content that was pulled from a registry. Runs in the CLI.
 */
import { randomBytes } from "node:crypto";
import type { ImportedImage } from "#kube/contracts/shared-images.ts";
import { imageRoots, pulledBlobs } from "../images/ctr.ts";
import { bytesOf, containerdBlobs } from "./blob-store.ts";
import { validateImport } from "./catalogue-rules.ts";
import { LocalImages } from "./local-images.ts";
import { contentsOf, sizeOf } from "./manifests.ts";
import type { SharingLocation } from "./context.ts";

/**
 * Puts the image in the node's inbox. Rejects if the image cannot be shared.
 * @param suppliedDigests the digests of the files that the user supplied. An archive may refer to blobs that it does
 * not contain.
 */
export async function stageImage(
  location: SharingLocation,
  name: string,
  suppliedDigests: () => Promise<ReadonlySet<string>>,
): Promise<ImportedImage> {
  const source = containerdBlobs(location.containerdDir);
  const found = (await imageRoots(location.socket)).get(name);
  if (!found) throw new Error("the image is not on this node");
  const root = { ...found, size: bytesOf(source.path(found.digest)) };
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
