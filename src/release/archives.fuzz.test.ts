/** Fuzzes the readers of packages and image archives. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { fuzzParsers } from "#lib/testing/fuzz.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { scanArchive } from "#node/kubelet/images/archive-file.ts";
import { tar } from "#node/kubelet/images/docker-archive.ts";
import { extractPayload } from "./tools/conda.ts";
import { readPackage, unpackTar } from "./unpack.ts";

const directory = temporaryDirectory();

const manifest = JSON.stringify({
  version: "1.2.3-a.1",
  kind: "deb",
  architecture: "all",
  glibcMin: "2.28",
  nodeVersion: "26.1.0",
  formats: { min: 4, max: 5 },
  kubernetesVersion: "1.36.3",
  kubernetesMin: "1.32",
  apis: ["v1/pods"],
});
const tree = (top: string, size = 10): Promise<Buffer> =>
  tar([
    { path: `${top}/release.json`, type: "file", data: manifest },
    { path: `${top}/${"long".repeat(40)}`, type: "symlink", linkTarget: "release.json" },
    { path: `${top}/zeros`, type: "file", data: Buffer.alloc(size) },
  ]);
/** The type flag makes the manifest a directory that has a size. */
const sizedDirectory = (await tree("trivet")).fill("5", 156, 157);
const invalidSize = (await tree("trivet")).fill(0xc3, 124, 125);
const maxBytes = 256 << 10;

fuzzParsers(40, {
  "a package": {
    seeds: [
      gzipSync(await tree("trivet", 1 << 16)),
      deb("data.tar.zst", zstdCompressSync(await tree("./usr/lib/trivet"))),
    ],
    maxBytes,
    errors: [Error],
    parse: (_, bytes) => readPackage(asFile(bytes)),
  },
  "the tar archive in a package": {
    seeds: [await tree("trivet")],
    regressions: [sizedDirectory, invalidSize],
    maxBytes,
    errors: [Error],
    parse: (_, bytes) => readPackage(asFile(gzipSync(withTarChecksums(bytes), { level: 1 }))),
  },
  "an image archive": {
    seeds: [
      await tree("blobs"),
      gzipSync(await tree("blobs", 1 << 16)),
      zstdCompressSync(await tree("blobs")),
    ],
    maxBytes,
    errors: [Error],
    regressions: [sizedDirectory, invalidSize],
    parse: (_, bytes) => scanArchive(asFile(withTarChecksums(bytes))),
  },
  "a conda package": {
    seeds: [zip("pkg-a.tar.zst")],
    regressions: ["PK\x05\x06"],
    maxBytes,
    errors: [Error],
    parse: (_, bytes) => extractPayload(bytes),
  },
});

test("a decompressor that fails before its output is read fails the unpacking", async () => {
  const output = new PassThrough();
  await once(output.destroy(new Error("corrupt")), "error");
  await assert.rejects(unpackTar({ tar: output, top: /^/ }, directory), /corrupt/);
});

function asFile(bytes: Buffer): string {
  const file = join(directory, "archive");
  writeFileSync(file, bytes);
  return file;
}

/** Corrects the checksum of each tar header, so that its edited fields are read. */
function withTarChecksums(input: Buffer): Buffer {
  const bytes = Buffer.from(input);
  for (let at = 0; at + 512 <= bytes.length; at += 512) {
    const block = bytes.subarray(at, at + 512);
    if (block.toString("latin1", 257, 262) !== "ustar") continue;
    const sum = block.fill(" ", 148, 156).reduce((total, byte) => total + byte, 0);
    block.write(`${sum.toString(8).padStart(6, "0")}\0`, 148);
  }
  return bytes;
}

function deb(name: string, data: Buffer): Buffer {
  const header = (member: string, size: number): string =>
    `${member.padEnd(48)}${String(size).padEnd(10)}\`\n`;
  return Buffer.concat([
    Buffer.from(`!<arch>\n${header("debian-binary", 4)}2.0\n${header(name, data.length)}`),
    data,
  ]);
}

/** Returns a ZIP file with one empty member. */
function zip(name: string): Buffer {
  const record = (magic: string, size: number): Buffer => Buffer.from(magic.padEnd(size, "\0"), "latin1");
  const [local, entry, end] = [record("PK\x03\x04", 30), record("PK\x01\x02", 46), record("PK\x05\x06", 22)];
  entry.writeUInt16LE(name.length, 28);
  end.writeUInt32LE(local.length, 16);
  return Buffer.concat([local, entry, Buffer.from(name), end]);
}
