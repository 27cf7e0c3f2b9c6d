import assert from "node:assert/strict";
import { mkdtempDisposable, open, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { mebibyte } from "../plan/placement.ts";
import { imageProcess } from "#lib/host/image-copy.ts";
import { hostTools } from "./tools.ts";

test("the written parts of a changing image are read from its snapshot, up to an unaligned end", async () => {
  // /tmp may be a tmpfs, which has no direct I/O.
  await using directory = await mkdtempDisposable("/var/tmp/image-process-");
  const path = (name: string): string => join(directory.path, name);
  const written = Buffer.alloc(5 * mebibyte + 1024, "old!");
  await using image = await open(path("image"), "w");
  await image.write(Buffer.alloc(written.length, "new!"), { position: 2 * mebibyte });
  await writeFile(path("snapshot"), [Buffer.alloc(2 * mebibyte, "hole"), written]);
  await writeFile(path("target"), "");

  await hostTools.run([...imageProcess, ...["image", "target", "snapshot"].map(path)]);
  assert.ok((await readFile(path("target"))).equals(Buffer.concat([Buffer.alloc(2 * mebibyte), written])));
});
