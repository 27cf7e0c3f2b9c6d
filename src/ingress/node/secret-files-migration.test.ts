import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { moveSecretFiles } from "./secret-files-migration.ts";

function directoryWithKeys(t: TestContext): string {
  const dir = temporaryDirectory(t);
  fs.mkdirSync(join(dir, "files"));
  fs.writeFileSync(join(dir, "files/0123"), "key", { mode: 0o640 });
  fs.writeFileSync(join(dir, "table-0123"), "table", { mode: 0o640 });
  return dir;
}

test("keys and tables leave the disk before the tmpfs covers them, and keep their paths", async (t) => {
  const dir = directoryWithKeys(t);
  let covered: string[] = [];
  const mount = async () => void (covered = fs.readdirSync(dir, { recursive: true, encoding: "utf8" }));
  await moveSecretFiles(dir, silentLogger, { isInMemory: () => false, mount });
  await moveSecretFiles(dir, silentLogger, { isInMemory: () => true, mount });
  assert.deepEqual(covered, ["files"]);
  assert.equal(fs.readlinkSync(join(dir, "table-0123")), "files/table-0123");
  assert.equal(fs.readFileSync(join(dir, "table-0123"), "utf8"), "table");
  assert.equal(fs.readFileSync(join(dir, "files/0123"), "utf8"), "key");
  assert.equal(fs.statSync(join(dir, "files/0123")).mode & 0o007, 0);
});

test("no key stays on the disk of a node that cannot mount a tmpfs", async (t) => {
  const dir = directoryWithKeys(t);
  const mount = () => Promise.reject(new Error("permission denied"));
  await moveSecretFiles(dir, silentLogger, { isInMemory: () => false, mount });
  assert.deepEqual(fs.readdirSync(dir, { recursive: true }), ["files"]);
});
