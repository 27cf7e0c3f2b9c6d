import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { removeLabFiles, requireUnusedNames } from "./lab-directory.ts";

test("a lab neither takes over nor deletes other files in its directory", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-lab-"));
  mkdirSync(join(directory.path, "photos"));
  requireUnusedNames(directory.path);
  mkdirSync(join(directory.path, "logs"));
  assert.throws(() => requireUnusedNames(directory.path), /logs already exists/);
  await removeLabFiles(directory.path);
  assert.deepEqual(readdirSync(directory.path), ["photos"]);
});
