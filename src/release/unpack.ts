/** Reads package files of all three kinds, told apart by their first bytes, without dpkg, npm or tar. */
import { closeSync, createReadStream, mkdirSync, openSync, writeFileSync } from "node:fs";
import { open, symlink } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import { createGunzip, createZstdDecompress } from "node:zlib";
import { extract } from "tar-stream";
import type { Header } from "tar-stream";
import { sha256OfFile } from "./download.ts";
import { manifestName, parseManifest } from "./manifest.ts";
import type { ReleaseManifest } from "./manifest.ts";

export interface PackageFile {
  file: string;
  sha256: string;
  manifest: ReleaseManifest;
  /** What its tree takes on a disk. */
  unpackedBytes: number;
}

/** A tar stream, and what the names of the tree's files begin with. */
interface Contents {
  tar: Readable;
  top: RegExp;
}

type Visitor = (path: string, header: Header, content: AsyncIterable<Buffer>) => Promise<void>;

const chunkSize = 1 << 20;
const blockBytes = 4096;
const ar = { magic: "!<arch>\n", headerBytes: 60 };

/** Reads all of it, so that damage shows before anything is changed. Throws with one sentence. */
export async function readPackage(file: string): Promise<PackageFile> {
  let description: string | undefined;
  let unpackedBytes = 0;
  await walk(await contentsOf(file), async (path, { size }, content) => {
    unpackedBytes += size + blockBytes;
    if (path === manifestName && size < chunkSize) description = await text(content);
  }).catch((cause: Error) => {
    throw damaged(file, cause.message);
  });
  if (description === undefined) throw noPackage(file);
  return {
    file,
    sha256: await sha256OfFile(file),
    manifest: parseManifest(description, file),
    unpackedBytes,
  };
}

/** Writes the package's tree into an empty directory, and nothing outside of it. */
export async function unpackPackage(file: string, directory: string): Promise<void> {
  await unpackTar(await contentsOf(file), directory);
}

export async function unpackTar(contents: Contents, directory: string): Promise<void> {
  const links = new Map<string, string>();
  await walk(contents, async (path, { type, mode, linkname }, content) => {
    const target = join(directory, path);
    mkdirSync(type === "directory" ? target : dirname(target), { recursive: true });
    if (type === "symlink") links.set(target, linkname);
    if (type !== "file") return;
    const descriptor = openSync(target, "w", mode & 0o755);
    try {
      for await (const chunk of content) writeFileSync(descriptor, chunk);
    } finally {
      closeSync(descriptor);
    }
  });
  // Last, so that nothing is written through one.
  for (const [path, to] of links) await symlink(to, path);
}

async function walk({ tar, top }: Contents, visit: Visitor): Promise<void> {
  const entries = extract();
  tar.on("error", (error) => entries.destroy(error)).pipe(entries);
  try {
    for await (const entry of entries) {
      const { name, type } = entry.header;
      if (name.split("/").includes("..")) throw new Error(`${name} lies outside of it`);
      if (top.test(name)) {
        if (type !== "file" && type !== "directory" && type !== "symlink")
          throw new Error(`${name} is a ${type}`);
        await visit(name.replace(top, ""), entry.header, entry as AsyncIterable<Buffer>);
      }
      entry.resume();
    }
    // The compressor's checksum comes after the last entry.
    await finished(tar, { writable: false });
  } finally {
    tar.destroy();
  }
}

async function contentsOf(file: string): Promise<Contents> {
  const handle = await open(file);
  try {
    const magic = await readText(handle, 0, ar.magic.length);
    if (magic.startsWith("\x1f\x8b")) return { tar: decompress(file, "gz", {}), top: /^(\.\/)?[^/]+\// };
    if (magic !== ar.magic) throw noPackage(file);
    return { tar: await debianData(file, handle), top: /^(\.\/)?usr\/lib\/trivet\// };
  } finally {
    await handle.close();
  }
}

/** deb(5): the member data.tar.* of an ar archive. */
async function debianData(file: string, handle: FileHandle): Promise<Readable> {
  const { size } = await handle.stat();
  for (let at = ar.magic.length; ;) {
    const header = await readText(handle, at, ar.headerBytes);
    const start = at + ar.headerBytes;
    const end = start + Number(header.slice(48, 58));
    if (!(end > start && end <= size)) throw damaged(file, "unexpected end of file");
    const ending = /^data\.tar\.?(\w*)/.exec(header)?.[1];
    if (ending === "gz" || ending === "zst") return decompress(file, ending, { start, end: end - 1 });
    if (ending !== undefined) throw noPackage(file);
    at = end + (end % 2);
  }
}

function decompress(file: string, ending: "gz" | "zst", range: { start?: number; end?: number }): Readable {
  const decompressor = (ending === "gz" ? createGunzip : createZstdDecompress)({ chunkSize });
  // An error reaches the reader through the last stream.
  return pipeline(
    createReadStream(file, { ...range, highWaterMark: chunkSize }),
    decompressor,
    () => undefined,
  );
}

async function readText(handle: FileHandle, position: number, length: number): Promise<string> {
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(length), { position });
  return buffer.toString("latin1", 0, bytesRead);
}

export function damaged(file: string, reason: string): Error {
  return new Error(`${file} is incomplete or damaged (${reason}): download or copy it again`);
}

function noPackage(file: string): Error {
  return new Error(
    `${file} is not a Trivet package: give the .deb, the archive or the npm package of a release`,
  );
}
