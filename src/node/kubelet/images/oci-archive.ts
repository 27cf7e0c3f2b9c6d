/** Writes an image as an OCI archive, one blob at a time. */
import { pipeline } from "node:stream/promises";
import { pack } from "tar-stream";
import { toError } from "#lib/base/errors.ts";
import type { IndexEntry } from "./archive-platforms.ts";
import type { Bytes } from "./ctr.ts";

/** `blobs` may leave out those that the importing node has. */
export async function* ociArchive(
  root: IndexEntry,
  blobs: readonly { digest: string; size: number; read(): Bytes }[],
): AsyncGenerator<Uint8Array> {
  const archive = pack();
  async function writeEntries(): Promise<void> {
    archive.entry({ name: "oci-layout" }, JSON.stringify({ imageLayoutVersion: "1.0.0" }));
    for (const blob of blobs)
      await pipeline(
        blob.read(),
        archive.entry({ name: `blobs/${blob.digest.replace(":", "/")}`, size: blob.size }),
      );
    archive.entry({ name: "index.json" }, JSON.stringify({ schemaVersion: 2, manifests: [root] }));
    archive.finalize();
  }
  writeEntries().catch((error: unknown) => archive.destroy(toError(error)));
  yield* archive as AsyncIterable<Uint8Array>;
}
