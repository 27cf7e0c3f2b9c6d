import assert from "node:assert/strict";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { listFilesRecursively } from "./source.ts";

test("a source is refused if another user can change or add one of its files", (t) => {
  const source = temporaryDirectory(t);
  const [templates, file] = [join(source, "templates"), join(source, "templates/role.yaml")];
  mkdirSync(templates, { mode: 0o755 });
  writeFileSync(file, "", { mode: 0o644 });
  assert.deepEqual(listFilesRecursively(source), [file]);
  chmodSync(file, 0o666);
  assert.throws(() => listFilesRecursively(source), /role\.yaml is world-writable/);
  chmodSync(file, 0o644);
  chmodSync(templates, 0o1777);
  assert.throws(() => listFilesRecursively(source), /templates is world-writable/);
});
