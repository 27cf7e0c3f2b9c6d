import assert from "node:assert/strict";
import {
  mkdtempDisposableSync,
  readdirSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { emptyDirectory, identifyDirectory, measureUsage } from "./directories.ts";

test("a copy is emptied, but not a directory that has taken its place", async () => {
  using own = mkdtempDisposableSync(join(tmpdir(), "trivet-copy-"));
  const copy = { host: { name: "localhost" }, path: own.path };
  const identity = await identifyDirectory(copy);
  writeFileSync(join(copy.path, "copied"), "");
  await emptyDirectory(copy, identity);
  assert.deepEqual(readdirSync(copy.path), []);

  using share = mkdtempDisposableSync(join(tmpdir(), "trivet-share-"));
  writeFileSync(join(share.path, "original"), "");
  rmSync(copy.path, { recursive: true });
  symlinkSync(share.path, copy.path);
  for (const each of [identity, undefined]) await emptyDirectory(copy, each);
  assert.deepEqual(readdirSync(share.path), ["original"]);
});

test("a directory's usage separates the lengths of sparse files from their blocks", async () => {
  using own = mkdtempDisposableSync(join(tmpdir(), "trivet-usage-"));
  writeFileSync(join(own.path, "sparse"), "");
  truncateSync(join(own.path, "sparse"), 2 ** 30);
  const usage = await measureUsage({ host: { name: "localhost" }, path: own.path });
  assert.equal(usage.inodes, 2);
  assert.ok(usage.allocatedBytes < 2 ** 20 && usage.apparentBytes >= 2 ** 30, JSON.stringify(usage));
});
