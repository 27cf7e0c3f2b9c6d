/**
 * Writes reproducible tar files. The build's user, time and umask do not affect the output, and gzip and zstd come from
 * the pinned Node instead of the host.
 */
import { createReadStream, createWriteStream, lstatSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { pipeline } from "node:stream/promises";
import { constants, createGzip, createZstdCompress } from "node:zlib";
import { pack } from "tar-stream";
import type { Pack } from "tar-stream";
import type { Build } from "./build.ts";
import { walk } from "./files.ts";

export interface TarOptions {
  compression: "gzip" | "zstd" | "none";
  /** Paths to write first, for readers that need only these. */
  first?: readonly string[];
  /** The name of the top-level directory, which prefixes all other names. */
  top?: string;
}

const chunkSize = 1 << 20;

/** Archives the content of `directory`. Files get mode 0644 or 0755, and sticky directories 1777. */
export async function writeTar(
  build: Pick<Build, "epochSeconds" | "quick">,
  directory: string,
  file: string,
  { compression, first = [], top }: TarOptions,
): Promise<void> {
  const archive = pack();
  const mtime = new Date(build.epochSeconds * 1000);
  const paths = new Set([...first, ...walk(directory).map(({ path }) => path)]);
  async function fill(): Promise<void> {
    if (top !== undefined) await add(archive, directory, top, mtime);
    for (const path of paths)
      await add(archive, join(directory, path), top === undefined ? path : `${top}/${path}`, mtime);
    archive.finalize();
  }
  fill().catch((error: Error) => archive.destroy(error));
  await pipeline(archive, inEvenChunks, compressor(compression, build.quick), createWriteStream(file));
}

async function add(archive: Pack, path: string, name: string, mtime: Date): Promise<void> {
  const stats = lstatSync(path);
  const mode = stats.mode & 0o1000 ? 0o1777 : stats.mode & 0o100 ? 0o755 : 0o644;
  const header = { name, mode, mtime, uid: 0, gid: 0, uname: "root", gname: "root" };
  if (stats.isDirectory()) archive.entry({ ...header, type: "directory", name: `${name}/` });
  else if (stats.isSymbolicLink())
    archive.entry({ ...header, type: "symlink", mode: 0o777, linkname: readlinkSync(path) });
  else if (stats.size < chunkSize) archive.entry(header, readFileSync(path));
  else
    await pipeline(
      createReadStream(path, { highWaterMark: chunkSize }),
      archive.entry({ ...header, size: stats.size }),
    );
}

/** Rechunks the stream, because a compressor's output can depend on chunk boundaries. */
async function* inEvenChunks(source: AsyncIterable<unknown>): AsyncGenerator<Buffer> {
  let chunk = Buffer.alloc(chunkSize);
  let filled = 0;
  for await (let rest of source as AsyncIterable<Buffer>)
    while (rest.length > 0) {
      const copied = rest.copy(chunk, filled);
      rest = rest.subarray(copied);
      filled += copied;
      if (filled < chunkSize) continue;
      yield chunk;
      chunk = Buffer.alloc(chunkSize);
      filled = 0;
    }
  yield chunk.subarray(0, filled);
}

function compressor(compression: TarOptions["compression"], quick: boolean): NodeJS.ReadWriteStream {
  if (compression === "none") return new PassThrough();
  if (compression === "gzip") return createGzip({ chunkSize, level: quick ? 1 : 9 });
  const params = {
    [constants.ZSTD_c_compressionLevel]: quick ? -20 : 12,
    [constants.ZSTD_c_checksumFlag]: 1,
  };
  return createZstdCompress({ chunkSize, params });
}
