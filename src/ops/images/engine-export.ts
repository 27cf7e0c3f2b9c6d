/**
 * Exports a built image as an archive that leaves out the layers that the cluster has. This side of `images load`
 * touches no node, so it also serves a lab. The archive is then imported like any other.
 */
import { hash } from "node:crypto";
import { text } from "node:stream/consumers";
import * as v from "valibot";
import type { Descriptor } from "#kube/contracts/shared-images.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import { contentsOf, documentSchema, isDescriptor, sizeOf } from "#node/kubelet/image-sharing/manifests.ts";
import { ociArchive } from "#node/kubelet/images/oci-archive.ts";
import { isOnReadOnlyMount } from "#lib/host/paths.ts";
import { pushImage, saveImage } from "./engines.ts";
import type { BuiltImage } from "./engines.ts";
import { PushReceiver } from "./push-receiver.ts";
import type { ReceivedBlob } from "./push-receiver.ts";

/** A layer's blob on a node. `diffId` is the digest of the uncompressed layer. */
export type KnownLayer = v.InferOutput<typeof knownLayersSchema>[number];
export const knownLayersSchema = v.array(
  v.object({ mediaType: v.string(), digest: v.string(), size: v.number(), diffId: v.string() }),
);

export interface ExportedImage {
  /** A tar without image names. */
  archive: AsyncIterable<Uint8Array>;
  /** Says how much is transferred. */
  summary: string;
}

/** The archive can be read only until `use` settles. */
export async function withExportedImage<T>(
  image: BuiltImage,
  layers: readonly KnownLayer[],
  use: (exported: ExportedImage) => Promise<T>,
): Promise<T> {
  // Docker remembers how it has compressed a layer. The others ask for the uncompressed digest.
  const byDiffId = new Map(image.engine.name === "docker" ? [] : layers.map((each) => [each.diffId, each]));
  const known = new Map([...byDiffId, ...layers.map((each) => [each.digest, each] as const)]);
  const sizes = new Map([...known].map(([digest, { size }]) => [digest, size]));
  // /tmp may be in memory.
  const directory = process.env["TMPDIR"] ?? (isOnReadOnlyMount("/var/tmp") ? "/tmp" : "/var/tmp");
  await using receiver = new PushReceiver(sizes, directory, image.engine.user?.uid);
  let exported: ExportedImage;
  try {
    const output = await pushImage(image, await receiver.listen());
    receiver.stopListening();
    exported = await archiveOfPush(
      receiver,
      known,
      (digest) => digest === image.id || output.includes(digest),
    );
  } catch (error) {
    if (receiver.failure !== undefined || image.engine.name === "buildah") throw receiver.failure ?? error;
    // An engine in another network namespace or on another machine cannot reach the receiver.
    exported = {
      archive: saveImage(image),
      summary: `all layers, because a push failed: ${errorMessage(error)}`,
    };
  }
  return await use(exported);
}

/** `isVouchedFor` says whether the engine has named the digest as that of the image's root or configuration. */
export async function archiveOfPush(
  { root: pushed, blobs: received }: Pick<PushReceiver, "root" | "blobs">,
  known: ReadonlyMap<string, Descriptor>,
  isVouchedFor: (digest: string) => boolean,
): Promise<ExportedImage> {
  const blobs = new Map(received);
  const read = ({ digest }: Descriptor): Promise<string> => text(bytesOf(blobs, digest));
  if (!pushed) throw new Error("the engine pushed no manifest");
  const original = await read(pushed);
  const { config, layers } = parseJson(documentSchema, original, "the pushed manifest");
  if (!isVouchedFor(pushed.digest) && !(isDescriptor(config) && isVouchedFor(config.digest)))
    throw new Error("the pushed image has another ID");

  // The node may hold a skipped layer with another compression.
  const storedForms = (layers ?? []).map((layer) => {
    const stored = isDescriptor(layer) && !blobs.has(layer.digest) && known.get(layer.digest);
    if (!stored || stored.digest === layer.digest) return layer;
    return { mediaType: stored.mediaType, digest: stored.digest, size: stored.size };
  });
  let root = pushed;
  if (storedForms.some((layer, index) => layer !== layers?.[index])) {
    const bytes = Buffer.from(JSON.stringify({ ...(JSON.parse(original) as object), layers: storedForms }));
    root = { ...pushed, digest: `sha256:${hash("sha256", bytes)}`, size: bytes.length };
    blobs.set(root.digest, { size: bytes.length, read: () => [bytes] });
  }

  const all = (await contentsOf(root, read)).blobs;
  const missing = all.find(({ digest }) => !blobs.has(digest) && !known.has(digest));
  if (missing) throw new Error(`the engine did not push ${missing.digest}`);
  const sent = all.filter(({ digest }) => blobs.has(digest) && !known.has(digest));
  const files = sent.map(({ digest }) => ({ digest, ...blobs.get(digest)! }));
  const mebibytes = (parts: Descriptor[]) => (sizeOf(parts) / 2 ** 20).toFixed(1);
  return { archive: ociArchive(root, files), summary: `${mebibytes(sent)} of ${mebibytes(all)} MiB` };
}

async function* bytesOf(blobs: ReadonlyMap<string, ReceivedBlob>, digest: string): AsyncIterable<Uint8Array> {
  const blob = blobs.get(digest);
  if (!blob) throw new Error(`the engine did not push ${digest}`);
  yield* blob.read();
}
