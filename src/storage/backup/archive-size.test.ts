import assert from "node:assert/strict";
import { linkSync, mkdtempSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { bytesPerFile, mebibyte } from "#storage/local/plan/placement.ts";
import { transferUnmeasured, withVolumeSize } from "./archive-size.ts";
import { readTree } from "./transfer/archives.ts";

const top = temporaryDirectory();

function directoryOf(files: number, fileBytes: number): string {
  const directory = mkdtempSync(join(top, "files-"));
  for (let at = 0; at < files; at++) writeFileSync(join(directory, `${at}`), Buffer.alloc(fileBytes, 1));
  return directory;
}

async function sizeOf(archive: Buffer): Promise<number | undefined> {
  let size: number | undefined;
  const chunks = ReadableStream.from([
    archive.subarray(0, 700),
    archive.subarray(700, 40_000),
    archive.subarray(40_000),
  ]);
  assert.ok(archive.equals(await buffer(withVolumeSize(chunks, (bytes) => (size = bytes)))));
  return size;
}

test("a volume needs an inode for each file, and whole blocks for its data, but nothing for holes", async () => {
  const empty = directoryOf(100, 0);
  linkSync(join(empty, "0"), join(empty, "link"));
  truncateSync(join(empty, "1"), 100 * mebibyte);
  assert.equal(await sizeOf(await buffer(readTree(empty))), 101 * bytesPerFile);
  const size = (await sizeOf(await buffer(readTree(directoryOf(100, 8193)))))!;
  assert.ok(size > 100 * 12_288 && size < 102 * 12_288, String(size));
});

test("an archive that cannot be measured is passed on unchanged", async () => {
  const archive = await buffer(readTree(directoryOf(100, 1)));
  assert.equal(await sizeOf(archive.subarray(0, 50_001)), undefined);
  assert.equal(await sizeOf(archive.fill("x", 0, 512)), undefined);
});

test("an unmeasured archive is transferred again only if its files need a larger volume", async () => {
  const directory = directoryOf(100, 0);
  const sizes: number[] = [];
  async function transfer(sizeBytes: number): Promise<void> {
    sizes.push(sizeBytes / bytesPerFile);
    if (sizeBytes !== 101 * bytesPerFile) throw new Error("failed");
  }
  await transferUnmeasured(transfer, () => readTree(directory), bytesPerFile);
  await assert.rejects(
    transferUnmeasured(transfer, () => readTree(directory), 200 * bytesPerFile),
    /failed/,
  );
  assert.deepEqual(sizes, [1, 101, 200]);
});
