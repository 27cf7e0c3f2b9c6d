/** An image archive on disk, read as a stream: it may be larger than the machine's memory. */
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import type { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";

const gzipMagic = "1f8b";

/** The tar, decompressed where it is gzipped. */
export async function* readArchive(path: string): AsyncGenerator<Uint8Array> {
  const magic = await buffer(createReadStream(path, { end: 1 }));
  const file = readLarge(path);
  yield* magic.toString("hex") === gzipMagic ? file.compose(createGunzip()) : file;
}

/** The digests of the files in it. */
export async function digestsInArchive(path: string): Promise<Set<string>> {
  const entries = (await import("tar-stream")).extract();
  const [digests] = await Promise.all([
    Array.fromAsync(entries, (entry) => digestOf(entry as AsyncIterable<Uint8Array>)),
    pipeline(readArchive(path), entries),
  ]);
  return new Set(digests);
}

/** In few pieces: on a busy machine each waits for its turn in another thread. */
export function readLarge(path: string, start = 0): Readable {
  return createReadStream(path, { start, highWaterMark: 512 * 1024 });
}

export async function digestOf(bytes: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of bytes) hash.update(chunk);
  return `sha256:${hash.digest("hex")}`;
}
